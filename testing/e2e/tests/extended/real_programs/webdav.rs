//! nginx's WebDAV server, with the litmus test suite and with curl.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use portcullis_e2e::ports;

use super::{Process, are_installed, command, on_both_engines, on_every_frontend, random_bytes};

/// Serves `folder/root`.
fn serve(folder: &Path, port: u16) -> Process {
    fs::create_dir_all(folder.join("root")).unwrap();
    // nginx announces only class 2, and litmus looks for class 1 as well.
    let http = format!(
        "dav_ext_lock_zone zone=locks:1m;
         server {{ listen 127.0.0.1:{port}; root root; add_header DAV 1; dav_ext_lock zone=locks;
         dav_methods PUT DELETE MKCOL COPY MOVE; dav_ext_methods PROPFIND OPTIONS LOCK UNLOCK; }}"
    );
    Process::nginx(folder, port, "load_module /usr/lib/nginx/modules/ngx_http_dav_ext_module.so;", &http)
}

/// The tests of litmus that pass at `origin`, which leads to a new server at `port`.
fn litmus(origin: &str, port: u16) -> BTreeSet<String> {
    let folder = tempfile::tempdir().unwrap();
    let _server = serve(folder.path(), port);
    let output =
        command("litmus").args(["--keep-going", &format!("{origin}/")]).current_dir(&folder).output();
    let report = String::from_utf8_lossy(&output.unwrap().stdout).into_owned();
    let passed = report.split("-> running ").flat_map(|suite| {
        let name = suite.lines().next().unwrap_or_default();
        let tests = suite.split(['\r', '\n']).filter_map(|line| line.strip_suffix(". pass"));
        tests.map(move |test| format!("{name}{}", test.trim_end_matches('.')))
    });
    passed.collect()
}

/// nginx itself fails some of the suite, so the direct result is the reference.
#[test]
fn every_litmus_test_that_nginx_passes_also_passes_through_the_gateway() {
    if !are_installed(&["nginx", "litmus"]) {
        return;
    }
    let port = ports::free();
    let direct = litmus(&format!("http://127.0.0.1:{port}"), port);
    assert!(direct.len() >= 40, "{direct:#?}");
    on_both_engines(port, |gateway| {
        let proxied = litmus(&gateway.frontends[0].origin, port);
        assert_eq!(direct.difference(&proxied).collect::<Vec<_>>(), [] as [&String; 0]);
    });
}

#[test]
fn a_large_file_with_an_escaped_name_is_stored_listed_moved_and_deleted() {
    if !are_installed(&["nginx"]) {
        return;
    }
    let (folder, port, content) = (tempfile::tempdir().unwrap(), ports::free(), random_bytes(3 << 20));
    let _server = serve(folder.path(), port);
    let upload = folder.path().join("upload");
    fs::write(&upload, &content).unwrap();
    let (path, stored) = ("/dir/r%C3%A9sum%C3%A9%20100%25%20%231+2.bin", "root/dir/résumé 100% #1+2.bin");
    on_every_frontend(port, |frontend| {
        assert_eq!(frontend.request("/dir/", &["-X", "MKCOL"]).status, 201);
        assert_eq!(frontend.request(path, &["-T", upload.to_str().unwrap()]).status, 201);
        assert!(fs::read(folder.path().join(stored)).unwrap() == content, "the file differs");
        assert_eq!(frontend.request("/dir/empty", &["-X", "PUT", "--data-binary", ""]).status, 201);

        let listing = frontend.request("/dir/", &["-X", "PROPFIND", "-H", "Depth: 1"]);
        assert_eq!(listing.status, 207);
        assert_eq!(String::from_utf8_lossy(&listing.body).matches("<D:response>").count(), 3);

        let part = frontend.request(path, &["--range", "1000-1999"]);
        assert_eq!((part.status, &*part.body), (206, &content[1000..2000]));
        let unchanged = format!("If-None-Match: {}", part.values("etag")[0]);
        assert_eq!(frontend.request(path, &["-H", &unchanged]).status, 304);

        // nginx compares the destination's scheme with that of its own connection, so this one is a path.
        assert_eq!(frontend.request(path, &["-X", "MOVE", "-H", "Destination: /dir/moved"]).status, 204);
        assert!(frontend.request("/dir/moved", &[]).body == content, "the file differs");
        assert_eq!(frontend.request("/dir/", &["-X", "DELETE"]).status, 204);
        assert_eq!(frontend.request("/dir/moved", &[]).status, 404);
    });
}
