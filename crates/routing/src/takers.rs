//! The listeners of a port that have one hostname.

use std::sync::Arc;

use portcullis_model::ListenerProtocol;

use crate::{ListenerTable, Scheme};

type Taker<T> = Option<Arc<ListenerTable<T>>>;

/// Who takes what comes for a hostname.
pub(crate) struct Takers<T> {
    http: Taker<T>,
    https: Taker<T>,
    /// TLS connections, HTTP inside or not.
    pub(crate) tls: Taker<T>,
}

impl<T> Takers<T> {
    pub(crate) fn nobody() -> Self {
        Takers { http: None, https: None, tls: None }
    }

    pub(crate) fn is_nobody(&self) -> bool {
        self.http.is_none() && self.https.is_none() && self.tls.is_none()
    }

    /// Who takes requests.
    pub(crate) fn of(&self, scheme: Scheme) -> Option<&Arc<ListenerTable<T>>> {
        match scheme {
            Scheme::Http => self.http.as_ref(),
            Scheme::Https => self.https.as_ref(),
        }
    }

    /// The places that a listener of a protocol has.
    pub(crate) fn places(&mut self, protocol: &ListenerProtocol) -> impl Iterator<Item = &mut Taker<T>> {
        let places = match protocol {
            ListenerProtocol::Http => [Some(&mut self.http), None],
            ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => {
                [Some(&mut self.https), Some(&mut self.tls)]
            }
            ListenerProtocol::TlsTerminate(..) | ListenerProtocol::TlsPassthrough(_) => {
                [Some(&mut self.tls), None]
            }
            ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => [None, None],
        };
        places.into_iter().flatten()
    }
}

impl<T> Clone for Takers<T> {
    fn clone(&self) -> Self {
        Takers { http: self.http.clone(), https: self.https.clone(), tls: self.tls.clone() }
    }
}
