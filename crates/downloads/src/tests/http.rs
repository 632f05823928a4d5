//! Files by HTTP and HTTPS.

use portcullis_model::UpstreamScope;
use portcullis_store::{DownloadRequest, DownloadSource, ServerTrust};
use portcullis_testkit::TestCa;
use portcullis_testkit::file_server::{FileServer, sha256};

use super::{MODULE, document, gzip, outcome, outcome_in, request, tar};
use crate::limits::{MAX_DOCUMENT_BYTES, MAX_MODULE_BYTES};

#[tokio::test]
async fn a_document_is_a_json_object_of_bounded_size_after_few_redirects() {
    let server = FileServer::start();
    let unsized_body = [b"HTTP/1.1 200 OK\r\n\r\n".as_slice(), &vec![b' '; MAX_DOCUMENT_BYTES + 1]].concat();
    for (url, expected) in [
        (server.file("/a/object", b"{}"), "{}"),
        (server.redirect("/a/relative", "object"), "{}"),
        (server.redirect("/loop", "/loop"), "more than 5 redirects"),
        (server.redirect("/file", "file:///object"), "the URL is not a valid http or https URL"),
        (server.url("/absent"), "the server responded with 404 Not Found"),
        (server.file("/page", b"<html>"), "it is not a JSON object"),
        (
            server.raw("/declared", b"HTTP/1.1 200 OK\r\ncontent-length: 1048577\r\n\r\n"),
            "it is larger than 1 MiB",
        ),
        (server.raw("/undeclared", &unsized_body), "it is larger than 1 MiB"),
    ] {
        assert_eq!(outcome(&document(&url)).await, expected, "{url}");
    }
}

#[tokio::test]
async fn addresses_are_checked_after_dns_and_after_a_redirect() {
    let server = FileServer::start();
    let scope = |allowed: &[&str]| UpstreamScope::Network {
        allowed: allowed.iter().map(|network| network.parse().unwrap()).collect(),
        unix: false,
    };
    let by_name = server.file("/object", b"{}").replace("127.0.0.1", "localhost");
    let blocked = |address: &str| format!("{address} is blocked, unless --allow-backend allows it");
    assert_eq!(outcome_in(&scope(&[]), &document(&by_name)).await, blocked("127.0.0.1"));
    assert_eq!(server.requests(), [""; 0]);

    let only_server = scope(&["127.0.0.1/32"]);
    assert_eq!(outcome_in(&only_server, &document(&by_name)).await, "{}");
    let other = std::net::TcpListener::bind("127.0.0.2:0").unwrap();
    let redirect = server.redirect("/other", &format!("http://{}/", other.local_addr().unwrap()));
    assert_eq!(outcome_in(&only_server, &document(&redirect)).await, blocked("127.0.0.2"));
}

#[tokio::test]
async fn an_https_server_is_verified_and_cannot_redirect_to_http() {
    let (ca, plaintext) = (TestCa::default(), FileServer::start());
    let (server, misnamed) =
        (FileServer::start_tls(&ca.issue(&["127.0.0.1"])), FileServer::start_tls(&ca.issue(&["a.test"])));
    let given = |ca: &TestCa| ServerTrust::Given(vec![ca.certificate().der.to_vec()]);
    let invalid = "the TLS handshake failed: invalid peer certificate";
    for (url, trust, expected) in [
        (server.file("/object", b"{}"), given(&ca), "{}"),
        (server.url("/object"), given(&TestCa::default()), invalid),
        (server.url("/object"), ServerTrust::System, invalid),
        (misnamed.file("/object", b"{}"), given(&ca), invalid),
        (misnamed.url("/object"), ServerTrust::Unchecked, "{}"),
        (
            server.redirect("/down", &plaintext.file("/object", b"{}")),
            given(&ca),
            "an https server refers to an http URL",
        ),
    ] {
        let outcome = outcome(&DownloadRequest { trust, ..document(&url) }).await;
        assert!(outcome.starts_with(expected), "{url}: {outcome}");
    }
}

#[tokio::test]
async fn a_module_is_unpacked_and_verified() {
    let (server, module) = (FileServer::start(), MODULE.as_bytes());
    let archive = gzip(&tar(&[("README", "text"), ("out/filter.wasm", MODULE)]));
    let mismatch = format!("its SHA-256 digest is {}, not {}", sha256(module), sha256(b"other"));
    let bomb = gzip(&[module, &vec![0; MAX_MODULE_BYTES]].concat());
    let not_a_module = "it is neither a Wasm module nor an archive that has one";
    for (name, body, checksum, expected) in [
        ("plain", module.to_vec(), Some(sha256(module)), MODULE),
        ("gzip", gzip(module), None, MODULE),
        ("tar", tar(&[("filter.wasm", MODULE)]), None, MODULE),
        ("module-checksum", archive.clone(), Some(sha256(module)), MODULE),
        ("archive-checksum", archive.clone(), Some(sha256(&archive)), MODULE),
        ("wrong-checksum", module.to_vec(), Some(sha256(b"other")), &mismatch),
        ("text", b"text".to_vec(), None, not_a_module),
        ("misnamed", tar(&[("filter.wasm", "text")]), None, not_a_module),
        ("no-abi", b"\0asm\x01\0\0\0".to_vec(), None, "the module does not implement the Proxy-Wasm ABI"),
        ("bomb", bomb, None, "it is larger than 64 MiB"),
    ] {
        let source = DownloadSource::WasmFile(server.file(&format!("/{name}"), &body).into());
        let request = DownloadRequest { sha256: checksum.map(Into::into), ..request(source) };
        assert_eq!(outcome(&request).await, expected, "{name}");
    }
}
