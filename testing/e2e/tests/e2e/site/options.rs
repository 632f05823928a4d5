//! Each option of `site`, on a running gateway of both engines.

use std::process::{Command, Stdio};

use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Engine, Portcullis, TestCa, echo, ports};
use portcullis_testkit::{backend, wait_for};

const URL: &str = "https://a.localhost";

/// It responds with its name and the request's head. Only `sick` fails its health check.
fn application(name: &'static str) -> u16 {
    echo::spawn(move |request| {
        let status = if name == "sick" && request.target == "/healthz" { 500 } else { 200 };
        echo::response(status, "x-powered-by: app\r\n", &format!("{name}: {}", request.head.to_lowercase()))
    })
}

fn start(sites: &Sites, options: &str) -> Portcullis {
    sites.ok(&format!("echo pw | site add a.localhost --to 127.0.0.1:{} {options}", application("app")));
    sites.ok("cp gateway/a.localhost/ca.crt cas.pem");
    sites.run("")
}

#[test]
fn headers_prefixes_and_maintenance_combine_with_a_password_that_is_not_passed_on() {
    for sites in Sites::each() {
        let _gateway = start(
            &sites,
            "--password /api/admin --user ann --hash sha1 --security-headers --header X-Powered-By:",
        );
        sites.ok(&format!(
            "site set a.localhost --path /api=127.0.0.1:{} --strip-prefix --header 'X-Frame-Options: DENY'",
            application("api")
        ));
        let admin = format!("-i -u ann:pw '{URL}/API/admin/x?q'");
        let output = sites.expect(&admin, 200, "api: get /admin/x?q ");
        let texts =
            ["x-frame-options: DENY\r", "x-content-type-options: nosniff\r", "x-powered-by", "authorization"];
        assert_eq!(texts.map(|text| output.contains(text)), [true, true, false, false], "{output}");
        sites.expect(&format!("{URL}/api/admin"), 401, "");
        sites.expect(&format!("{URL}/api"), 200, "api: get / ");
        sites.expect(&format!("-H 'Authorization: Bearer own' {URL}/"), 200, "authorization: bearer own");

        let page = "<p style=\"width: 100%\">Zurück um %START_TIME%\n";
        sites.write("page.html", page);
        sites.ok("site set a.localhost --maintenance page.html");
        assert_eq!(sites.expect(&format!("-H 'Accept: text/html' {URL}/"), 503, "<p"), page);
        sites.ok(&format!(
            "site set a.localhost --forward-password --path /api=127.0.0.1:{}",
            application("new")
        ));
        sites.expect(&admin, 503, page);
        sites.ok("site unset a.localhost --maintenance --strip-prefix /api");
        assert!(sites.expect(&admin, 200, "new: get /api/admin/x").contains("authorization: basic "));
    }
}

#[test]
fn an_application_may_have_several_addresses_or_tls_or_h2c() {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    for sites in Sites::each() {
        let _gateway = start(&sites, "");
        let addresses = ["sick", "sick", "well"].map(|name| format!("127.0.0.1:{}", application(name)));
        sites.ok(&format!("site set a.localhost --to {}", addresses.join(",")));
        sites.expect(URL, 200, "sick: ");
        sites.ok("site set a.localhost --health-check /healthz");
        wait_for("only the healthy address", || {
            sites.curl(&format!("'{URL}/[1-20]'")).1.matches("well: ").count() == 20
        });
        sites.ok("site set a.localhost --health-check");

        let h2c = backend::spawn(|stream| crate::h2c_backend::serve(stream, |_| {}));
        sites.ok(&format!("site set a.localhost --to h2c://{h2c}"));
        sites.expect(&format!("--http1.1 {URL}"), 204, "");

        let ca = TestCa::default();
        let identity = ca.issue(&["a.localhost"]);
        sites.write("backend.pem", &(identity.certificate + &identity.key));
        sites.write("backend-ca.pem", &ca.pem());
        let https = format!("127.0.0.1:{}", ports::free());
        // It ends with its standard input, also if the test fails.
        let script =
            format!("openssl s_server -quiet -www -cert backend.pem -accept {https} & read -r _; kill $!");
        let mut server = Command::new("sh")
            .args(["-c", &script])
            .current_dir(sites.path(""))
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        for (options, status) in [
            ("", 503),
            ("--backend-ca backend-ca.pem", 200),
            ("--backend-ca backend-ca.pem --backend-sni b.test", 503),
            ("--backend-insecure", 200),
        ] {
            sites.ok(&format!("site set a.localhost --to https://{https} {options}"));
            sites.expect(URL, status, if status == 200 { "s_server" } else { "" });
        }
        server.wait().unwrap();
    }
}

#[test]
fn all_sites_see_the_client_behind_a_trusted_proxy_and_no_other_peer_can_name_one() {
    for sites in Sites::each() {
        let _gateway = start(&sites, "--allow 127.0.0.1,10.0.0.1");
        sites.ok("site trusted-proxies 127.0.0.1");
        sites.ok(&format!(
            "site add later.a.localhost --to 127.0.0.1:{} --allow 127.0.0.1,10.0.0.1 --rate-limit 99/s",
            application("later")
        ));
        for host in ["a.localhost", "later.a.localhost"] {
            for (peer, forwarded, status) in [
                (1, "10.9.9.9", 403),
                (1, "10.0.0.1", 200),
                (1, "10.0.0.1, 10.9.9.9", 403),
                (2, "10.0.0.1", 403),
            ] {
                sites.expect(
                    &format!("--interface 127.0.0.{peer} -H 'X-Forwarded-For: {forwarded}' https://{host}"),
                    status,
                    "",
                );
            }
        }
        assert!(!sites.ok("site list").contains("warning"));

        let auth =
            echo::spawn(|check| echo::response(401, "", &format!("{:?}", check.header("x-forwarded-for"))));
        sites.ok(&format!("site set a.localhost --forward-auth 127.0.0.1:{auth}"));
        for (peer, client) in [(1, "10.9.9.9"), (2, "127.0.0.2")] {
            let request =
                format!("--interface 127.0.0.{peer} -H 'X-Forwarded-For: 10.0.0.1, 10.9.9.9' {URL}");
            sites.expect(&request, 401, &format!("Some({client:?})"));
        }
    }
}

#[test]
fn the_option_of_run_warns_of_an_allow_list_that_sees_the_proxy() {
    let Some(sites) = Sites::new(Engine::Native) else { return };
    sites.ok("site trusted-proxies 127.0.0.1; site add a.localhost --to 1 --allow 10.0.0.1; cp gateway/*/ca.crt cas.pem");
    let _gateway = sites.run("--trusted-proxies 127.0.0.1 --access-log text");
    sites.expect(&format!("-H 'X-Forwarded-For: 10.9.9.9' {URL}"), 403, "");
    wait_for("the client in the access log", || sites.read("run.out").contains("10.9.9.9"));

    let is_logged =
        || sites.read("run.log").contains("the allow lists of Gateway/default/a-localhost see the proxy's");
    assert!(!is_logged());
    sites.ok("site trusted-proxies --none");
    wait_for("the warning", is_logged);
}

#[test]
fn a_wildcard_from_files_is_shared_renewed_for_all_and_left() {
    for sites in Sites::each() {
        let issue = || {
            let ca = TestCa::default();
            let identity = ca.issue(&["*.example.test"]);
            sites.write("w.pem", &(identity.certificate + &identity.key));
            sites.write("cas.pem", &ca.pem());
        };
        issue();
        let to = format!("--to 127.0.0.1:{}", application("app"));
        sites.ok(&format!(
            "site add old.example.test {to}; site add a.example.test {to} --wildcard --cert w.pem --key w.pem"
        ));
        let _gateway = sites.run("");
        sites.ok(&format!(
            "site add b.example.test {to}; site set old.example.test --wildcard; site remove a.example.test"
        ));
        for _ in 0..2 {
            sites.expect("https://b.example.test", 200, "app: ");
            sites.expect("https://old.example.test", 200, "app: ");
            issue();
            sites.ok("site set b.example.test --cert w.pem --key w.pem");
        }

        sites.ok("site set b.example.test --local-ca");
        sites.expect("--cacert gateway/b.example.test/ca.crt https://b.example.test", 200, "app: ");
        sites.expect("https://old.example.test", 200, "app: ");
        sites.ok("site remove old.example.test; site remove b.example.test");
        assert_eq!(sites.ok("ls gateway"), "class.yaml\n");
    }
}

#[test]
fn a_path_that_an_authorizer_may_take_for_its_own_reaches_no_application() {
    let auth = application("auth");
    for sites in Sites::each() {
        let _gateway =
            start(&sites, &format!("--forward-auth 127.0.0.1:{auth} --path /oauth2=127.0.0.1:{auth}"));
        for (path, status, body) in [
            ("/oauth2/start", 200, "auth: "),
            ("/projects/a%2Fb", 200, "app: "),
            ("/oauth2%2Fstart", 400, ""),
            ("/oauth2%2f..%2fadmin", 400, ""),
            ("/a//b", 200, "app: "),
            ("//x/oauth2/a", 400, ""),
        ] {
            sites.expect(&format!("https://a.localhost{path}"), status, body);
        }
    }
}

#[test]
fn the_path_of_a_check_is_kept_as_written_up_to_its_asterisk() {
    let auth = echo::spawn(|check| echo::response(401, "", &format!("<{} {}>", check.method, check.target)));
    for sites in Sites::each() {
        let _gateway = start(&sites, "");
        for (written, checked) in [
            ("/api/authz/ext-authz/*", "/api/authz/ext-authz//@public.test/x"),
            ("/check*", "/check/@public.test/x"),
            ("/*", "/@public.test/x"),
        ] {
            let output =
                sites.ok(&format!("site set a.localhost --forward-auth '127.0.0.1:{auth}{written}'"));
            assert!(output.contains(&format!("127.0.0.1:{auth}{written}\n")), "{output}");
            sites.expect(&format!("-X DELETE {URL}/@public.test/x"), 401, &format!("<DELETE {checked}>"));
        }
    }
}

#[test]
fn a_new_check_is_that_of_traefik_and_an_existing_one_keeps_its_meaning() {
    let auth = echo::spawn(|check| echo::response(202, &format!("x-method: {}\r\n", check.method), ""));
    let option = |path: &str| format!("--forward-auth 127.0.0.1:{auth}{path} --auth-header X-Method");
    let post = format!("-d form {URL}/");
    for sites in Sites::each() {
        let _gateway = start(&sites, &option("/verify"));
        sites.expect(&post, 200, "x-method: get");

        // As 0.4.0 wrote it.
        sites.ok("cp -r gateway new; sed -i '/^  annotations:$/{N;/forward-auth/d}' gateway/*/gateway.yaml");
        sites.ok(&format!("site set a.localhost {}", option("/verify")));
        assert!(!sites.read("gateway/a.localhost/gateway.yaml").contains("portcullis.dev/forward-auth"));
        sites.expect(&post, 403, "");
        let (_, difference) = sites.shell("portcullis diff gateway new");
        assert!(difference.contains("checks with GET, and allows on any 2xx"), "{difference}");

        sites.ok(&format!("site set a.localhost {}", option("/other")));
        sites.expect(&post, 200, "x-method: get");
    }
}
