//! What `check` says about Ingresses.

use portcullis_e2e::manifests::{gateway, http_gateway, ingress, ingress_class, policy, route};
use portcullis_e2e::program;
use serde_json::Value;

use super::{ALL_NAMESPACES, BASIC_AUTH, backends};

/// The exit code, the codes of the warnings and errors, and the last line.
fn check(yaml: &str) -> (Option<i32>, Vec<String>, String) {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    let gateway = gateway(&format!("{{name: http, protocol: HTTP, port: 80, {ALL_NAMESPACES}}}"));
    std::fs::write(&file, gateway + &backends() + yaml).unwrap();
    let output = program::output(["check".as_ref(), file.path().as_os_str()]);
    let text = String::from_utf8(output.stdout).unwrap();
    let codes = text
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| word.len() == 6 && word.starts_with("PC0"));
    (output.status.code(), codes.map(str::to_owned).collect(), text.lines().last().unwrap().to_owned())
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
fn an_ingress_of_another_controller_is_one_warning_even_if_it_is_invalid_or_repeated() {
    let (exit, codes, _) = check(&ingress("a", &[], &["Wrong ${DOMAIN}/ app"]).repeat(2));
    assert_eq!((exit, &*codes.join(" ")), (Some(0), "PC0262"));
}

#[test]
fn check_reports_a_mistake_that_loses_a_protection() {
    let (class, guarded) = (ingress_class(&[]), ingress("a", &BASIC_AUTH, &["Prefix a.test/admin app"]));
    let regex = ingress("b", &[("use-regex", "true")], &["ImplementationSpecific a.test/(.*)(/|$) app"]);
    for (mistake, yaml, expected) in [
        ("the class's annotation", class.replace("config-map", "configmap"), "PC0902 PC0903"),
        ("no ConfigMap", class.replace("portcullis.dev/config-map", "other"), "PC0903"),
        ("a misspelt key", ingress_class(&[("global-auth-uri", "http://a.test")]), "PC0902"),
        ("an annotation as a key", ingress_class(&[("allowlist-source-range", "10.0.0.0/8")]), "PC0902"),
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
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    std::fs::write(&file, &yaml).unwrap();
    let output = program::output(["check".as_ref(), "--output=json".as_ref(), file.path().as_os_str()]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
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
            "PC0903 ConfigMap unheard-of"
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
            "PC0701 PC0905 PC0905",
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
fn check_tells_the_namespace_of_a_host_which_paths_another_one_takes() {
    let protected = [("use-regex", "true"), ("whitelist-source-range", "192.0.2.0/24")];
    let objects = [
        ingress_class(&[]),
        ingress("a", &[], &["Prefix a.test/a app", "Prefix a.test/a/longer/path app"]),
        ingress("tenant/b", &protected, &["Prefix a.test/(.*) other"]),
    ];
    for (sibling, expected) in [("Prefix", "PC0701 PC0905 PC0905"), ("Exact", "PC0905 PC0905")] {
        let sibling = ingress("tenant/c", &[], &[&format!("{sibling} a.test/c other")]);
        let (_, mut codes, _) = check(&(objects.concat() + &sibling));
        codes.sort();
        assert_eq!(codes.join(" "), expected);
    }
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
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    std::fs::write(&file, http_gateway(80) + &ingress_class(&[])).unwrap();
    let output = program::output(["check", "--strict", "--for=cluster", file.path().to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stdout));
}
