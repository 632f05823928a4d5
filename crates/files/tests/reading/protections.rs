//! A protection is removed only when its file is closed and the files have settled. The pauses here are the input:
//! they are those of a slow writer.

use crate::folder::{COALESCE_WINDOW, DEBOUNCE, Folder, WatchedFolder, config_map_yaml};
use portcullis_files::limits::SETTLE_TIME;
use portcullis_store::{Kind, Object, ObjectKey};
use std::fs::File;
use std::io::Write as _;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(150);
const PROTECTION: &str = "  basicAuth: {users: {name: users}}\n";

/// A SecurityPolicy up to its protection.
fn policy_head(name: &str, route: &str) -> String {
    format!(
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: SecurityPolicy\nmetadata: {{name: {name}}}\nspec:\n  \
         targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: {route}}}]\n"
    )
}

fn policy(name: &str, route: &str) -> String {
    policy_head(name, route) + PROTECTION
}

fn route(name: &str, backend: &str) -> String {
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: {name}}}\n\
         spec: {{rules: [{{backendRefs: [{{name: {backend}, port: 80}}]}}]}}\n"
    )
}

fn protected_folder() -> WatchedFolder {
    WatchedFolder::new(Folder::with(&[
        ("policy.yaml", &policy("p", "a")),
        ("route.yaml", &route("a", "app")),
    ]))
}

/// The names of the routes, then those of the policies, with a `!` if they have their protection.
fn served(watched: &WatchedFolder) -> String {
    let objects = watched.store.list(Kind::HttpRoute).chain(watched.store.list(Kind::SecurityPolicy));
    let names = objects.map(|object| match object {
        Object::SecurityPolicy(policy) if policy.spec.basic_auth.is_some() => {
            format!("{}!", object.key().name)
        }
        _ => object.key().name.to_string(),
    });
    names.collect::<Vec<_>>().join(" ")
}

/// Checks that every update up to that of a new marker file leaves these objects.
fn assert_stays(watched: &mut WatchedFolder, expected: &str) {
    watched.folder.replace("marker.yaml", &config_map_yaml("marker", "1"));
    watched.until_checking(&["marker=1"], |state| assert_eq!(served(state), expected));
    assert_eq!(served(watched), expected);
}

#[test]
fn an_open_file_keeps_its_protection_until_it_is_closed() {
    let mut watched = protected_folder();
    let mut file = File::create(watched.folder.path("policy.yaml")).expect("it can be written");
    file.write_all(policy_head("p", "a").as_bytes()).expect("it can be written");
    watched.update();
    let warning = "policy.yaml:1:1 PC0124 still open for writing; SecurityPolicy/default/p stays as it was until the \
                   file is closed";
    assert_eq!(watched.diagnostic_lines(), [warning]);
    watched.pause(Duration::from_secs(3600));
    assert_stays(&mut watched, "a p!");

    drop(file);
    assert_eq!(watched.update(), DEBOUNCE + SETTLE_TIME);
    assert_eq!((served(&watched).as_str(), watched.diagnostics.len()), ("a p", 0));
}

#[test]
fn a_file_that_is_closed_between_two_writes_keeps_its_protection() {
    let mut watched = protected_folder();
    watched.folder.write("policy.yaml", &policy_head("p", "a"));
    watched.pause(PAUSE);
    watched.folder.write("policy.yaml", &policy("p", "a"));
    assert_stays(&mut watched, "a p!");
}

#[test]
fn a_file_that_is_renamed_away_and_rewritten_slowly_keeps_its_objects() {
    for (name, text) in [("policy.yaml", policy("p", "a")), ("route.yaml", route("a", "app"))] {
        let mut watched = protected_folder();
        watched.folder.rename(name, "backup~");
        watched.pause(PAUSE);
        let mut file = File::create(watched.folder.path(name)).expect("it can be written");
        watched.update(); // reports the open file
        watched.pause(SETTLE_TIME);
        assert_eq!(served(&watched), "a p!");
        file.write_all(text.as_bytes()).expect("it can be written");
        drop(file);
        assert_stays(&mut watched, "a p!");
    }
}

#[test]
fn a_half_written_file_does_not_become_the_last_good_version() {
    let mut watched = protected_folder();
    let mut file = File::create(watched.folder.path("policy.yaml")).expect("it can be written");
    watched.update();
    file.write_all(b"kind: [").expect("it can be written");
    drop(file);
    watched.update();
    assert_eq!(watched.diagnostic_lines(), ["policy.yaml:1:7 PC0104 not YAML: unclosed bracket '['"]);
    assert_stays(&mut watched, "a p!");
}

#[test]
fn a_new_policy_without_its_protection_yet_overrides_nothing() {
    let mut watched = protected_folder();
    let mut file = File::create(watched.folder.path("new.yaml")).expect("it can be written");
    file.write_all(policy_head("q", "a").as_bytes()).expect("it can be written");
    watched.update();
    assert_eq!(served(&watched), "a p!");
    file.write_all(PROTECTION.as_bytes()).expect("it can be written");
    drop(file);
    watched.update();
    assert_eq!(served(&watched), "a p! q!");
}

#[test]
fn half_of_an_addition_that_may_allow_more_is_never_served() {
    let allow =
        "  authorization:\n    rules:\n    - action: Allow\n      principal: {clientCIDRs: [0.0.0.0/0]}\n";
    for (head, tail, expected) in [
        (allow.to_owned(), "      operation: {methods: [GET]}\n".to_owned(), "a p!"),
        (policy_head("q", "a") + allow, PROTECTION.to_owned(), "a p! q!"),
        (route("b", "app"), policy("q", "b"), "a b p! q!"),
    ] {
        let mut watched = protected_folder();
        let objects = |watched: &WatchedFolder| watched.store.objects().cloned().collect::<Vec<_>>();
        let before = objects(&watched);
        let mut file =
            File::options().append(true).open(watched.folder.path("policy.yaml")).expect("it exists");
        file.write_all(head.as_bytes()).expect("it can be written");
        watched.update();
        assert_eq!(objects(&watched), before, "{head}");
        file.write_all(tail.as_bytes()).expect("it can be written");
        drop(file);
        while !watched.diagnostics.is_empty() {
            watched.update();
        }
        assert_eq!(served(&watched), expected);
        assert_ne!(objects(&watched), before, "{head}");
    }
}

#[test]
fn a_deliberate_removal_applies_once_the_files_have_settled_and_an_addition_at_once() {
    let mut watched = protected_folder();
    watched.folder.replace("policy.yaml", &policy("q", "b"));
    assert_eq!(watched.update(), COALESCE_WINDOW);
    assert_eq!(served(&watched), "a p! q!");
    assert_eq!(watched.update(), SETTLE_TIME);
    assert_eq!(served(&watched), "a q!");
}

#[test]
fn a_new_route_waits_for_the_deferred_edit_of_its_policy() {
    let mut watched = protected_folder();
    let key = ObjectKey::new(Kind::SecurityPolicy, "default", "p");
    let before = watched.store.get(&key).cloned();
    watched.folder.replace("policy.yaml", &policy("p", "b"));
    watched.folder.replace("new.yaml", &route("b", "app"));
    watched.update();
    assert_eq!(served(&watched), "a b p!");
    assert_ne!(watched.store.get(&key), before.as_ref());
}

#[test]
fn an_edit_that_removes_no_protection_is_not_deferred() {
    let mut watched = protected_folder();
    let key = ObjectKey::new(Kind::HttpRoute, "default", "a");
    let before = watched.store.get(&key).cloned();
    let mut file = File::create(watched.folder.path("route.yaml")).expect("it can be written");
    file.write_all(route("a", "other").as_bytes()).expect("it can be written");
    while watched.store.get(&key) == before.as_ref() {
        watched.update();
    }
    assert_eq!(watched.diagnostic_lines(), [""; 0]);
}

#[test]
fn a_bad_object_does_not_delay_a_good_edit() {
    let rejected_route = route("a", "app").replace("port: 80", "port: 0");
    let rejected_policy = policy_head("p", "a") + "  basicAuth: 1\n";
    for (name, text) in
        [("new.yaml", "kind: [".to_owned()), ("route.yaml", rejected_route), ("policy.yaml", rejected_policy)]
    {
        let mut watched = protected_folder();
        watched.folder.replace(name, &text);
        watched.folder.replace("good.yaml", &route("b", "app"));
        assert_eq!(watched.update(), COALESCE_WINDOW, "{name}");
        assert_eq!((served(&watched).as_str(), watched.diagnostics.len()), ("a b p!", 1), "{name}");
    }
}

fn endpoints(service: &str, address: &str) -> String {
    format!(
        "---\napiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\n\
         metadata: {{name: {service}, labels: {{kubernetes.io/service-name: {service}}}}}\n\
         addressType: IPv4\nendpoints: [{{addresses: [{address}]}}]\n"
    )
}

#[test]
fn endpoints_wait_only_for_a_removal_that_affects_a_rule_that_uses_them() {
    let slices = |address| endpoints("app", address) + &endpoints("other", address);
    for (removed, expected) in [
        ("policy.yaml", &["other"][..]),
        ("secret.yaml", &["other"]),
        ("b.yaml", &["app"]),
        ("gateway-policy.yaml", &[]),
    ] {
        let mut watched = WatchedFolder::new(Folder::with(&[
            ("policy.yaml", &policy("p", "a")),
            (
                "gateway-policy.yaml",
                &policy("g", "web").replace("HTTPRoute", "Gateway").replace("name: users", "name: all"),
            ),
            ("secret.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: users}\n"),
            ("a.yaml", &route("a", "app")),
            ("b.yaml", &route("b", "other")),
            ("endpoints.yaml", &slices("127.0.0.1")),
        ]));
        let before: Vec<Object> = watched.store.list(Kind::EndpointSlice).cloned().collect();
        let changed = |watched: &WatchedFolder| -> Vec<String> {
            let changed = watched.store.list(Kind::EndpointSlice).filter(|slice| !before.contains(slice));
            changed.map(|slice| slice.key().name.to_string()).collect()
        };
        watched.folder.rename(removed, "backup~");
        watched.pause(PAUSE);
        watched.folder.replace("endpoints.yaml", &slices("127.0.0.2"));
        if !expected.is_empty() {
            assert!(watched.update() < SETTLE_TIME / 2, "{removed}");
        }
        watched.pause(PAUSE);
        assert_eq!(changed(&watched), expected, "{removed}");
        assert_eq!(served(&watched), "a b g! p!", "{removed}");
        watched.update();
        assert_eq!(changed(&watched), ["app", "other"], "{removed}");
    }
}
