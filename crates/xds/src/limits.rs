//! Limits on the size of route tables.

/// Routes of a virtual host up to which Envoy tries them one after the other as fast as it walks a match tree.
pub(crate) const LIST_ROUTES: usize = 32;

/// Matches of broader hostnames that a virtual host may repeat beyond as many as it has of its own.
pub(crate) const INHERITED_PER_HOST: usize = 8;

/// Matches of broader hostnames that a listener may repeat before any of its hostnames share a virtual host.
pub(crate) const INHERITED_PER_LISTENER: usize = 256;

/// Matches that one listener may repeat in virtual hosts that cannot be match trees: about 20 MB of configuration.
pub const LIST_COPIES: usize = 100_000;

/// Route tables that the TLS listeners of a port share. More make a change smaller and the whole larger.
pub(crate) const TLS_TABLES: u8 = 16;
