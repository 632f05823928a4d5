//! TLS to backends as a protection.

use serde::Serialize;

use crate::{ListenerProtocol, Model, Origin, Trust, UpstreamTls, WeightedBackend};

/// How the backends of a rule or route are reached.
#[derive(Clone, Debug, Default)]
pub(super) struct BackendConnections {
    stream: ClientStream,
    /// The backends that get traffic.
    backends: Vec<(Origin, Encryption)>,
    /// The endpoint pickers of those, by their pools. They see all that a backend does.
    pickers: Vec<(Origin, Encryption)>,
}

/// What the proxy does with a client's bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ClientStream {
    /// It decrypts or parses them.
    #[default]
    Read,
    /// It forwards them unchanged, whether they are TLS or not.
    Unchanged,
    /// They are TLS, which the backend terminates.
    TlsPassthrough,
}

/// How the connections to a backend are protected, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Encryption {
    /// Not at all.
    Plaintext,
    /// By TLS, with any certificate.
    Unverified,
    /// By TLS, with a certificate that is verified.
    Verified,
}

impl Encryption {
    /// That of a cluster with these TLS settings.
    #[must_use]
    pub fn of(tls: Option<&UpstreamTls>) -> Encryption {
        match tls {
            None => Encryption::Plaintext,
            Some(tls) if tls.trust == Trust::Unchecked => Encryption::Unverified,
            Some(_) => Encryption::Verified,
        }
    }
}

impl ClientStream {
    pub(super) fn of(protocol: &ListenerProtocol) -> ClientStream {
        match protocol {
            ListenerProtocol::Http
            | ListenerProtocol::Https(_)
            | ListenerProtocol::Http3(_)
            | ListenerProtocol::TlsTerminate(..) => ClientStream::Read,
            ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => ClientStream::Unchanged,
            ListenerProtocol::TlsPassthrough(_) => ClientStream::TlsPassthrough,
        }
    }
}

impl BackendConnections {
    pub(super) fn new(stream: ClientStream) -> BackendConnections {
        BackendConnections { stream, ..BackendConnections::default() }
    }

    pub(super) fn read(&mut self, backends: &[WeightedBackend], model: &Model) {
        for backend in backends.iter().filter(|backend| backend.weight > 0) {
            let Some(cluster) = backend.cluster().and_then(|key| model.clusters.get(key)) else { continue };
            let encryption = match self.stream {
                // The client verifies the backend itself.
                ClientStream::TlsPassthrough => Encryption::Verified,
                ClientStream::Read | ClientStream::Unchanged => Encryption::of(cluster.tls.as_deref()),
            };
            self.backends.push((backend.origin.clone(), encryption));
            if let Some(picker) = backend.picker().and_then(|picker| model.clusters.get(&picker.cluster)) {
                self.pickers.push((backend.origin.clone(), Encryption::of(picker.tls.as_deref())));
            }
        }
    }

    pub(super) fn are_encrypted(&self) -> bool {
        !self.backends.is_empty() && !self.any_is(Encryption::Plaintext)
    }

    /// Whether all backends had TLS and no longer have, or one that stays has lost it.
    pub(super) fn lose_tls_of(&self, old: &BackendConnections) -> bool {
        if old.stream == ClientStream::TlsPassthrough && self.stream == ClientStream::Unchanged {
            return false;
        }
        (old.are_encrypted() && !self.are_encrypted()) || self.has_become(Encryption::Plaintext, old)
    }

    /// Whether a backend is not verified although all were, or although it was.
    pub(super) fn verify_less_than(&self, old: &BackendConnections) -> bool {
        let all_were_verified = old.are_encrypted() && !old.any_is(Encryption::Unverified);
        (all_were_verified && self.any_is(Encryption::Unverified))
            || self.has_become(Encryption::Unverified, old)
    }

    fn any_is(&self, encryption: Encryption) -> bool {
        self.backends.iter().any(|(_, own)| *own == encryption)
    }

    /// Whether a backend, or its picker, has this encryption that had a better one.
    fn has_become(&self, encryption: Encryption, old: &BackendConnections) -> bool {
        any_has_become(encryption, &old.backends, &self.backends)
            || any_has_become(encryption, &old.pickers, &self.pickers)
    }
}

/// Whether one of `new` has this encryption that had a better one on all its ports.
fn any_has_become(
    encryption: Encryption,
    old: &[(Origin, Encryption)],
    new: &[(Origin, Encryption)],
) -> bool {
    let was_better = |origin: &Origin| {
        let mut earlier = old.iter().filter(|(other, _)| other == origin).peekable();
        earlier.peek().is_some() && earlier.all(|(_, before)| *before > encryption)
    };
    new.iter().any(|(origin, own)| *own == encryption && was_better(origin))
}
