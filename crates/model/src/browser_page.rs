//! The pages that browsers get for the proxy's own errors. Both engines send the same bytes.

/// The HTML error page for one response status.
#[derive(Clone, Copy, Debug)]
pub struct BrowserPage {
    /// The status.
    pub status: u16,
    title: &'static str,
    message: &'static str,
}

impl BrowserPage {
    /// Every page.
    pub const ALL: [BrowserPage; 4] = [
        BrowserPage {
            status: 429,
            title: "Too Many Requests",
            message: "Please wait a moment, then try again.",
        },
        BrowserPage {
            status: 502,
            title: "Bad Gateway",
            message: "The site did not respond properly. Please try again later.",
        },
        BrowserPage {
            status: 503,
            title: "Service Unavailable",
            message: "The site is not available. Please try again later.",
        },
        BrowserPage {
            status: 504,
            title: "Gateway Timeout",
            message: "The site took too long to respond. Please try again later.",
        },
    ];

    /// A request gets a page if its `Accept` header contains this media type, in upper or lower case.
    pub const MEDIA_TYPE: &str = "text/html";
    /// The Content-Type of a page.
    pub const CONTENT_TYPE: &str = "text/html; charset=utf-8";
    /// The markup before the request ID, at the end of a page.
    pub const REQUEST_ID_LABEL: &str = "<p>Request ID: ";
    /// The characters that a request ID may have besides ASCII letters and digits. An ID with any other character is
    /// left off the page. A client may choose the ID, and Envoy cannot HTML-escape it, so it could inject markup.
    pub const REQUEST_ID_PUNCTUATION: &str = "+./:=@_-";
    /// The length of the longest request ID that a page shows.
    pub const MAX_REQUEST_ID_BYTES: usize = 128;

    /// The page for a status, if there is one.
    #[must_use]
    pub fn of(status: u16) -> Option<BrowserPage> {
        BrowserPage::ALL.into_iter().find(|page| page.status == status)
    }

    /// The page's HTML, with the request ID if the ID is safe to show.
    #[must_use]
    pub fn html(&self, request_id: Option<&str>) -> String {
        let BrowserPage { status, title, message } = self;
        let mut html = format!(
            "<!doctype html>\n<html lang=\"en\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
             <title>{status} {title}</title>\n<h1>{status} {title}</h1>\n<p>{message}\n"
        );
        if let Some(id) = request_id.filter(|id| is_safe_to_show(id)) {
            html.push_str(BrowserPage::REQUEST_ID_LABEL);
            html.push_str(id);
        }
        html
    }
}

/// Whether a request ID is short enough, and can be put into HTML without escaping.
fn is_safe_to_show(request_id: &str) -> bool {
    let is_allowed =
        |char: char| char.is_ascii_alphanumeric() || BrowserPage::REQUEST_ID_PUNCTUATION.contains(char);
    (1..=BrowserPage::MAX_REQUEST_ID_BYTES).contains(&request_id.len()) && request_id.chars().all(is_allowed)
}
