//! The limit on buffered request bodies, and the settings of compressors.

use std::io::Read;

use portcullis_e2e::{echo, manifests};

use super::{TO_SERVICE_B, backend_policy, named_route, response, select_route, spawn_backend};
use crate::parity::{ENGINES, Engines};

#[test]
fn limit_only_raises_the_limit_of_filters_that_buffer_and_bounds_no_other_body() {
    const MIB: usize = 1 << 20;
    let script = "lua: [{type: Inline, inline: 'function envoy_on_request(handle) handle:body() end'}]";
    let mut manifests =
        manifests::service("b", echo::spawn(|request| response(200, "", &request.body.len().to_string())));
    for (route, buffer, has_script) in [
        ("streamed", "mode: LimitOnly, limit: 1Ki", false),
        ("raised", "mode: LimitOnly, limit: 3Mi", true),
        ("lowered", "mode: LimitOnly, limit: 1Ki", true),
        ("buffered", "limit: 3Mi", true),
    ] {
        manifests += &named_route(route, TO_SERVICE_B);
        manifests += &backend_policy("HTTPRoute", route, &format!("requestBuffer: {{{buffer}}}"));
        if has_script {
            manifests += &manifests::policy("EnvoyExtensionPolicy", "HTTPRoute", route, script);
        }
    }
    let Some(engines) = Engines::with_policies(&manifests) else { return };
    for engine in ENGINES {
        for (route, length, expected) in [
            ("streamed", 2 * MIB, 200),
            ("raised", 2 * MIB, 200),
            ("raised", 6 * MIB, 413),
            ("lowered", MIB / 2, 200),
            ("buffered", 2 * MIB, 200),
        ] {
            let headers = format!("{}content-length: {length}\r\n", select_route(route));
            let mut connection = engines.send(engine, "POST /", &headers);
            let _ = connection.send(&vec![b'a'; length]); // a refusal may close the connection first
            let response = connection.receive("POST").unwrap();
            assert_eq!(response.status, expected, "{engine} {route} {length}");
            assert!(expected != 200 || response.text() == length.to_string(), "{engine} {route}");
        }
    }
}

#[test]
fn a_compressors_settings_show_in_its_output() {
    let page = "the same words again ".repeat(500);
    let body = page.clone();
    let port = spawn_backend(move |_| response(200, "content-type: text/plain\r\n", &body));
    let compressors = "compressor: [{type: Gzip, gzip: {compressionLevel: 9}}, \
                       {type: Brotli, brotli: {quality: 5, windowBits: 10}}, {type: Zstd, zstd: {enableChecksum: true}}]";
    let manifests = manifests::service("b", port) + &backend_policy("HTTPRoute", "r", compressors);
    let Some(engines) = Engines::with_rules(&format!("{{{TO_SERVICE_B}}}"), &manifests) else { return };
    for engine in ENGINES {
        let encoded =
            |coding| engines.request(engine, "GET /", &format!("accept-encoding: {coding}\r\n")).body;
        let gzip = encoded("gzip");
        assert_eq!(gzip[8], 2, "{engine}: XFL says the slowest algorithm (RFC 1952 §2.3.1)");
        let mut decoded = String::new();
        flate2::read::GzDecoder::new(&*gzip).read_to_string(&mut decoded).unwrap();
        assert_eq!(decoded, page, "{engine}");
        assert_eq!(encoded("br")[0] & 0x7f, 0b010_0001, "{engine}: WBITS is 10 (RFC 7932 §9.1)");
        assert_eq!(encoded("zstd")[4] & 0b100, 0b100, "{engine}: there is a checksum (RFC 8878 §3.1.1.1.1)");
    }
}
