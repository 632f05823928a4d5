//! The *known* field names: a fixed list of common names and of those that a proxy acts on.
//!
//! A name is recognized once, when a head is read, and each head keeps a bit set of the known names that it has. So the
//! many later checks, such as "is there a Content-Length?", need no search and no string comparison.

use crate::syntax;

/// The length of the longest name.
const MAX_NAME_LEN: usize = 30;

/// Declares [`Known`] with the lower-case name of each member.
macro_rules! known {
    ($($(#[$doc:meta])* $id:ident = $name:literal,)*) => {
        /// A well-known field name. Checking for its presence costs one bit test.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(u8)]
        #[allow(missing_docs, reason = "each member is the field of that name")]
        pub enum Known { $($(#[$doc])* $id,)* }

        impl Known {
            /// All members, in order of declaration.
            pub const ALL: &'static [Self] = &[$(Self::$id,)*];

            /// The name in lower case.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$id => $name,)* }
            }
        }
    };
}

known! {
    Accept = "accept",
    AcceptEncoding = "accept-encoding",
    AcceptLanguage = "accept-language",
    AccessControlRequestHeaders = "access-control-request-headers",
    AccessControlRequestMethod = "access-control-request-method",
    Authorization = "authorization",
    CacheControl = "cache-control",
    Connection = "connection",
    ContentEncoding = "content-encoding",
    ContentLength = "content-length",
    ContentType = "content-type",
    Cookie = "cookie",
    Date = "date",
    Expect = "expect",
    Forwarded = "forwarded",
    GrpcStatus = "grpc-status",
    Host = "host",
    Http2Settings = "http2-settings",
    KeepAlive = "keep-alive",
    Location = "location",
    MaxForwards = "max-forwards",
    Origin = "origin",
    ProxyAuthorization = "proxy-authorization",
    ProxyConnection = "proxy-connection",
    Server = "server",
    SetCookie = "set-cookie",
    Te = "te",
    Trailer = "trailer",
    TransferEncoding = "transfer-encoding",
    Upgrade = "upgrade",
    UserAgent = "user-agent",
    Via = "via",
    XForwardedClientCert = "x-forwarded-client-cert",
    XForwardedFor = "x-forwarded-for",
    XForwardedHost = "x-forwarded-host",
    XForwardedPort = "x-forwarded-port",
    XForwardedProto = "x-forwarded-proto",
    XRequestId = "x-request-id",
}

impl Known {
    /// The known field with this name, ignoring case.
    #[must_use]
    pub fn from_name(name: &[u8]) -> Option<Self> {
        let known = Self::from_token(name)?;

        // `from_token` can mistake other bytes for a known name, so we verify afterwards that this is a token. In that
        // order, the common case of a name that is not on the list needs no such check.
        if syntax::is_token(name) { Some(known) } else { None }
    }

    /// The known field with this name, ignoring case and reading underscores as hyphens, as in `X_Forwarded_For`.
    pub(crate) fn from_alias(name: &[u8]) -> Option<Self> {
        let mut buffer = [0; MAX_NAME_LEN];
        let with_hyphens = buffer.get_mut(..name.len())?;
        for (to, from) in with_hyphens.iter_mut().zip(name) {
            *to = if *from == b'_' { b'-' } else { *from };
        }
        Self::from_name(with_hyphens)
    }

    /// The known field with this name, ignoring case. The caller must check that `name` is a token (RFC 9110 §5.6.2). Case
    /// is ignored by setting a bit in each byte, which would also turn some other bytes into those of a known name.
    #[inline(always)]
    pub(crate) fn from_token(name: &[u8]) -> Option<Self> {
        // The length and the lower-case first letter leave at most two names to compare.
        let first = name.first()? | 0x20;
        match (name.len(), first) {
            (2, b't') => Self::Te.if_named(name),
            (3, b'v') => Self::Via.if_named(name),
            (4, b'h') => Self::Host.if_named(name),
            (4, b'd') => Self::Date.if_named(name),
            (6, b'a') => Self::Accept.if_named(name),
            (6, b'c') => Self::Cookie.if_named(name),
            (6, b'e') => Self::Expect.if_named(name),
            (6, b'o') => Self::Origin.if_named(name),
            (6, b's') => Self::Server.if_named(name),
            (7, b't') => Self::Trailer.if_named(name),
            (7, b'u') => Self::Upgrade.if_named(name),
            (8, b'l') => Self::Location.if_named(name),
            (9, b'f') => Self::Forwarded.if_named(name),
            (10, b'c') => Self::Connection.if_named(name),
            (10, b'k') => Self::KeepAlive.if_named(name),
            (10, b's') => Self::SetCookie.if_named(name),
            (10, b'u') => Self::UserAgent.if_named(name),
            (11, b'g') => Self::GrpcStatus.if_named(name),
            (12, b'c') => Self::ContentType.if_named(name),
            (12, b'm') => Self::MaxForwards.if_named(name),
            (12, b'x') => Self::XRequestId.if_named(name),
            (13, b'a') => Self::Authorization.if_named(name),
            (13, b'c') => Self::CacheControl.if_named(name),
            (14, b'c') => Self::ContentLength.if_named(name),
            (14, b'h') => Self::Http2Settings.if_named(name),
            (15, b'a') => Self::AcceptEncoding.if_named(name).or(Self::AcceptLanguage.if_named(name)),
            (15, b'x') => Self::XForwardedFor.if_named(name),
            (16, b'c') => Self::ContentEncoding.if_named(name),
            (16, b'p') => Self::ProxyConnection.if_named(name),
            (16, b'x') => Self::XForwardedHost.if_named(name).or(Self::XForwardedPort.if_named(name)),
            (17, b't') => Self::TransferEncoding.if_named(name),
            (17, b'x') => Self::XForwardedProto.if_named(name),
            (19, b'p') => Self::ProxyAuthorization.if_named(name),
            (23, b'x') => Self::XForwardedClientCert.if_named(name),
            (29, b'a') => Self::AccessControlRequestMethod.if_named(name),
            (30, b'a') => Self::AccessControlRequestHeaders.if_named(name),
            _ => None,
        }
    }

    /// Returns `self` if `token` is this field's name, ignoring case. The token must have the name's length.
    #[inline(always)] // so that the name is a constant in each arm of `from_token`
    fn if_named(self, token: &[u8]) -> Option<Self> {
        token_eq_ignore_case(token, self.name().as_bytes()).then_some(self)
    }

    /// The set that contains only this name.
    #[must_use]
    pub const fn set(self) -> KnownSet {
        KnownSet(1 << self as u8)
    }
}

/// Whether a token equals `lower`, which has the same length, ignoring case.
///
/// Several bytes are compared at once, as integers. Setting bit 5 (`0x20`) of each byte makes letters lower case, and leaves
/// `-` and digits unchanged. Known names consist only of those. No other token character becomes a letter, a digit or `-`
/// in this way, so there are no false matches.
#[inline(always)]
fn token_eq_ignore_case(token: &[u8], lower: &[u8]) -> bool {
    const BIT_5: u128 = u128::from_le_bytes([0x20; 16]);

    match (first_and_last_word(token), first_and_last_word(lower)) {
        (Some((token_first, token_last)), Some((lower_first, lower_last))) => {
            (token_first | BIT_5, token_last | BIT_5) == (lower_first | BIT_5, lower_last | BIT_5)
        }
        _ => token.eq_ignore_ascii_case(lower),
    }
}

/// Reads the first and the last 4, 8 or 16 bytes as two integers, which together cover all of `bytes` and may overlap.
/// Returns `None` for fewer than 4 or more than 32 bytes.
#[inline(always)]
fn first_and_last_word(bytes: &[u8]) -> Option<(u128, u128)> {
    Some(match bytes.len() {
        4..=7 => {
            let (first, last) = first_and_last_chunk::<4>(bytes)?;
            (u32::from_le_bytes(*first).into(), u32::from_le_bytes(*last).into())
        }
        8..=15 => {
            let (first, last) = first_and_last_chunk::<8>(bytes)?;
            (u64::from_le_bytes(*first).into(), u64::from_le_bytes(*last).into())
        }
        16..=32 => {
            let (first, last) = first_and_last_chunk::<16>(bytes)?;
            (u128::from_le_bytes(*first), u128::from_le_bytes(*last))
        }
        _ => return None,
    })
}

fn first_and_last_chunk<const N: usize>(bytes: &[u8]) -> Option<(&[u8; N], &[u8; N])> {
    bytes.first_chunk().zip(bytes.last_chunk())
}

/// A set of known names, with one bit for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KnownSet(u64);

impl KnownSet {
    /// The hop-by-hop fields (RFC 9110 §7.6.1) and Transfer-Encoding. They concern one connection only, so they are not
    /// forwarded as received, and the code that writes a head generates its own. `HTTP2-Settings` belongs to the h2c
    /// upgrade, which is not supported (RFC 9113 §3.1).
    pub const NOT_FORWARDED: Self = Self::of(&[
        Known::Connection,
        Known::Http2Settings,
        Known::KeepAlive,
        Known::ProxyConnection,
        Known::Te,
        Known::TransferEncoding,
        Known::Upgrade,
    ]);

    /// The empty set.
    pub const EMPTY: Self = Self(0);

    /// The set of these members.
    #[must_use]
    pub const fn of(mut members: &[Known]) -> Self {
        let mut bits = 0;
        while let [first, rest @ ..] = members {
            bits |= first.set().0;
            members = rest;
        }
        Self(bits)
    }

    /// Whether `known` is a member.
    #[must_use]
    pub const fn contains(self, known: Known) -> bool {
        self.0 & known.set().0 != 0
    }

    /// Whether the sets have a member in common.
    #[must_use]
    pub const fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// The names that are in either set.
    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The members of `self` that `other` lacks.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(crate) fn insert(&mut self, known: Known) {
        self.0 |= known.set().0;
    }

    pub(crate) fn remove(&mut self, known: Known) {
        self.0 &= !known.set().0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_known_name_is_found_in_any_case() {
        assert!(Known::ALL.len() <= 64, "the set is a u64");
        for &known in Known::ALL {
            assert_eq!(Known::from_name(known.name().as_bytes()), Some(known));
            assert_eq!(Known::from_name(known.name().to_ascii_uppercase().as_bytes()), Some(known));
            let alias = known.name().to_ascii_uppercase().replace('-', "_");
            assert_eq!(Known::from_alias(alias.as_bytes()), Some(known));
            let mut longer = known.name().to_owned();
            longer.push('x');
            assert_eq!(Known::from_name(longer.as_bytes()), None);
            assert_eq!(Known::from_alias(longer.as_bytes()), None);
        }
        assert_eq!(Known::from_name(b""), None);
        for other in [
            &b"hosu"[..],
            b"tf",
            b"content\rlength",
            b"content\x0dtype",
            b"x-forwarded\x0dfor",
            b"Content_Length",
        ] {
            assert_eq!(Known::from_name(other), None, "{}", other.escape_ascii());
        }
    }
}
