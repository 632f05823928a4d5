//! Reads and writes the filter's cookies.
//!
//! A value that is too long for one cookie is split over `NAME`, `NAME.1`, `NAME.2` and so on. The last part is always shorter than
//! the full length, even if that makes it empty. So reading stops there, and never picks up leftover parts of an earlier, longer
//! value.

use portcullis_http1::{Known, RequestHead};
use portcullis_model::{OidcCookieNames, OidcCookies, SameSite};

use crate::filter::LocalReply;
use crate::limits::{COOKIE_PART_BYTES, MAX_COOKIE_PARTS};
use crate::request_values::{cookie, retain_cookies};

/// The value of a cookie that may be split. `None` if a part is missing.
pub(super) fn read_split(request: &RequestHead, name: &str) -> Option<Vec<u8>> {
    let mut value = Vec::new();
    for index in 0..MAX_COOKIE_PARTS {
        let part = cookie(request, &part_name(name, index))?;
        value.extend_from_slice(part);
        if part.len() != COOKIE_PART_BYTES {
            return Some(value);
        }
    }
    None
}

fn part_name(name: &str, index: usize) -> String {
    if index == 0 { name.to_owned() } else { format!("{name}.{index}") }
}

/// Removes the filter's cookies from a request. That includes the names with a suffix: the parts of a split value, and the cookies of
/// each unfinished login.
pub(crate) fn remove_all(names: &OidcCookieNames, request: &mut RequestHead) {
    retain_cookies(request, |name| {
        !names.all().into_iter().any(|base| is_variant_of(name.trim_ascii(), base))
    });
}

/// Whether a cookie's name is `base`, alone or followed by a dot and hexadecimal digits.
fn is_variant_of(name: &[u8], base: &str) -> bool {
    match name.strip_prefix(base.as_bytes()) {
        Some([]) => true,
        Some([b'.', suffix @ ..]) => suffix.iter().all(u8::is_ascii_hexdigit),
        _ => false,
    }
}

/// Adds a cookie to a request, which then has one Cookie header.
pub(super) fn add_to_request(request: &mut RequestHead, name: &str, value: &str) {
    request.fields.push_known(Known::Cookie, format!("{name}={value}").as_bytes());
    request.fields.join_cookies();
}

/// The Set-Cookie headers of a response.
pub(super) struct SetCookies<'c> {
    config: &'c OidcCookies,
    lines: Vec<String>,
}

impl<'c> SetCookies<'c> {
    pub(super) fn new(config: &'c OidcCookies) -> SetCookies<'c> {
        SetCookies { config, lines: Vec::new() }
    }

    /// Sets a cookie for `max_age` seconds.
    pub(super) fn set(&mut self, name: &str, value: &str, path: &str, max_age: u64) {
        let domain = self.config.domain.as_ref().map_or_default(|domain| format!("; Domain={domain}"));
        let same_site = match self.config.same_site {
            None => "",
            Some(SameSite::Lax) => "; SameSite=Lax",
            Some(SameSite::Strict) => "; SameSite=Strict",
            Some(SameSite::None) => "; SameSite=None",
        };
        self.lines.push(format!(
            "{name}={value}{domain}; Path={path}; Max-Age={max_age}; Secure; HttpOnly{same_site}"
        ));
    }

    pub(super) fn delete(&mut self, name: &str, path: &str) {
        self.set(name, "deleted", path, 0);
    }

    /// Sets a cookie for all paths, in as many parts as it needs. Deletes any further parts that the request has. The
    /// value must be ASCII.
    pub(super) fn set_split(&mut self, request: &RequestHead, name: &str, value: &str, max_age: u64) {
        // The last part is shorter than the full length, and may be empty.
        let parts = value.len() / COOKIE_PART_BYTES + 1;
        for index in 0..parts {
            let start = index * COOKIE_PART_BYTES;
            let part = value.get(start..value.len().min(start + COOKIE_PART_BYTES)).unwrap_or_default();
            self.set(&part_name(name, index), part, "/", max_age);
        }
        self.delete_parts(request, name, parts);
    }

    /// Deletes a cookie for all paths, with the parts that the request has.
    pub(super) fn delete_split(&mut self, request: &RequestHead, name: &str) {
        self.delete(name, "/");
        self.delete_parts(request, name, 1);
    }

    /// Deletes the parts that the request has, from the index `first` on.
    fn delete_parts(&mut self, request: &RequestHead, name: &str, first: usize) {
        let names = (first..MAX_COOKIE_PARTS).map(|index| part_name(name, index));
        for name in names.filter(|name| cookie(request, name).is_some()) {
            self.delete(&name, "/");
        }
    }

    pub(super) fn into_lines(self) -> Vec<String> {
        self.lines
    }

    pub(super) fn add_to(self, mut reply: LocalReply) -> LocalReply {
        for line in self.lines {
            reply.headers.push_known(Known::SetCookie, line.as_bytes());
        }
        reply
    }
}
