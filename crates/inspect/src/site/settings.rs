//! The settings that `portcullis site` can give a site (a Gateway with its routes), and how each is parsed from the
//! command line.

use std::fmt;
use std::str::FromStr;

use ipnet::IpNet;

use crate::init::{BackendAddress, PasswordHash};

/// What to set. Everything else stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Users to add, and the paths whose passwords they are added to.
    pub passwords: Option<Passwords>,
    /// The only networks that may use the site. If the list is empty, the site's allow list stays as it is.
    pub allow_list: Vec<IpNet>,
    /// Whether to redirect from `www.HOST`.
    pub www: bool,
    /// Whether to compress responses.
    pub compression: bool,
    /// The limit for each client address.
    pub rate_limit: Option<RateLimit>,
    /// How long a backend may take to begin its response.
    pub timeout: Option<Timeout>,
    /// The largest request body.
    pub upload_limit: Option<ByteSize>,
    /// Whether browsers get a page for the gateway's own errors.
    pub error_pages: bool,
    /// The applications to set, each for one path.
    pub applications: Vec<Application>,
}

/// Users, and the paths to which their passwords give access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passwords {
    /// The paths to protect. `/` is the whole site.
    pub paths: Vec<SitePath>,
    /// The names of the users.
    pub users: Vec<String>,
    /// The password of each user, in plain text.
    pub passwords: Vec<String>,
    /// How the passwords are stored. The default is bcrypt, or SHA-1 if the folder's class selects Envoy.
    pub hash: Option<PasswordHash>,
}

/// A path and everything below it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SitePath(
    /// Without a trailing slash, so the root is empty.
    String,
);

impl SitePath {
    /// `/`, the whole site.
    pub const ROOT: SitePath = SitePath(String::new());

    /// The path in a route's match. It is not validated here, since that was done when the route was loaded.
    pub(super) fn from_match(path: &str) -> SitePath {
        SitePath(path.trim_end_matches('/').to_owned())
    }

    /// The path of a URL, without its query.
    pub(super) fn from_url(url: &str) -> SitePath {
        let uri = url.parse::<http::Uri>().ok();
        SitePath::from_match(uri.as_ref().map_or("/", http::Uri::path))
    }

    pub(super) fn is_root(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn to_lowercase(&self) -> SitePath {
        SitePath(self.0.to_ascii_lowercase())
    }

    /// This path, which must be in lower case, with its beginning in the case that `above` has. For `/api/x` and an
    /// `above` of `/API`, that is `/API/x`.
    ///
    /// `None` unless this path is within `above`, ignoring case.
    pub(super) fn respelt_below(&self, above: &SitePath) -> Option<SitePath> {
        if !self.is_within(&above.to_lowercase()) {
            return None;
        }
        let rest = self.0.get(above.0.len()..)?;
        Some(SitePath(format!("{}{rest}", above.0)))
    }

    /// Whether this path is `other`, or below that.
    pub(super) fn is_within(&self, other: &SitePath) -> bool {
        self.0.strip_prefix(&other.0).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

impl FromStr for SitePath {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let Some(rest) = text.strip_prefix('/') else { return Err("expected a path such as /admin") };
        if text.contains('*') {
            return Err("leave out the *: a path such as /admin includes everything below it");
        }
        if !rest.split_terminator('/').all(is_plain_segment) {
            return Err("expected a path of letters, digits and -._~@:+, without // or dot segments");
        }
        Ok(SitePath::from_match(text))
    }
}

/// Whether a segment of a path needs no escaping, and is neither empty nor a dot segment.
fn is_plain_segment(segment: &str) -> bool {
    let has_plain_bytes =
        segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~@:+".contains(&byte));
    has_plain_bytes && !matches!(segment, "" | "." | "..")
}

impl fmt::Display for SitePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_root() { "/" } else { &self.0 })
    }
}

/// An application for a path, parsed from `PATH=ADDRESS`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Application {
    /// The path that the application serves.
    pub path: SitePath,
    /// Where the application listens.
    pub address: BackendAddress,
}

impl FromStr for Application {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (path, address) = text.split_once('=').ok_or("expected PATH=ADDRESS, such as /api=4000")?;
        Ok(Application { path: path.parse()?, address: address.parse()? })
    }
}

/// A rate limit for each client, parsed from `REQUESTS/UNIT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    pub(super) requests: u32,
    /// The unit of time, as a BackendTrafficPolicy spells it.
    pub(super) unit: &'static str,
}

impl FromStr for RateLimit {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected requests per second, minute, hour or day, such as 100/minute";
        let (requests, unit) = text.split_once('/').ok_or(EXPECTED)?;
        let unit = match unit.to_ascii_lowercase().as_str() {
            "s" | "sec" | "second" => "Second",
            "m" | "min" | "minute" => "Minute",
            "h" | "hour" => "Hour",
            "d" | "day" => "Day",
            _ => return Err(EXPECTED),
        };
        Ok(RateLimit { requests: parse_positive(requests).ok_or(EXPECTED)?, unit })
    }
}

/// A duration of the Gateway API, with one unit. A number alone is in seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeout(pub(super) String);

impl FromStr for Timeout {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // The Gateway API allows at most five digits.
        match split_number_and_unit(text) {
            Some((number @ ..100_000, "")) => Ok(Timeout(format!("{number}s"))),
            Some((number @ ..100_000, unit @ ("ms" | "s" | "m" | "h"))) => {
                Ok(Timeout(format!("{number}{unit}")))
            }
            _ => Err("expected a duration above 0, such as 30s or 5m"),
        }
    }
}

/// A number of bytes, stored as a Kubernetes quantity such as `10Mi`.
///
/// When it is parsed from an option, `10MB` is decimal and `10MiB` is binary. A bare `10k` or `10M` is binary, as in
/// nginx.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ByteSize(pub(super) String);

impl ByteSize {
    /// Writes a Kubernetes quantity as `--upload-limit` takes it.
    ///
    /// `10M` is decimal in a quantity, but binary in the option. So the quantity `10M` is written as `10MB`.
    pub(super) fn as_option(quantity: String) -> String {
        let is_decimal =
            split_number_and_unit(&quantity).is_some_and(|(_, unit)| ["k", "M", "G"].contains(&unit));
        if is_decimal { quantity + "B" } else { quantity }
    }
}

impl FromStr for ByteSize {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected a size above 0, such as 10MB or 512KiB";
        let (number, unit) = split_number_and_unit(text).ok_or(EXPECTED)?;
        let unit = match unit.to_ascii_lowercase().as_str() {
            "" | "b" => "",
            "kb" => "k",
            "mb" => "M",
            "gb" => "G",
            "k" | "ki" | "kib" => "Ki",
            "m" | "mi" | "mib" => "Mi",
            "g" | "gi" | "gib" => "Gi",
            _ => return Err(EXPECTED),
        };
        Ok(ByteSize(format!("{number}{unit}")))
    }
}

/// Splits a text such as `30s` into its number and the rest. `None` unless the number is above 0.
fn split_number_and_unit(text: &str) -> Option<(u32, &str)> {
    let unit = text.trim_start_matches(|char: char| char.is_ascii_digit());
    Some((parse_positive(text.strip_suffix(unit)?)?, unit))
}

fn parse_positive(text: &str) -> Option<u32> {
    text.parse().ok().filter(|number| *number > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_people_write_them() {
        for (text, quantity) in [("10MB", "10M"), ("10m", "10Mi"), ("512KiB", "512Ki"), ("1000", "1000")] {
            assert_eq!(text.parse(), Ok(ByteSize(quantity.to_owned())));
        }
        assert_eq!("30".parse(), Ok(Timeout("30s".to_owned())));
        assert_eq!("100/min".parse(), Ok(RateLimit { requests: 100, unit: "Minute" }));
        assert_eq!("/Admin/".parse(), Ok(SitePath("/Admin".to_owned())));
        assert_eq!("/".parse(), Ok(SitePath::ROOT));
    }

    #[test]
    fn a_value_that_would_not_do_what_it_says_is_refused() {
        for wrong in ["", "admin", "/admin/*", "//", "/a//b", "/a/../b", "/a%2Fb", "/a;b", "/a?b", "/é"] {
            assert!(wrong.parse::<SitePath>().is_err(), "{wrong}");
        }
        for wrong in ["", "0", "-1", "1.5", "10x", "99999999999"] {
            assert!(wrong.parse::<ByteSize>().is_err() && wrong.parse::<Timeout>().is_err(), "{wrong}");
        }
        for wrong in ["100", "0/s", "1/week", "/s"] {
            assert!(wrong.parse::<RateLimit>().is_err(), "{wrong}");
        }
    }
}
