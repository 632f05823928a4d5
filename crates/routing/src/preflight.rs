//! CORS preflight requests. A browser sends a preflight before a cross-origin request, the *actual* request. The preflight
//! *announces* that request's method and header names, and is routed as if it were that request.

use crate::HeaderSource;

/// What a preflight request announces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preflight<'h> {
    /// The method of the actual request (`Access-Control-Request-Method`).
    pub method: &'h str,
    /// The comma-separated header names in `Access-Control-Request-Headers`. Empty if there are none.
    pub headers: &'h [u8],
}

impl<'h> Preflight<'h> {
    /// What a request announces, if it is a preflight request: OPTIONS with Origin and
    /// Access-Control-Request-Method.
    ///
    /// Source: Fetch standard, "CORS-preflight request".
    #[must_use]
    pub fn of<H: HeaderSource + ?Sized>(method: &str, headers: &'h H) -> Option<Preflight<'h>> {
        let first_value = |name: &'static str| headers.values(name).next();
        if method != "OPTIONS" || first_value("origin").is_none() {
            return None;
        }
        let method = std::str::from_utf8(first_value("access-control-request-method")?).ok()?;
        Some(Preflight { method, headers: first_value("access-control-request-headers").unwrap_or_default() })
    }
}

/// The header names that the actual request will have, sorted for binary search. A linear search could be costly: the
/// client decides how many names there are, and every route match with a header condition searches them.
#[derive(Debug, Default)]
pub(crate) struct AnnouncedHeaders<'h>(Vec<&'h [u8]>);

impl<'h> AnnouncedHeaders<'h> {
    pub(crate) fn new(preflight: Preflight<'h>) -> AnnouncedHeaders<'h> {
        let names = preflight.headers.split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
        let mut names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
        names.sort_unstable_by(|one, other| lower_case(one).cmp(lower_case(other)));
        AnnouncedHeaders(names)
    }

    /// Whether a header name is announced, ignoring case.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.binary_search_by(|announced| lower_case(announced).cmp(lower_case(name.as_bytes()))).is_ok()
    }
}

fn lower_case(name: &[u8]) -> impl Iterator<Item = u8> {
    name.iter().map(u8::to_ascii_lowercase)
}
