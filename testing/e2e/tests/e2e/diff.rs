//! `portcullis diff` on a git repository: output, exit codes, and samples that `explain` confirms.

mod accounting;
mod credentials;
mod gate;
mod namespaces;
mod rendering;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use portcullis_e2e::{manifests, program, transcript};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The exit code, standard output and standard error of a command line that runs in `folder`.
fn portcullis(folder: &Path, line: &str) -> (i32, String, String) {
    run(folder, &line.split(' ').collect::<Vec<_>>())
}

fn run(folder: &Path, arguments: &[&str]) -> (i32, String, String) {
    let output = Command::new(program::binary()).args(arguments).current_dir(folder).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn git(folder: &Path, line: &str) -> String {
    let identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
    let output =
        Command::new("git").args(identity).args(line.split(' ')).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// A repository with the example of `portcullis test` in `edge/`, and one replacement that is not committed.
fn repository(from: &str, to: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let text = fs::read_to_string(program::root().join("examples/route-tests/gateway.yaml")).unwrap();
    let file = folder.path().join("edge/gateway.yaml");
    fs::create_dir(file.parent().unwrap()).unwrap();
    fs::write(&file, &text).unwrap();
    for line in ["init", "add .", "commit --message first"] {
        git(folder.path(), line);
    }
    assert!(text.contains(from));
    fs::write(&file, text.replacen(from, to, 1)).unwrap();
    folder
}

/// The directories `old` and `new`, with a Gateway, a route and one more file, in which `from` becomes `to`.
fn sides(file: &str, text: &str, (from, to): (&str, &str)) -> TempDir {
    assert!(text.contains(from), "{from}");
    let folder = tempfile::tempdir().unwrap();
    for (side, text) in [("old", text.to_owned()), ("new", text.replace(from, to))] {
        let directory = folder.path().join(side);
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("base.yaml"), manifests::http_gateway(80) + &manifests::route("shop", ""))
            .unwrap();
        fs::write(directory.join(file), text).unwrap();
    }
    folder
}

const RENAMED_ROUTE: (&str, &str) =
    ("kind: HTTPRoute\nmetadata:\n  name: shop", "kind: HTTPRoute\nmetadata:\n  name: store");

#[test]
fn a_lost_protection_is_reported_as_the_manual_shows() {
    let folder = repository(RENAMED_ROUTE.0, RENAMED_ROUTE.1);
    let page = fs::read_to_string(program::root().join("docs/tasks/diff.md")).unwrap();
    let step = transcript::steps(transcript::fenced(&page, "<!-- test: diff -->")).remove(0);
    let line = step.command.strip_prefix("portcullis ").unwrap();
    assert_eq!(portcullis(&folder.path().join("edge"), line), (3, step.answer, String::new()));
    assert_eq!(git(folder.path(), "status --short"), " M edge/gateway.yaml\n");
}

#[test]
fn a_lost_password_is_reported_as_the_readme_shows() {
    let readme = fs::read_to_string(program::root().join("README.md")).unwrap();
    let [edit, diff] =
        transcript::steps(transcript::fenced(&readme, "<!-- test: diff -->")).try_into().unwrap();
    let folder = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(program::root().join("examples"), folder.path().join("examples")).unwrap();

    let edited = Command::new("sh").args(["-c", &edit.command]).current_dir(folder.path()).status().unwrap();
    assert!(edited.success());

    let line = diff.command.strip_prefix("portcullis ").unwrap();
    assert_eq!(portcullis(folder.path(), line), (3, diff.answer, String::new()));
}

#[test]
fn a_route_that_drops_its_body_limit_loses_a_protection() {
    let folder = tempfile::tempdir().unwrap();
    let write = |file: &str, size: Option<&str>| {
        let annotations = size.map_or_default(|size| format!("portcullis.dev/max-body-size: {size}"));
        let route = manifests::route("r", "")
            .replace("{name: r}", &format!("{{name: r, annotations: {{{annotations}}}}}"));
        fs::write(
            folder.path().join(file),
            manifests::http_gateway(80) + &manifests::service("app", 3000) + &route,
        )
        .unwrap();
    };
    write("old.yaml", Some("1Mi"));
    for (size, code) in [(Some("2Mi"), 0), (None, 3)] {
        write("new.yaml", size);
        let (got, output, _) = portcullis(folder.path(), "diff old.yaml new.yaml");
        assert_eq!((got, output.contains("body limit")), (code, true), "{output}");
    }
}

#[test]
fn explain_confirms_the_sample() {
    let folder = repository(RENAMED_ROUTE.0, RENAMED_ROUTE.1);
    let json = |line: &str| serde_json::from_str::<Value>(&portcullis(folder.path(), line).1).unwrap();
    let change = json("diff git:HEAD edge -o json")["changes"][0].clone();
    assert_eq!(
        [&change["kind"], &change["lostProtections"]],
        [&json!("lostProtection"), &json!(["authentication"])]
    );
    let explain =
        format!("explain {} --from edge -o json", change["requests"][0]["sample"]["url"].as_str().unwrap());
    let is_guarded =
        || json(&explain)["filters"].as_array().unwrap().iter().any(|filter| filter["type"] == "BasicAuth");
    assert!(!is_guarded());
    git(folder.path(), "restore .");
    assert!(is_guarded());
}

#[test]
fn exit_codes_tell_changes_from_lost_protections_and_bad_input() {
    let broken = ("kind: Secret", "kind: Service\nmetadata: {name: X}\n---\napiVersion: v1\nkind: Secret");
    for ((from, to), line, code, expected) in [
        (("", ""), "git:HEAD edge", 0, ""),
        (("", ""), "git:HEAD:edge git:HEAD -o markdown", 0, "**No request changes.**"),
        (RENAMED_ROUTE, "edge git:HEAD", 0, "Protection changed: authentication"),
        (RENAMED_ROUTE, "edge git:HEAD --fail-on outage,exposed-backend", 0, "Protection changed"),
        (RENAMED_ROUTE, "edge git:HEAD --fail-on outage,changed-protection", 4, "Protection changed"),
        (RENAMED_ROUTE, "git:HEAD edge --fail-on changed", 3, "Protection lost"),
        (("backendRefs:", "backendRef:"), "git:HEAD edge", 0, "Outage: the rule or a backend is invalid"),
        (("backendRefs:", "backendRef:"), "git:HEAD edge --fail-on outage", 4, "with an outage"),
        (RENAMED_ROUTE, "git:HEAD edge --for cluster -o markdown", 3, "Protection lost: authentication"),
        (broken, "git:HEAD edge", 1, "edge/gateway.yaml"),
        (("", ""), "git:nothing edge", 2, "cannot read edge in nothing"),
        (("", ""), "git:--output=x edge", 2, "write git:REVISION"),
        (("", ""), "absent edge", 2, "absent: no such file or directory"),
        (("", ""), "- -", 2, "only one side"),
        (("", ""), ".git/refs .git/refs", 2, "neither side has a listener"),
    ] {
        let (got, output, errors) = portcullis(repository(from, to).path(), &format!("diff {line}"));
        let text = output + &errors;
        assert_eq!(
            (got, text.contains(expected), text.is_empty()),
            (code, true, expected.is_empty()),
            "{line}: {text}"
        );
    }
}

/// A repository with a site from `init`, which keeps Secrets out of git. It has a password on `/admin`, and API keys elsewhere.
fn site_with_ignored_secrets() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let (root, site) = (folder.path(), folder.path().join("gateway"));
    assert_eq!(portcullis(root, "init --host app.localhost --to 3000").0, 0);
    let page = fs::read_to_string(program::root().join("docs/tasks/password-protection.md")).unwrap();
    fs::write(site.join("admin.yaml"), transcript::fenced(&page, "<!-- test: admin -->").join("\n")).unwrap();
    fs::write(root.join("password"), "secret").unwrap();
    fs::write(
        site.join("users.secret.yaml"),
        portcullis(root, "secret users --user ann --from-file password").1,
    )
    .unwrap();
    fs::write(
        site.join("keys.secret.yaml"),
        portcullis(root, "secret clients --api-key ann --from-file password").1,
    )
    .unwrap();
    let policy = json!({
        "apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "SecurityPolicy", "metadata": {"name": "keys"},
        "spec": {
            "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "app"}],
            "apiKeyAuth": {"credentialRefs": [{"name": "clients"}], "extractFrom": [{"headers": ["x-key"]}]},
        },
    });
    fs::write(site.join("keys.yaml"), policy.to_string()).unwrap();
    for line in ["init", "add gateway", "commit --message first"] {
        git(root, line);
    }
    folder
}

const IGNORED_SECRETS: &str = "Secret/default/app-certificate, Secret/default/clients, Secret/default/users";

#[test]
fn secrets_that_are_not_committed_are_no_change() {
    let folder = site_with_ignored_secrets();
    let diff = |options: &str| portcullis(folder.path(), &format!("diff git:HEAD gateway{options}"));
    let read = format!("note: not in git, so read from the work tree for both sides: {IGNORED_SECRETS}\n");
    assert_eq!(diff(""), (0, String::new(), read.clone()));
    assert_eq!(diff(" --for cluster"), (0, String::new(), read));
    git(folder.path(), "clean --force -X gateway");
    let assumed = format!("note: assumed to exist, with unknown content: {IGNORED_SECRETS}\n");
    assert_eq!(diff(""), (0, String::new(), assumed));
    assert_eq!(diff(" --for cluster"), (0, String::new(), String::new()));
}

#[test]
fn the_content_of_a_renamed_secret_that_is_not_committed_is_unknown() {
    for (name, expected) in [
        ("app-certificate", "- certificate: Secret/default/app-certificate, whose content is unknown"),
        (
            "users",
            "+ may change: the users or their passwords, since the content of Secret/default/users is unknown",
        ),
        ("clients", "+ may change: the API keys, since the content of Secret/default/clients is unknown"),
    ] {
        let folder = site_with_ignored_secrets();
        for entry in fs::read_dir(folder.path().join("gateway")).unwrap() {
            let path = entry.unwrap().path();
            let text = fs::read_to_string(&path).unwrap();
            let text = text
                .replace(&format!("name: {name}"), "name: renamed")
                .replace(&format!("\"{name}\""), "\"renamed\"");
            fs::write(path, text).unwrap();
        }
        let (code, output, notes) = portcullis(folder.path(), "diff git:HEAD gateway");
        let is_about_content = |line: &&str| {
            ["- certificate", "- result", "+ changed", "+ may"].iter().any(|it| line.starts_with(it))
        };
        let lines: Vec<&str> = output
            .lines()
            .map(str::trim)
            .filter(is_about_content)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect();
        let note = format!("note: assumed to exist, with unknown content: Secret/default/{name}");
        assert_eq!((code, lines, notes.lines().last()), (0, vec![expected], Some(&*note)), "{output}");
    }
}

#[test]
fn a_dropped_password_is_caught_although_the_secrets_are_not_committed() {
    let folder = site_with_ignored_secrets();
    let root = folder.path();
    // Otherwise the API keys would take the password's place.
    git(root, "rm gateway/keys.yaml");
    git(root, "commit --message second");
    // First in the work tree, then as in a fresh clone.
    for line in ["rm gateway/admin.yaml", "clean --force -X gateway"] {
        git(root, line);
        let (code, output, _) = portcullis(root, "diff git:HEAD gateway");
        assert_eq!(
            (code, output.lines().next()),
            (3, Some("Protection lost: authentication, requirement")),
            "{line}"
        );
    }
}
