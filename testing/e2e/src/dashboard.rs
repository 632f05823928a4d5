//! A browser at the dashboard of one process.

use portcullis_testkit::wait_for;
use serde_json::{Value, json};

use crate::{Browser, CertAndKey, Engine, Engines};

/// Loading or reading a page fails the test if the page has violated its CSP or thrown an exception.
pub struct DashboardSession {
    /// For keys and the viewport.
    pub browser: Browser,
    origin: String,
}

impl DashboardSession {
    /// `None` if Chromium is unavailable and the test may be skipped.
    pub fn start(engines: &Engines, engine: Engine) -> Option<DashboardSession> {
        Browser::is_usable().then(|| {
            let mut browser =
                Browser::start("MAP localhost 127.0.0.1", &CertAndKey::self_signed(&["localhost"]), &[]);
            browser.record_page_errors();
            browser.emulate(1280, 720, "light");
            DashboardSession {
                browser,
                origin: format!("http://localhost:{}", engines.process(engine).admin.port()),
            }
        })
    }

    /// Loads a path of the admin address.
    #[track_caller]
    pub fn open(&mut self, path: &str) {
        self.browser.navigate(&format!("{}{path}", self.origin));
        self.wait_for_page(path);
    }

    /// Follows the first link with this text, by keyboard.
    #[track_caller]
    pub fn follow(&mut self, text: &str) {
        let link = format!("[...document.links].find((link) => link.textContent == {})", json!(text));
        let path =
            self.evaluate(&format!("{{ const link = {link}; link.focus(); link.pathname + link.search }}"));
        self.browser.press("Enter");
        self.wait_for_page(path.as_str().unwrap());
    }

    /// Types into the field that has the focus, and submits its form.
    #[track_caller]
    pub fn submit(&mut self, text: &str, next_path: &str) {
        self.browser.type_text(text);
        self.browser.press("Enter");
        self.wait_for_page(next_path);
    }

    #[track_caller]
    fn wait_for_page(&mut self, path: &str) {
        self.browser.wait_for_page(&format!("{}{path}", self.origin));
        assert_eq!(self.browser.page_errors(), [""; 0], "{path}");
    }

    /// The value of a JavaScript expression in the page.
    #[track_caller]
    pub fn evaluate(&mut self, expression: &str) -> Value {
        self.browser.evaluate(expression).unwrap()
    }

    /// The text of each element that a selector matches, with its white space collapsed.
    #[track_caller]
    pub fn texts(&mut self, selector: &str) -> Vec<String> {
        assert_eq!(self.browser.page_errors(), [""; 0]);
        let text = r"(element) => element.textContent.trim().replace(/\s+/g, ' ')";
        let texts =
            self.evaluate(&format!("[...document.querySelectorAll({})].map({text})", json!(selector)));
        serde_json::from_value(texts).unwrap()
    }

    /// Waits until the elements that a selector matches have exactly these texts.
    #[track_caller]
    pub fn expect(&mut self, selector: &str, expected: &[&str]) {
        wait_for(&format!("{selector} to be {expected:?}"), || {
            let texts = self.texts(selector);
            if texts == expected { Ok(()) } else { Err(format!("{texts:?}")) }
        });
    }
}
