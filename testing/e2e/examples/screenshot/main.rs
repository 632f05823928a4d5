//! Writes `docs/dashboard.png`: the dashboard of a small gateway under load, with a dead backend and a shadowed rule.
//!
//! Run by `cargo xtask screenshot`.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, reason = "a development tool fails by panicking")]

use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, thread};

use portcullis_e2e::http::Connection;
use portcullis_e2e::{Browser, Portcullis, TestCa, echo, manifests, ports, program};
use portcullis_testkit::{CertificateBuilder, wait_within};
use rustls::{ClientConnection, StreamOwned};

/// Relative to the repository, because the picture shows it.
const MANIFESTS: &str = "target/shop.yaml";
const PICTURE: &str = "docs/dashboard.png";
/// Whether the charts have 30 samples.
const CHARTS_ARE_FULL: &str = "document.querySelector('.line').getAttribute('d').split('L').length >= 30";

/// The picture shows the certificate's expiry, which is thousands of years away by default.
fn next_year() -> i32 {
    const SECONDS_PER_YEAR: u64 = 31_556_952;
    i32::try_from(1971 + UNIX_EPOCH.elapsed().unwrap().as_secs() / SECONDS_PER_YEAR).unwrap()
}

fn main() {
    let ca = TestCa::default();
    let certificate = CertificateBuilder::new(&["*.example.com"]).not_after(next_year(), 3, 1).signed_by(&ca);
    let manifests = [
        include_str!("shop.yaml").to_owned(),
        ["storefront", "storefront-next", "orders", "blog"].map(echo::service).concat(),
        manifests::service("payments", ports::free()),
        format!("---\n{}", certificate.secret("example-com")),
    ];
    let file = program::root().join(MANIFESTS);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, manifests.concat()).unwrap();
    let offset = ports::free_offset(&[80, 443]);
    let gateway = Portcullis::run(Path::new(MANIFESTS), ["--port-offset", &offset.to_string()]);

    let mut browser = Browser::start("MAP localhost 127.0.0.1", &certificate, &["--hide-scrollbars"]);
    browser.emulate(1200, 978, "light");
    browser.navigate(&format!("http://localhost:{}/ui/", gateway.admin.port()));
    let tls =
        ClientConnection::new(ca.client(&[b"http/1.1"]), "shop.example.com".try_into().unwrap()).unwrap();
    let mut client =
        Connection::over(StreamOwned::new(tls, TcpStream::connect(("127.0.0.1", 443 + offset)).unwrap()));
    wait_within(Duration::from_secs(120), "the charts to fill", || {
        for _ in 0..fastrand::u8(5..40) {
            let host = match fastrand::u8(..20) {
                0 => "pay.example.com",
                1..4 => "blog.example.com",
                _ => "shop.example.com",
            };
            client.get(host, "/").unwrap();
        }
        thread::sleep(Duration::from_millis(100)); // Paces the load.
        browser.evaluate(CHARTS_ARE_FULL).is_ok_and(|is_full| is_full == true)
    });
    fs::write(program::root().join(PICTURE), browser.screenshot()).unwrap();
    println!("wrote {PICTURE}");
}
