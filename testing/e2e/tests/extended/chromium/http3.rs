//! What Chromium does differently over HTTP/3.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use portcullis_e2e::{Browser, Portcullis, TestCa, manifests, ports};
use portcullis_testkit::{backend, wait_for};
use serde_json::{Value, json};

/// The listeners `app.test` and `*.app.test` with one certificate, and a browser that learns of HTTP/3 from `Alt-Svc`.
struct Site {
    browser: Browser,
    proxy: Portcullis,
    port: u16,
    /// The POSTs that have reached the backend, which rejects them before it reads their bodies.
    uploads: Arc<AtomicUsize>,
    _folder: tempfile::TempDir,
}

impl Site {
    fn start(engine: &[String]) -> Site {
        let uploads = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&uploads);
        let backend = backend::spawn(move |stream| {
            let mut input = BufReader::new(&stream);
            let head: Vec<_> =
                (&mut input).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let is_upload = head.first().is_some_and(|line| line.starts_with("POST"));
            counted.fetch_add(usize::from(is_upload), Ordering::SeqCst);
            let status = if is_upload { "403 Forbidden" } else { "200 OK" };
            let fields = "content-length: 2\r\ncontent-type: text/html\r\nconnection: close";
            let _ = write!(&stream, "HTTP/1.1 {status}\r\n{fields}\r\n\r\nok");
            let _ = std::io::copy(&mut input, &mut std::io::sink());
        });

        let port = ports::free();
        let pair = TestCa::default().issue(&["app.test", "*.app.test"]);
        let listeners = [("apex", "app.test"), ("others", "*.app.test")].map(|(name, hostname)| {
            format!(
                "{{name: {name}, hostname: '{hostname}', port: {port}, protocol: microgateway.airlock.com/http3, \
                 tls: {{certificateRefs: [{{name: pair}}]}}}}"
            )
        });
        let resources =
            manifests::gateway(&listeners.join(", ")) + &manifests::prefix("all", "/", backend.port());
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("all.yaml"), resources + "---\n" + &pair.secret("pair")).unwrap();
        let proxy = Portcullis::run(folder.path(), engine);

        // Naming the hosts with another port lets them use QUIC with a private CA, and forces nothing.
        let allow_quic = "--origin-to-force-quic-on=app.test:1,www.app.test:1";
        let browser = Browser::start("MAP *.test 127.0.0.1", &pair, &[allow_quic]);
        Site { browser, proxy, port, uploads, _folder: folder }
    }

    fn open(&mut self, host: &str) {
        let url = format!("https://{host}:{}/", self.port);
        self.browser.navigate(&url);
        self.browser.wait_for_page(&url);
    }

    /// Fetches from the open page's host. Returns the status, the protocol and `Alt-Svc`.
    fn fetch(&mut self, options: &str) -> Value {
        let script = format!(
            "(async () => {{
                const url = new URL('/' + Math.random(), location).href;
                const timing = new Promise(resolve => new PerformanceObserver(entries =>
                    entries.getEntriesByName(url).forEach(resolve)).observe({{type: 'resource'}}));
                const response = await fetch(url, {{{options}}});
                await response.text();
                return [response.status, (await timing).nextHopProtocol, response.headers.get('alt-svc')];
            }})()"
        );
        self.browser.evaluate(&script).unwrap()
    }

    fn open_over_http3(&mut self, host: &str) {
        self.open(host);
        wait_for(&format!("{host} is reached over HTTP/3"), || self.fetch("")[1] == "h3");
    }
}

#[test]
fn an_upload_that_is_rejected_early_gets_its_response_and_is_not_repeated() {
    if !Browser::is_usable() || Browser::ran_isolated() {
        return;
    }
    let mut site = Site::start(&[]);
    site.open_over_http3("app.test");
    for number in 1..=5 {
        let response =
            site.fetch("method: 'POST', body: new Uint8Array(4 << 20), signal: AbortSignal.timeout(30000)");
        assert_eq!([&response[0], &response[1]], [&json!(403), &json!("h3")]);
        assert_eq!(site.uploads.load(Ordering::SeqCst), number);
    }
}

#[test]
fn hosts_of_listeners_with_one_certificate_share_a_quic_connection() {
    if !Browser::is_usable() || Browser::ran_isolated() {
        return;
    }
    let mut site = Site::start(&[]);
    site.open_over_http3("app.test");
    site.open_over_http3("www.app.test");

    let misdirected = |site: &Site| {
        let metrics = site.proxy.admin_get("/metrics").unwrap().text();
        metrics.lines().filter(|line| line.contains("misdirected")).collect::<String>()
    };
    let before = misdirected(&site);
    for _ in 0..10 {
        assert_eq!(site.fetch("")[1], "h3");
    }
    assert_eq!(misdirected(&site), before);
}

#[test]
fn envoy_advertises_http3_for_one_of_the_listeners_with_one_certificate() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    if !Browser::is_usable() || Browser::ran_isolated() {
        return;
    }
    let mut site = Site::start(&["--envoy".to_owned(), envoy.display().to_string()]);
    site.open_over_http3("app.test");
    assert_eq!(site.fetch(""), json!([200, "h3", format!("h3=\":{}\"; ma=86400", site.port)]));
    site.open("www.app.test");
    assert_eq!(site.fetch(""), json!([200, "h2", "clear"]));
}
