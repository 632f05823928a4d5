//! What `site` reads and writes, without a gateway.

use std::collections::BTreeSet;

use portcullis_e2e::Engine;
use portcullis_e2e::sites::Sites;

/// Each option, and the command that undoes it.
pub(super) const OPTIONS: [(&str, &str); 14] = [
    ("--allow 10.0.0.0/8", "unset --allow"),
    ("--rate-limit 9/s", "unset --rate-limit"),
    ("--password /admin --user ann --hash sha1", "unset --password /admin"),
    ("--oidc https://id.localhost --oidc-client-id a", "unset --oidc"),
    ("--forward-auth http://auth:9091/verify --auth-header Remote-User", "unset --forward-auth"),
    ("--security-headers", "unset --security-headers"),
    ("--path /admin/api=https://api.internal --strip-prefix", "unset --path /admin/api"),
    ("--password --user bob --hash sha1", "unset --password"),
    ("--header X-Robots-Tag:none", "unset --header x-robots-tag"),
    ("--to h2c://my_app:1,h2c://10.0.0.5:2", "set --to 3000"),
    ("--health-check /ready", "unset --health-check"),
    ("--www --compress", "unset --www --compress"),
    ("--upload-limit 1MB", "unset --upload-limit"),
    ("--maintenance", "unset --maintenance"),
];

fn initialized(options: &str) -> Option<Sites> {
    let sites = Sites::new(Engine::Native)?;
    sites.ok(&format!("portcullis init --host a.example.com --to 3000 {options}"));
    Some(sites)
}

#[test]
fn site_creates_no_folder_inside_a_folder_of_sites() {
    let Some(sites) = initialized("") else { return };
    sites.ok("site add b.example.com --to 3001");
    let before = sites.manifests();
    let outer = sites.path("gateway").canonicalize().unwrap();
    let expected = format!(
        "error: the folder gateway does not exist, and would be inside the folder of sites {0}\n  \
         hint: to work on those sites, add --dir {0}\n",
        outer.display()
    );

    for directory in ["gateway", "gateway/b.example.com"] {
        for command in ["add c.example.com --to 3002", "trusted-proxies ::1", "list"] {
            assert_eq!(sites.shell(&format!("cd {directory}; site {command}")), (1, expected.clone()));
        }
    }
    assert_eq!(sites.manifests(), before);

    sites.ok("cd gateway; site add c.example.com --to 3002 --dir .");
    sites.ok("cd gateway; site add d.example.com --to 3003 --dir ../another");
}

#[test]
fn an_unverified_application_is_acknowledged_for_as_long_as_it_is_unverified() {
    let Some(sites) = initialized("") else { return };
    let summary = || {
        sites.ok(
            "portcullis check --strict gateway | tail -n 1; portcullis check --strict gateway > /dev/null",
        )
    };
    sites.ok("site set a.example.com --to https://nas.internal");
    let lines = || BTreeSet::from_iter(sites.read("gateway/app.yaml").lines().map(str::to_owned));
    let verified = lines();

    let output = sites.ok("site set a.example.com --to https://nas.internal --backend-insecure");
    assert!(output.contains("warning[PC0519]"), "{output}");
    assert!(summary().ends_with(": nothing to report; 1 acknowledged warning\n"));

    sites.ok("site set a.example.com --to https://nas.internal");
    assert_eq!(lines(), verified);

    sites.ok("site add b.example.com --to https://other.internal --backend-insecure");
    assert!(summary().ends_with(": nothing to report; 1 acknowledged warning\n"));
}

#[test]
fn options_combine_in_any_order_can_be_repeated_and_leave_nothing_behind() {
    let Some(sites) = initialized("") else { return };
    let unquoted = || format!("{:#?}", sites.manifests()).replace("\\\"", "");
    let original = unquoted();
    let mut listings = Vec::new();
    let mut random = fastrand::Rng::with_seed(76);
    let mut options = OPTIONS;
    for _ in 0..3 {
        for (option, _) in options {
            sites.ok(&format!("echo secret | site set a.example.com {option}"));
        }
        for (option, _) in options {
            let output = sites.ok(&format!("echo secret | site set a.example.com {option}"));
            assert!(output.starts_with("Nothing to change.\n"), "{option}: {output}");
        }
        sites.ok("portcullis check --strict gateway");
        listings.push(sites.ok("site list | sort"));

        random.shuffle(&mut options);
        for (verb, option) in options.iter().filter_map(|(_, undo)| undo.split_once(' ')) {
            sites.ok(&format!("site {verb} a.example.com {option}"));
        }
        assert_eq!(unquoted(), original);
    }
    listings.dedup();
    assert!(
        matches!(&*listings, [one] if !one.contains("warning") && !one.contains("see also")),
        "{listings:#?}"
    );
}

#[test]
fn a_change_prints_its_settings_and_files() {
    let Some(sites) = initialized("") else { return };
    let expected = "a.example.com\n  - to            localhost:3000\n  + to            my_app:80\nChanged gateway/app.yaml\n";
    assert_eq!(sites.ok("site set a.example.com --to my_app:80"), expected);
    assert!(sites.ok("portcullis explain https://a.example.com gateway").contains("Service default/app:80"));
}

#[test]
fn new_files_are_owned_like_their_kind() {
    let Some(sites) = initialized("--acme") else { return };
    if sites.shell("chown -R 65534:65534 gateway").0 != 0 {
        return portcullis_workspace::skip::report("needs root");
    }
    let stat = |files: &str| sites.ok(&format!("cd gateway; stat -c '%u:%g %a' {files} | xargs"));
    sites.ok("chmod 755 gateway; chmod 644 gateway/*; umask 077; echo pw | site set a.example.com --password --user ann");
    assert_eq!(stat("web-users.secret.yaml"), "65534:65534 600\n");

    sites.ok("chown 0 gateway/*.secret.yaml; chmod 640 gateway/*.secret.yaml");
    for (host, command) in [("b.test", "site add"), ("c.test", "portcullis init --host")] {
        assert!(!sites.ok(&format!("umask 077; {command} {host} --to 1")).contains("warning"));
        let found = stat(&format!("{host} {host}/app.yaml {host}/certificate.yaml {host}/ca.key"));
        assert_eq!(found, "65534:65534 755 65534:65534 644 0:65534 640 0:65534 600\n");
    }

    let output =
        sites.ok("chmod 600 gateway/*.secret.yaml; echo pw | site set a.example.com --password --user bob");
    assert!(
        output.contains("warning: the user nobody cannot read gateway/web-users.secret.yaml"),
        "{output}"
    );
}

#[test]
fn the_objects_of_a_list_are_read_and_not_edited() {
    let Some(sites) = initialized("") else { return };
    sites.write(
        "gateway/list.yaml",
        "{apiVersion: v1, kind: List, items: [{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: mine}, spec: \
         {parentRefs: [{name: web, sectionName: https}], rules: [{matches: [{path: {value: /mine}}], backendRefs: [{name: app, port: 80}]}]}}]}",
    );
    assert!(sites.ok("site list").contains("  path          /mine=localhost:3000\n"));
    let (code, output) = sites.shell("site set a.example.com --upload-limit 1MB");
    assert_eq!(
        (code, output.contains("HTTPRoute mine in gateway/list.yaml cannot be edited in place")),
        (1, true),
        "{output}"
    );
}

#[test]
fn a_tcp_listener_beside_an_allow_list_is_reported_until_that_is_set_again() {
    let Some(sites) = initialized("") else { return };
    sites.ok("site set a.example.com --allow 10.0.0.0/8");
    let listener = "  listeners:\n    - {name: postgres, protocol: TCP, port: 5432}\n";
    sites.write(
        "gateway/gateway.yaml",
        &sites.read("gateway/gateway.yaml").replace("  listeners:\n", listener),
    );
    sites.write(
        "gateway/tcp.yaml",
        "{apiVersion: gateway.networking.k8s.io/v1, kind: TCPRoute, metadata: {name: postgres}, \
         spec: {parentRefs: [{name: web, sectionName: postgres}], rules: [{backendRefs: [{name: app, port: 80}]}]}}",
    );
    let warnings = || {
        sites
            .ok("portcullis check gateway; site list")
            .matches("postgres on port 5432 lacks the allow list of https")
            .count()
    };
    assert_eq!(warnings(), 2);
    sites.ok("site set a.example.com --allow 10.0.0.0/8");
    assert_eq!(warnings(), 0);
}

#[test]
fn a_command_that_would_open_a_guarded_path_writes_nothing() {
    let Some(sites) = initialized("") else { return };
    sites.ok("site trusted-proxies 127.0.0.1; echo pw | site set a.example.com --password /admin --user ann --allow 127.0.0.0/8");
    let before = sites.manifests();
    for (command, expected) in [
        ("trusted-proxies --none", "would allow everyone behind a proxy in 127.0.0.1/32"),
        ("trusted-proxies 0.0.0.0/0", "every client could choose its address"),
        (
            "set a.example.com --path /v1=3000 --strip-prefix",
            "https://a.example.com/v1/admin bypasses the password",
        ),
    ] {
        let (_, output) = sites.shell(&format!("site {command}"));
        assert!(output.contains(expected), "{output}");
        assert_eq!(sites.manifests(), before);
    }
    sites.ok(
        "echo pw | site set a.example.com --path /v1=3000 --strip-prefix --password /admin --password /v1/admin --user ann",
    );
}

#[test]
fn no_order_of_commands_lets_a_stripped_prefix_bypass_a_password() {
    let stripped = "--path /v1=127.0.0.1:3000 --strip-prefix";
    for (options, command, open_path) in [
        (stripped, "set a.example.com --password /admin --user ann", "/v1/admin"),
        (stripped, "set a.example.com --password /v1/admin --user ann", "/admin"),
        (stripped, "set a.example.com --password /v1 --user ann", "/"),
        (
            "--path /v1=3000 --strip-prefix --password --user bob",
            "set a.example.com --password /admin --user ann",
            "/v1/admin",
        ),
        (
            "--path /v1=3000 --strip-prefix --password --user bob",
            "set a.example.com --password /v1 --user ann",
            "/",
        ),
        // Each hash has its own salt, so the passwords of two commands may differ.
        (
            "--path /v1=3000 --strip-prefix --password --user ann",
            "set a.example.com --password /admin --user ann",
            "/v1/admin",
        ),
        (
            "--path /v1=4000 --strip-prefix --password /admin --user ann",
            "set a.example.com --to 4000",
            "/v1/admin",
        ),
        (
            "--path /v1=4000 --strip-prefix --password /admin --user ann",
            "set a.example.com --path /v1=3000",
            "/v1/admin",
        ),
        (
            "--path /v1=3000 --strip-prefix --password /admin --password /v1/admin --user ann",
            "unset a.example.com --password /admin",
            "/admin",
        ),
        // The rest of the site has another application, so only a part of the protected paths is open.
        (
            "--to 4000 --path /x=3000; site set a.example.com --path /v1=3000 --strip-prefix",
            "set a.example.com --password /v1 --user ann",
            "/x",
        ),
        (
            "--to 4000 --path /v1=3000 --strip-prefix --password /v1 --user ann --allow 10.0.0.0/8",
            "set a.example.com --path /x=3000",
            "/x",
        ),
    ] {
        let Some(sites) = initialized("") else { return };
        sites.ok(&format!("echo pw | site set a.example.com {options}"));
        let before = sites.manifests();
        let (_, output) = sites.shell(&format!("echo pw | site {command}"));
        assert!(
            output.contains(&format!("https://a.example.com{open_path} bypasses")),
            "{command}: {output}"
        );
        assert_eq!(sites.manifests(), before);
    }
}

#[test]
fn a_site_that_bypasses_the_password_of_another_is_reported_in_either_order() {
    let password = "echo pw | site set a.example.com --password /admin --user ann";
    for (options, path) in
        [("--to 4000 --path /v1=3000 --strip-prefix", "/v1/admin"), ("--to 3000", "/admin")]
    {
        let add = &*format!("site add b.example.com {options}");
        let warning = format!("{path} bypasses the password of https://a.example.com");
        for (first, second) in [(add, password), (password, add)] {
            let Some(sites) = initialized("") else { return };
            let warnings = |command: &str| sites.ok(command).matches(&warning).count();
            let counts = [first, second, "site list", "portcullis check gateway"].map(warnings);
            assert_eq!(counts, [0, 1, 1, 1], "{first}; {second}");

            sites.ok(&format!("echo other | site set b.example.com --password {path} --user bob"));
            assert_eq!(warnings("site list; portcullis check gateway"), 0);
        }
    }
}

#[test]
fn a_password_is_revoked_on_both_of_two_paths_or_on_neither() {
    let Some(sites) = initialized("") else { return };
    let both = "a.example.com --password /admin --password /v1/admin";
    sites.ok(&format!("echo pw | site set {both} --user ann --path /v1=3000 --strip-prefix"));
    sites.ok(&format!("echo pw | site set {both} --user bob"));
    // With two different passwords, each path admits someone whom the other does not.
    for (verb, path) in [("set", "/admin"), ("unset", "/v1/admin")] {
        let before = sites.manifests();
        let (_, output) =
            sites.shell(&format!("echo new | site {verb} a.example.com --password /admin --user bob"));
        assert!(output.contains(&format!("https://a.example.com{path} bypasses")), "{output}");
        assert_eq!(sites.manifests(), before);
        sites.ok(&format!("echo new | site {verb} {both} --user bob"));
    }
}

#[test]
fn the_first_hash_that_envoy_cannot_verify_is_noted() {
    let Some(sites) = initialized("") else { return };
    let is_noted = |options| {
        sites
            .ok(&format!("echo pw | site set a.example.com --password {options}"))
            .contains("Envoy cannot verify")
    };
    let commands = ["--user ann --hash sha1", "--user bob --hash sha1", "--user cy", "--user di"];
    assert_eq!(commands.map(is_noted), [false, false, true, false]);
}

#[test]
fn a_prefix_is_stripped_after_its_password_was_set() {
    let Some(sites) = initialized("") else { return };
    sites.ok("echo pw | site set a.example.com --path /api=4000 --password /api/admin --user ann");
    let output = sites.ok("site set a.example.com --strip-prefix /api");
    assert!(output.contains("+ strip-prefix  /api\n"), "{output}");
}

#[test]
fn taking_its_pages_from_an_authentication_service_is_noted() {
    for (options, is_noted) in [("--path /oauth2", true), ("--path /oauth2 --forward-auth", false)] {
        let Some(sites) = initialized("") else { return };
        sites.ok("site set a.example.com --forward-auth http://localhost:4180/ --path /oauth2=4180");
        let output = sites.ok(&format!("site unset a.example.com {options}"));
        assert_eq!(output.contains("/oauth2 no longer goes to"), is_noted, "{output}");
    }
}

#[test]
fn diff_knows_an_application_by_any_name_of_this_machine() {
    for (address, expected) in [("127.0.0.1:3000", 4), ("127.0.0.1:4000", 0)] {
        let Some(sites) = initialized("") else { return };
        sites.ok("echo pw | site set a.example.com --to localhost:3000 --password --user ann");
        sites.ok(&format!("cp -r gateway old; site add b.example.com --to {address}"));
        let (code, output) = sites.shell("portcullis diff old gateway --fail-on exposed-backend");
        assert_eq!(code, expected, "{output}");
    }
}

#[test]
fn the_listing_says_that_an_authorizer_fails_open() {
    let Some(sites) = initialized("") else { return };
    let is_listed = || sites.ok("site list").contains("with failOpen");
    sites.ok("site set a.example.com --forward-auth http://localhost:4180/");
    assert!(!is_listed());
    sites.ok(r"sed -i 's/^  extAuth:$/&\n    failOpen: true/' gateway/*.yaml");
    assert!(is_listed());
}

#[test]
fn the_listing_warns_of_rules_that_replace_the_allow_list() {
    let Some(sites) = initialized("") else { return };
    sites.ok("site set a.example.com --allow 10.0.0.0/8");
    let denial = "{action: Deny, principal: {clientCIDRs: [0.0.0.0/0]}, operation: {path: {value: /admin}}}";
    let settings =
        format!("mergeType: StrategicMerge, authorization: {{defaultAction: Allow, rules: [{denial}]}}");
    sites.write(
        "gateway/own.yaml",
        &portcullis_e2e::manifests::policy("SecurityPolicy", "HTTPRoute", "app", &settings),
    );
    let listing = sites.ok("site list");
    assert!(listing.contains("the allow list does not cover https://a.example.com/"), "{listing}");
}
