//! TLS to backends as a protection: whether a change leaves a backend's connections unencrypted or unverified.

use serde::Serialize;

use crate::{ListenerProtocol, Model, Origin, Trust, UpstreamTls, WeightedBackend};

/// How well the connections to the backends of a rule or route are encrypted.
#[derive(Clone, Debug, Default)]
pub(super) struct BackendConnections {
    stream: ClientStream,
    /// The backends that get traffic.
    backends: Vec<(Origin, Encryption)>,
    /// The connections to the endpoint pickers of those backends that are InferencePools, each under the pool's name. A
    /// picker is sent whole requests and responses, so its connection needs the same protection as the backend's.
    pickers: Vec<(Origin, Encryption)>,
}

/// What the proxy does with a client's bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ClientStream {
    /// The proxy decrypts or parses the bytes.
    #[default]
    Read,
    /// The proxy forwards the bytes unchanged, whether they are TLS or not.
    Unchanged,
    /// The bytes are TLS, which the backend terminates.
    TlsPassthrough,
}

/// How the connections to a backend are protected, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Encryption {
    /// Without TLS.
    Plaintext,
    /// By TLS, but any certificate is accepted.
    Unverified,
    /// By TLS, with a certificate that is verified.
    Verified,
}

impl Encryption {
    /// The encryption of a cluster that has these TLS settings.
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
    pub(super) fn for_protocol(protocol: &ListenerProtocol) -> ClientStream {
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

    /// Records the encryption of each backend that gets traffic, and of its endpoint picker.
    pub(super) fn add_backends(&mut self, backends: &[WeightedBackend], model: &Model) {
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

    /// Whether there are backends, and all have TLS.
    pub(super) fn are_encrypted(&self) -> bool {
        !self.backends.is_empty() && !self.any_backend_has(Encryption::Plaintext)
    }

    /// Whether these connections have lost TLS, compared with `old`. That is so in two cases: all backends had TLS and
    /// now not all have, or one backend is in both versions and has gone from TLS to plaintext.
    pub(super) fn have_lost_tls_since(&self, old: &BackendConnections) -> bool {
        // A change from TLS passthrough to plain TCP forwarding loses nothing: the client's TLS still reaches the backend.
        if old.stream == ClientStream::TlsPassthrough && self.stream == ClientStream::Unchanged {
            return false;
        }
        (old.are_encrypted() && !self.are_encrypted()) || self.is_downgraded_to(Encryption::Plaintext, old)
    }

    /// Whether these connections have lost certificate verification, compared with `old`. That is so in two cases: all
    /// backends were `Verified` and now one is `Unverified`, or one backend is in both versions and has made that change. A
    /// change to plaintext is left to `have_lost_tls_since`.
    pub(super) fn have_lost_verification_since(&self, old: &BackendConnections) -> bool {
        let all_were_verified = old.are_encrypted() && !old.any_backend_has(Encryption::Unverified);
        (all_were_verified && self.any_backend_has(Encryption::Unverified))
            || self.is_downgraded_to(Encryption::Unverified, old)
    }

    /// Whether any backend has exactly this encryption.
    fn any_backend_has(&self, encryption: Encryption) -> bool {
        self.backends.iter().any(|(_, actual)| *actual == encryption)
    }

    /// Whether a backend, or its picker, had a better encryption in `old` and now has this one.
    fn is_downgraded_to(&self, encryption: Encryption, old: &BackendConnections) -> bool {
        any_is_downgraded_to(encryption, &old.backends, &self.backends)
            || any_is_downgraded_to(encryption, &old.pickers, &self.pickers)
    }
}

/// Whether a backend in `new` has this encryption, and had a better one in `old`.
fn any_is_downgraded_to(
    encryption: Encryption,
    old: &[(Origin, Encryption)],
    new: &[(Origin, Encryption)],
) -> bool {
    new.iter().any(|(backend, current)| {
        *current == encryption && worst_encryption(old, backend).is_some_and(|previous| previous > encryption)
    })
}

/// The worst encryption among a backend's entries, of which it may have one for each port. `None` if it has none.
fn worst_encryption(entries: &[(Origin, Encryption)], backend: &Origin) -> Option<Encryption> {
    entries.iter().filter(|(origin, _)| origin == backend).map(|(_, encryption)| *encryption).min()
}
