//! The listeners of a port that share one hostname.

use std::sync::Arc;

use portcullis_model::ListenerProtocol;

use crate::{ListenerTable, Scheme};

/// The listener that serves one kind of traffic, if there is one.
type Slot<T> = Option<Arc<ListenerTable<T>>>;

/// The listener for each kind of traffic to a hostname.
pub(crate) struct HostListeners<T> {
    http: Slot<T>,
    https: Slot<T>,
    /// The listener that is chosen by SNI when a TLS connection arrives. Its protocol may be HTTPS or TLS.
    pub(crate) tls: Slot<T>,
}

impl<T> HostListeners<T> {
    pub(crate) fn empty() -> Self {
        HostListeners { http: None, https: None, tls: None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.http.is_none() && self.https.is_none() && self.tls.is_none()
    }

    /// The listener for HTTP requests of a scheme.
    pub(crate) fn for_scheme(&self, scheme: Scheme) -> Option<&Arc<ListenerTable<T>>> {
        match scheme {
            Scheme::Http => self.http.as_ref(),
            Scheme::Https => self.https.as_ref(),
        }
    }

    /// The slots that a listener of this protocol occupies. An HTTPS listener has two, because it is chosen once for the
    /// TLS handshake and again for each request. TCP and UDP listeners are not chosen by hostname, so they have none.
    pub(crate) fn slots(&mut self, protocol: &ListenerProtocol) -> impl Iterator<Item = &mut Slot<T>> {
        let slots = match protocol {
            ListenerProtocol::Http => [Some(&mut self.http), None],
            ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => {
                [Some(&mut self.https), Some(&mut self.tls)]
            }
            ListenerProtocol::TlsTerminate(..) | ListenerProtocol::TlsPassthrough(_) => {
                [Some(&mut self.tls), None]
            }
            ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => [None, None],
        };
        slots.into_iter().flatten()
    }
}

impl<T> Clone for HostListeners<T> {
    fn clone(&self) -> Self {
        HostListeners { http: self.http.clone(), https: self.https.clone(), tls: self.tls.clone() }
    }
}
