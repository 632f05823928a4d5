//! Interim responses, responses that come before the end of the request, and half-closed clients.
//!
//! Each case runs on both engines. The path selects what the backend does (`/reject`, `/hints`, `/late`): see
//! `backend.rs`.

use std::io::Write;
use std::net::Shutdown;
use std::process::Command;
use std::thread;

use portcullis_e2e::http::Connection;

use super::{ENGINES, ENVOY, Engines, NATIVE, TO_BACKEND, head};

/// More than the buffers of sockets and proxies hold.
const LARGE: usize = 32 << 20;

fn plain() -> Option<Engines> {
    Engines::with_rules(&format!("{{{TO_BACKEND}}}"), "")
}

#[test]
fn the_backend_decides_on_100_continue() {
    let Some(engines) = plain() else { return };
    for engine in ENGINES {
        let rejected = engines.request(
            engine,
            "PUT /reject",
            &format!("expect: 100-continue\r\ncontent-length: {LARGE}\r\n"),
        );
        assert_eq!((rejected.status, &*rejected.text()), (413, "big"), "{engine}");

        let mut accepted = engines.send(engine, "PUT /", "expect: 100-continue\r\ncontent-length: 2\r\n");
        assert_eq!(accepted.receive("PUT").unwrap().status, 100, "{engine}");
        accepted.send(b"ab").unwrap();
        assert!(accepted.receive("PUT").unwrap().text().ends_with("\r\n\r\nab"), "{engine}");
    }
}

#[test]
fn early_hints_are_forwarded() {
    let Some(engines) = plain() else { return };
    for engine in ENGINES {
        let mut connection = engines.send(engine, "GET /hints", "");
        let hints = connection.receive("GET").unwrap();
        assert_eq!((hints.status, hints.header("link")), (103, Some("</a.css>")), "{engine}");
        assert_eq!(connection.receive("GET").unwrap().status, 200, "{engine}");
    }
}

/// If the backend closes without reading on, Envoy may fail to write before it has read the response.
#[test]
fn a_response_during_an_upload_reaches_the_client() {
    let Some(engines) = plain() else { return };
    let cases: [(_, _, &[u16]); 4] = [
        (NATIVE, "PUT /reject/drain", &[413]),
        (ENVOY, "PUT /reject/drain", &[413]),
        (NATIVE, "PUT /reject", &[413]),
        (ENVOY, "PUT /reject", &[413, 502]),
    ];
    for (engine, target, statuses) in cases {
        let stream = engines.connect(engine);
        let mut upload = stream.try_clone().unwrap();
        upload.write_all(head(target, &format!("content-length: {LARGE}\r\n")).as_bytes()).unwrap();
        thread::spawn(move || upload.write_all(&vec![0; LARGE]));
        let status = Connection::over(stream).receive("PUT").unwrap().status;
        assert!(statuses.contains(&status), "{engine}, {target}: {status}");
    }
}

/// Envoy's HTTP connection manager treats a FIN as a disconnect, and has no option to change that.
#[test]
fn only_the_native_proxy_responds_after_a_half_close() {
    let Some(engines) = plain() else { return };
    for (engine, status) in [(NATIVE, Some(200)), (ENVOY, None)] {
        let mut stream = engines.connect(engine);
        stream.write_all(head("GET /late", "").as_bytes()).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        assert_eq!(
            Connection::over(stream).receive("GET").ok().map(|response| response.status),
            status,
            "{engine}"
        );
    }
}

/// curl 7.88 discards a response that arrives together with RST_STREAM, which Envoy sends at once.
#[test]
fn curl_shows_a_response_during_an_http2_upload_natively() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let Some(engines) = plain() else { return };
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(LARGE as u64).unwrap();
    // From the backend, and from the proxy itself.
    for (path, expected) in [
        ("/reject/drain", "big 413"),
        ("/forbid", "no 403"),
        ("/accept/length", "ok 202"),
        ("/accept/chunked", "ok 202"),
        ("/accept/empty", " 202"),
        ("/no%where", " 400"),
    ] {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*", "--http2-prior-knowledge", "--write-out", " %{http_code}"]);
        curl.arg("--upload-file").arg(file.path()).arg(format!("http://{NATIVE}:{}{path}", engines.port));
        let output = curl.args(["--max-time", "25"]).output().unwrap();
        assert_eq!(
            (&*String::from_utf8_lossy(&output.stdout), output.status.code()),
            (expected, Some(0)),
            "{path}"
        );
    }
}
