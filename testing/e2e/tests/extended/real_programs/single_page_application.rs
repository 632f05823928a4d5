//! The manual's recipe for a single-page application, with nginx.

use std::fs;

use portcullis_e2e::sites::Sites;
use portcullis_e2e::{echo, ports, program, transcript};

use super::{Process, are_installed};

#[test]
fn unknown_paths_get_the_page_but_assets_and_the_api_do_not() {
    if !are_installed(&["nginx"]) {
        return;
    }
    let page = fs::read_to_string(program::root().join("docs/tasks/single-page-application.md")).unwrap();
    let api = echo::spawn(|request| echo::response(200, "", &format!("api {}", request.target)));
    for sites in Sites::each() {
        let port = ports::free();
        let block = |name| {
            let text = transcript::fenced(&page, &format!("<!-- test: {name} -->")).join("\n");
            text.replace(":4000 ", &format!(":{api} "))
                .replacen(":3000", &format!(":{port}"), 1)
                .replace("/srv/app", "app")
        };
        sites.ok("mkdir -p app/assets; echo the page > app/index.html; touch app/assets/a.js");
        let _nginx = Process::nginx(&sites.path(""), port, "", &block("nginx"));
        sites.ok(&(block("site") + "; cp gateway/*/ca.crt cas.pem"));
        let _gateway = sites.run("");

        for (path, status, text) in [
            ("/", 200, "cache-control: no-cache"),
            ("/orders/7", 200, "the page"),
            ("/assets/a.js", 200, "immutable"),
            ("/assets/old.js", 404, "nosniff"),
            ("/api/users", 200, "api /users"),
        ] {
            sites.expect(&format!("-i https://app.localhost{path}"), status, text);
        }
    }
}
