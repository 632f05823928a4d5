//! What `check`, `status` and `explain` say about Ingresses.

use portcullis_e2e::manifests::{gateway, http_gateway, ingress, ingress_class, policy, route};
use portcullis_e2e::program;
use portcullis_testkit::CertAndKey;
use serde_json::Value;

use super::{ALL_NAMESPACES, BASIC_AUTH, SNIPPETS, backends};

/// The exit code and standard output of a command that reads these manifests.
pub(super) fn run(arguments: &[&str], yaml: &str) -> (Option<i32>, String) {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    std::fs::write(&file, yaml).unwrap();
    let output = program::output([arguments, &["--from", file.path().to_str().unwrap()]].concat());
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

/// The exit code, the codes of the warnings and errors, and the last line.
fn check(yaml: &str) -> (Option<i32>, Vec<String>, String) {
    let gateway = gateway(&format!("{{name: http, protocol: HTTP, port: 80, {ALL_NAMESPACES}}}"));
    check_with(&[], &(gateway + &backends() + yaml))
}

pub(super) fn check_with(options: &[&str], yaml: &str) -> (Option<i32>, Vec<String>, String) {
    let (exit, text) = run(&[&["check"], options].concat(), yaml);
    let codes = text
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| word.len() == 6 && word.starts_with("PC0"));
    (exit, codes.map(str::to_owned).collect(), text.lines().last().unwrap().to_owned())
}

#[test]
fn check_counts_what_a_migration_loses() {
    let yaml = [
        ingress_class(&[]),
        ingress("whole", &[("proxy-buffer-size", "8k")], &["Prefix a.test/ app"]),
        ingress(
            "as-before",
            &[("proxy-read-timeout", "60s"), ("websocket-services", "app")],
            &["Prefix e.test/ app"],
        ),
        ingress("ignored", &[("limit-rate", "60")], &["Prefix b.test/ app"]),
        ingress("closed", &[("ssl-passthrough", "true")], &["Prefix c.test/ app"]),
        ingress("converted", &BASIC_AUTH, &["Prefix a.test/admin app"]),
        ingress("other", &[], &["Prefix d.test/ app"]).replace("Name: nginx", "Name: traefik"),
        route("admin", "").replace("rules:", "hostnames: [a.test], rules:"),
    ];
    let (exit, codes, summary) = check(&yaml.concat());
    assert_eq!((exit, &*codes.join(" ")), (Some(1), "PC0909 PC0909 PC0903 PC0902 PC0702 PC0262"));
    assert_eq!(summary, "Ingresses: 2 served whole, 2 with warnings, 1 with errors, 1 not served");
}

#[test]
fn check_warns_of_bodies_that_envoy_cannot_buffer() {
    for (settings, expected) in [
        (&[("proxy-body-size", "8m")][..], ""),
        (&[("proxy-body-size", "50m")], "PC0903"),
        (&[("proxy-body-size", "50m"), ("proxy-request-buffering", "off")], ""),
    ] {
        let yaml = http_gateway(80) + &ingress_class(&[]) + &ingress("a", settings, &["Prefix a.test/ app"]);
        let (_, codes, _) = check_with(&["--for=cluster", "--envoy"], &yaml);
        assert_eq!(codes.join(" "), expected, "{settings:?}");
    }
}

#[test]
fn an_ingress_of_another_controller_is_one_warning_even_if_it_is_invalid_or_repeated() {
    let (exit, codes, _) = check(&ingress("a", &[], &["Wrong ${DOMAIN}/ app"]).repeat(2));
    assert_eq!((exit, &*codes.join(" ")), (Some(0), "PC0262"));
}

#[test]
fn check_reports_a_mistake_that_loses_a_protection() {
    let (class, guarded) = (ingress_class(&[]), ingress("a", &BASIC_AUTH, &["Prefix a.test/admin app"]));
    let regex = ingress("b", &[("use-regex", "true")], &["ImplementationSpecific a.test/(.*)(/|$) app"]);
    let listed = ingress("a", &[("allowlist-source-range", "10.0.0.0/8")], &["Prefix a.test/ app"]);
    for (mistake, yaml, expected) in [
        ("the class's annotation", class.replace("config-map", "configmap"), "PC0902 PC0903"),
        ("no ConfigMap", class.replace("portcullis.dev/config-map", "other"), "PC0903"),
        ("a misspelt key", ingress_class(&[("global-auth-uri", "http://a.test")]), "PC0902"),
        ("an annotation as a key", ingress_class(&[("allowlist-source-range", "10.0.0.0/8")]), "PC0902"),
        ("a dot for the slash", class.clone() + &listed.replace(".io/allowlist", ".io.allowlist"), "PC0902"),
        ("no slash", class.clone() + &listed.replace(".io/allowlist", ".ioallowlist"), "PC0902"),
        ("no .io/", class.clone() + &listed.replace(".io/allowlist", ".allowlist"), "PC0902"),
        ("a longer regex", format!("{class}{guarded}{regex}"), "PC0702"),
        ("a dash before http", class.clone() + &guarded.replace(", http:", "}, {http:"), "PC0903"),
    ] {
        let (_, mut codes, _) = check(&yaml);
        codes.sort();
        assert_eq!(codes.join(" "), expected, "{mistake}");
    }
}

#[test]
fn a_problem_of_the_config_map_is_located_at_its_key() {
    let keys =
        [("block-referers", "~("), ("global-auth-uri", "x"), ("keep-alive", "soon"), ("unheard-of", "x")];
    let class = ingress_class(&keys)
        .replace("default/nginx}", "default/nginx, portcullis.dev/configure-gateway: 'true'}");
    let yaml = http_gateway(80) + &class;
    let report: Value = serde_json::from_str(&run(&["check", "--output=json"], &yaml).1).unwrap();
    let problems = report["diagnostics"].as_array().unwrap().iter().filter(|one| one["severity"] != "info");
    let locate = |one: &Value| {
        let [line, column] = ["line", "column"].map(|name| one[name].as_u64().unwrap() as usize - 1);
        let before_value = yaml.lines().nth(line).unwrap()[..column].trim_end_matches([':', ' ']);
        let key = before_value.rsplit([' ', '{', ',']).next().unwrap();
        format!("{} {} {}", one["code"], one["object"]["kind"], key).replace('"', "")
    };
    let mut found: Vec<String> = problems.map(locate).collect();
    found.sort();
    assert_eq!(
        found,
        [
            "PC0902 ConfigMap block-referers",
            "PC0902 ConfigMap global-auth-uri",
            "PC0903 ConfigMap keep-alive",
            "PC0909 ConfigMap unheard-of"
        ]
    );
}

#[test]
fn check_reports_a_path_that_an_older_ingress_has() {
    let (none, regex) = (&[][..], &[("use-regex", "true")][..]);
    for (case, older, (name, annotations, newer), expected) in [
        ("the same path", "Prefix a.test/x app", ("b", none, "Prefix a.test/x app"), "PC0701"),
        ("a lost protection", "Prefix a.test/x app", ("b", &BASIC_AUTH, "Prefix a.test/x app"), "PC0702"),
        (
            "a catch-all",
            "Prefix a.test/ app",
            ("tenant/b", regex, "Prefix a.test/(.*) other"),
            "PC0905 PC0905",
        ),
        ("an exact path leaves the rest", "Exact a.test/ app", ("b", none, "Prefix a.test/ app"), ""),
        ("another host", "Prefix a.test/x app", ("b", none, "Prefix b.test/x app"), ""),
    ] {
        let (_, mut codes, _) = check(
            &(ingress_class(&[]) + &ingress("a", &[], &[older]) + &ingress(name, annotations, &[newer])),
        );
        codes.sort();
        assert_eq!(codes.join(" "), expected, "{case}");
    }
}

#[test]
fn check_tells_both_namespaces_that_a_setting_for_a_whole_host_covers_only_one() {
    let objects = [
        ingress_class(&[("allow-snippet-annotations", "true")]),
        ingress("shop/a", &[("server-snippet", "allow 10.0.0.0/8; deny all;")], &["Prefix a.test/a app"]),
        ingress("tenant/b", &[], &["Prefix a.test/b other"]),
        portcullis_e2e::manifests::service("app", 1).replace("metadata: {", "metadata: {namespace: shop, "),
    ];
    let shared = objects.concat().replace(
        "portcullis.dev/config-map",
        "portcullis.dev/shared-hosts: 'true', portcullis.dev/config-map",
    );
    assert_eq!(check(&objects.concat()).1, ["PC0905", "PC0905"]);
    assert_eq!(check(&shared).1, [""; 0]);
}

#[test]
fn check_warns_if_a_policy_of_the_gateway_may_deny_an_acme_challenge() {
    let solver = ingress("solver", &[], &["Exact a.test/.well-known/acme-challenge/t app"]);
    for (settings, expected) in
        [("authorization: {defaultAction: Deny}", "PC0908"), ("cors: {allowOrigins: ['https://a.test']}", "")]
    {
        let (_, codes, _) =
            check(&(ingress_class(&[]) + &solver + &policy("SecurityPolicy", "Gateway", "web", settings)));
        assert_eq!(codes.join(" "), expected, "{settings}");
    }
}

#[test]
fn an_empty_config_map_has_no_keys_to_warn_about_in_a_cluster() {
    let (exit, text) =
        run(&["check", "--strict", "--for=cluster"], &(http_gateway(80) + &ingress_class(&[])));
    assert_eq!(exit, Some(0), "{text}");
}

#[test]
fn an_ingress_is_not_counted_as_whole_without_its_class_or_config_map() {
    let plain = ingress("a", &[], &["Prefix a.test/ app"]);
    let renamed = ingress_class(&[("hsts", "false")]).replace("default/nginx}", "default/other-name}");
    for (yaml, expected_codes, expected) in [
        (
            http_gateway(80) + &renamed + &plain,
            "PC0725",
            "0 served whole, 1 with warnings, 0 with errors, 0 not served",
        ),
        (plain, "", "1 not checked, because the input has no IngressClass"),
    ] {
        let (exit, codes, summary) = check_with(&["--for=cluster"], &yaml);
        assert_eq!(
            (exit, &*codes.join(" "), summary),
            (Some(0), expected_codes, format!("Ingresses: {expected}"))
        );
    }
}

#[test]
fn check_names_the_directive_that_envoy_lacks() {
    let class = ingress_class(&[("allow-snippet-annotations", "true")]);
    let snippet = [("server-snippet", "deny 192.0.2.1; rewrite ^/a /b last;")];
    let yaml = http_gateway(80) + &backends() + &class + &ingress("a", &snippet, &["Prefix a.test/ app"]);
    let (_, text) = run(&["check", "--envoy"], &yaml);
    assert!(text.contains("server-snippet]: only the native engine supports its `rewrite`\n"), "{text}");
}

#[test]
fn explain_lists_the_addresses_that_may_pass() {
    let (allow, deny) =
        (("allowlist-source-range", "10.0.0.0/8, ::1"), ("denylist-source-range", "10.0.0.1"));
    let snippet = ("configuration-snippet", "limit_except POST { deny all; }");
    for (annotations, expected) in [
        (&[allow][..], "allows 10.0.0.0/8, ::1/128; denies all others"),
        (&[deny], "denies 10.0.0.1/32; allows all others"),
        (&[allow, deny], "denies 10.0.0.1/32; allows 10.0.0.0/8, ::1/128; denies all others"),
        (&[snippet], "allows POST; denies all others"),
    ] {
        let class = ingress_class(&[("allow-snippet-annotations", "true")]);
        let yaml =
            http_gateway(80) + &backends() + &class + &ingress("a", annotations, &["Prefix a.test/ app"]);
        let explained: Value =
            serde_json::from_str(&run(&["explain", "-ojson", "http://a.test/"], &yaml).1).unwrap();
        let filters = explained["filters"].as_array().unwrap();
        assert_eq!(
            filters.iter().find(|filter| filter["type"] == "Authorization").unwrap()["summary"],
            expected
        );
    }
}

const HTTP: &str = "{name: http, protocol: HTTP, port: 80}";
const HTTPS: &str =
    "{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: certificate}]}}";
const PASSTHROUGH: &str = "{name: tls, protocol: TLS, port: 443, hostname: a.test, tls: {mode: Passthrough}, \
                           allowedRoutes: {kinds: [{group: networking.k8s.io, kind: Ingress}]}}";

/// A Gateway with these listeners, and the Ingress `a`, which passes `a.test` through and has these paths.
fn passed_through(listeners: &[&str], paths: &[&str]) -> String {
    let certificate = CertAndKey::self_signed(&["other.test"]).secret("certificate");
    let through = ingress("a", &[("ssl-passthrough", "true")], paths);
    gateway(&listeners.join(", ")) + "---\n" + &certificate + &backends() + &ingress_class(&[]) + &through
}

#[test]
fn status_judges_a_host_that_is_passed_through_by_its_backends() {
    let paths = ["Prefix a.test/ app", "Prefix a.test/x absent"];
    for listeners in [[HTTP, HTTPS, PASSTHROUGH], [PASSTHROUGH, HTTPS, HTTP]] {
        for (paths, expected) in [(&paths[..1], "Healthy"), (&paths[..], "Failing")] {
            let (_, table) = run(&["status", "-otable"], &passed_through(&listeners, paths));
            let row = table.lines().find(|row| row.contains("Ingress")).unwrap();
            assert!(row.starts_with(expected) && !row.contains("421"), "{table}");
        }
    }
}

#[test]
fn explain_follows_a_host_that_is_passed_through() {
    let yaml = passed_through(&[HTTPS, PASSTHROUGH], &["Prefix a.test/ app"]);
    let explained: Value =
        serde_json::from_str(&run(&["explain", "-ojson", "https://a.test/"], &yaml).1).unwrap();
    let found = ["/outcome", "/listener/name", "/route/name", "/backends/0/object/name"];
    assert_eq!(found.map(|place| explained.pointer(place).unwrap()), ["forward", "tls", "a", "app"]);
}

#[test]
fn check_warns_of_a_protection_that_passthrough_bypasses() {
    let yaml = passed_through(&[HTTP, HTTPS, PASSTHROUGH], &["Prefix a.test/ app"]);
    for (annotations, expected) in [(&BASIC_AUTH[..], "PC0903"), (&[], "")] {
        let (_, codes, _) =
            check_with(&[], &(yaml.clone() + &ingress("b", annotations, &["Prefix a.test/admin app"])));
        assert_eq!(codes.join(" "), expected);
    }
}

#[test]
fn a_config_map_of_headers_that_is_not_in_the_files_closes_no_ingress_in_a_cluster() {
    let class = ingress_class(&[("proxy-set-headers", "default/headers")]);
    let yaml = http_gateway(80) + &class + &ingress("a", &[], &["Prefix a.test/ app"]);
    let (exit, text) = run(&["check", "--for=cluster"], &yaml);
    assert_eq!(exit, Some(0), "{text}");
}

#[test]
fn what_ingress_nginx_ignores_too_is_no_loss() {
    let class = ingress_class(&[SNIPPETS]).replace(
        "portcullis.dev/config-map",
        "portcullis.dev/ssl-passthrough: 'false', portcullis.dev/config-map",
    );
    let declaration = [
        ("auth-url", "https://sso.example.com/validate"),
        ("auth-snippet", "auth_request_set $failures $upstream_http_x_failures;"),
    ];
    for object in [
        ingress("a", &[], &["ImplementationSpecific a.test/api/.* app"]),
        ingress("a", &[("ssl-passthrough", "true")], &["Prefix a.test/ app"]),
        ingress("a", &declaration, &["Prefix a.test/ app"]),
        ingress("a", &[("server-snippet", "real_ip_header X-Visitor;")], &["Prefix a.test/ app"]),
    ] {
        let (exit, codes, summary) = check(&(class.clone() + &object));
        assert_eq!((exit, &*codes.join(" ")), (Some(0), "PC0909"), "{object}");
        assert_eq!(summary, "Ingresses: 1 served whole, 0 with warnings, 0 with errors, 0 not served");
    }
}

#[test]
fn an_expression_as_text_is_a_loss_if_another_namespace_had_made_it_an_expression() {
    let yaml = ingress_class(&[])
        + &ingress("a", &[], &["ImplementationSpecific a.test/api/.* app"])
        + &ingress("tenant/b", &[("use-regex", "true")], &["Prefix a.test/other other"]);
    let (_, codes, _) = check(&yaml);
    assert_eq!(codes.join(" "), "PC0903 PC0905");
}

#[test]
fn an_access_log_path_is_a_loss_only_if_it_names_a_file() {
    for (key, file, expected) in [
        ("access-log-path", "/dev/stdout", ""),
        ("access-log-path", "/var/log/nginx/access.log", ""),
        ("access-log-path", "/var/log/shared/access.log", "PC0903"),
        ("http-access-log-path", "/tmp/http.log", "PC0903"),
    ] {
        let (_, codes, _) =
            check(&(ingress_class(&[(key, file)]) + &ingress("a", &[], &["Prefix a.test/ app"])));
        assert_eq!(codes.join(" "), expected, "{key}: {file}");
    }
}
