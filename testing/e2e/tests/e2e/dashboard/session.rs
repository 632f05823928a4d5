//! A browser at the dashboard of one process.

use portcullis_e2e::{Browser, CertAndKey, Engine, Engines};
use portcullis_testkit::wait_for;
use serde_json::{Value, json};

pub(super) struct Session {
    pub(super) browser: Browser,
    origin: String,
}

impl Session {
    /// `None` if Chromium is unavailable and the test may be skipped.
    pub(super) fn start(engines: &Engines, engine: Engine) -> Option<Session> {
        Browser::is_usable().then(|| {
            let mut browser =
                Browser::start("MAP localhost 127.0.0.1", &CertAndKey::self_signed(&["localhost"]), &[]);
            browser.record_page_errors();
            browser.emulate(1280, 720, "light");
            Session { browser, origin: format!("http://localhost:{}", engines.process(engine).admin.port()) }
        })
    }

    #[track_caller]
    pub(super) fn open(&mut self, path: &str) {
        self.browser.navigate(&format!("{}{path}", self.origin));
        self.wait_for_page(path);
    }

    /// Follows the first link with this text, by keyboard.
    #[track_caller]
    pub(super) fn follow(&mut self, text: &str) {
        let link = format!("[...document.links].find((link) => link.textContent == {})", json!(text));
        let path =
            self.evaluate(&format!("{{ const link = {link}; link.focus(); link.pathname + link.search }}"));
        self.browser.press("Enter");
        self.wait_for_page(path.as_str().unwrap());
    }

    /// Types into the field that has the focus, and submits its form.
    #[track_caller]
    pub(super) fn submit(&mut self, text: &str, next_path: &str) {
        self.browser.type_text(text);
        self.browser.press("Enter");
        self.wait_for_page(next_path);
    }

    #[track_caller]
    fn wait_for_page(&mut self, path: &str) {
        self.browser.wait_for_page(&format!("{}{path}", self.origin));
        assert_eq!(self.browser.page_errors(), [""; 0], "{path}");
    }

    #[track_caller]
    pub(super) fn evaluate(&mut self, expression: &str) -> Value {
        self.browser.evaluate(expression).unwrap()
    }

    /// The text of each element that a selector matches, with its white space collapsed.
    #[track_caller]
    pub(super) fn texts(&mut self, selector: &str) -> Vec<String> {
        assert_eq!(self.browser.page_errors(), [""; 0]);
        let text = r"(element) => element.textContent.trim().replace(/\s+/g, ' ')";
        let texts =
            self.evaluate(&format!("[...document.querySelectorAll({})].map({text})", json!(selector)));
        serde_json::from_value(texts).unwrap()
    }

    /// Waits until the elements that a selector matches have exactly these texts.
    #[track_caller]
    pub(super) fn expect(&mut self, selector: &str, expected: &[&str]) {
        wait_for(&format!("{selector} to be {expected:?}"), || {
            let texts = self.texts(selector);
            if texts == expected { Ok(()) } else { Err(format!("{texts:?}")) }
        });
    }
}
