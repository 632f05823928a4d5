//! `portcullis test` as CI runs it: output, exit codes and the JUnit file.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use portcullis_e2e::{program, transcript};
use tempfile::TempDir;

/// The exit code, standard output and standard error of a command line that runs in `folder`.
fn portcullis(folder: &Path, line: &str) -> (i32, String, String) {
    let output = Command::new(program::binary()).args(line.split(' ')).current_dir(folder).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// A copy of the example, with one replacement in one of its files.
fn example_with(file: &str, from: &str, to: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for name in ["gateway.yaml", "routes.test.yaml"] {
        let text = fs::read_to_string(program::root().join("examples/route-tests").join(name)).unwrap();
        assert!(name != file || text.contains(from));
        fs::write(folder.path().join(name), if name == file { text.replacen(from, to, 1) } else { text })
            .unwrap();
    }
    folder
}

#[test]
fn the_example_passes_as_its_header_says() {
    let text = fs::read_to_string(program::root().join("examples/route-tests/routes.test.yaml")).unwrap();
    let steps = transcript::steps(text.lines().filter_map(|line| line.strip_prefix("#   ")));
    let [step] = steps.as_slice() else { panic!("{steps:?}") };
    for options in ["", " --envoy", " --for cluster"] {
        let line = step.command.strip_prefix("portcullis ").unwrap().to_owned() + options;
        assert_eq!(portcullis(&program::root(), &line), (0, step.answer.clone(), String::new()), "{line}");
    }
}

#[test]
fn a_wrong_change_fails_as_the_manual_shows() {
    let folder = example_with("gateway.yaml", "path: {value: /admin}", "path: {type: Exact, value: /admin}");
    let page = fs::read_to_string(program::root().join("docs/tasks/test-routes.md")).unwrap();
    let step = transcript::steps(transcript::fenced(&page, "<!-- test: route-tests -->")).remove(0);
    let line = step.command.strip_prefix("portcullis ").unwrap().to_owned() + " --junit reports/junit.xml";
    assert_eq!(portcullis(folder.path(), &line), (1, step.answer, String::new()));
    let junit = fs::read_to_string(folder.path().join("reports/junit.xml")).unwrap();
    let totals = r#"<testsuites name="portcullis test" tests="7" failures="2" errors="0" skipped="1">"#;
    assert_eq!(junit.lines().nth(1), Some(totals));

    fs::write(folder.path().join("routes.test.yaml"), "[").unwrap();
    assert_eq!(portcullis(folder.path(), "test routes.test.yaml --junit reports/junit.xml").0, 2);
    assert_eq!(fs::read_to_string(folder.path().join("reports/junit.xml")).unwrap(), "", "no stale report");
}

#[test]
fn exit_codes_tell_failures_from_bad_input() {
    let new_rule = (
        "gateway.yaml",
        "    - name: admin\n",
        "    - matches: [{path: {value: /new}}]\n    - name: admin\n",
    );
    let rejected = (
        "gateway.yaml",
        "kind: Secret",
        "kind: Service\nmetadata: {name: X}\n---\napiVersion: v1\nkind: Secret",
    );
    let misspelt = ("routes.test.yaml", "protectedBy: staff", "protectBy: staff");
    let unchanged = ("", "", "");
    for ((file, from, to), arguments, code, message) in [
        (new_rule, "routes.test.yaml", 0, "note: no case reaches 1 rule\n"),
        (new_rule, "routes.test.yaml --fail-on-unreached", 1, "HTTPRoute/default/shop rule 3\n"),
        (
            rejected,
            "routes.test.yaml",
            1,
            "6 passed, 0 failed; 4 of 4 rules reached; the manifests have errors\n",
        ),
        (
            misspelt,
            "routes.test.yaml",
            2,
            "routes.test.yaml:37:7  cases[3].expect.protectBy\n  hint: did you mean protectedBy?",
        ),
        (unchanged, "gateway.yaml", 2, "not a test file"),
        (unchanged, "absent.yaml", 2, "no such file or directory"),
        (unchanged, "routes.test.yaml --from absent", 2, "error: absent: no such file or directory\n"),
        (unchanged, "routes.test.yaml --from routes.test.yaml", 2, "error: the manifests have no Gateway\n"),
        (unchanged, "--junit gateway.yaml routes.test.yaml", 2, "expected the name of the report"),
        (
            unchanged,
            "routes.test.yaml --junit gateway.yaml/junit.xml",
            1,
            "error: cannot write gateway.yaml/junit.xml",
        ),
    ] {
        let (actual, stdout, stderr) =
            portcullis(example_with(file, from, to).path(), &format!("test {arguments}"));
        assert!(
            actual == code && (stdout.clone() + &stderr).contains(message),
            "{arguments}: {actual}\n{stdout}{stderr}"
        );
    }
}

#[test]
fn a_broken_test_file_does_not_disturb_the_manifests_beside_it() {
    let folder = example_with("routes.test.yaml", "\ncases:", "\ncases: [}");
    assert_eq!(portcullis(folder.path(), "test routes.test.yaml").0, 2);
    let alone = portcullis(folder.path(), "check --notes ./gateway.yaml");
    assert_eq!((alone.0, portcullis(folder.path(), "check --notes .")), (0, alone));
}

/// The standard output of a successful command line, and its CPU time in clock ticks.
fn output_and_cpu_ticks(folder: &Path, line: &str) -> (String, u64) {
    let mut command = Command::new(program::binary());
    let mut child = command.args(line.split(' ')).current_dir(folder).stdout(Stdio::piped()).spawn().unwrap();
    let stdout = std::io::read_to_string(child.stdout.take().unwrap()).unwrap();
    // The process can be read until it is waited for. See proc_pid_stat(5) for `utime` and `stime`.
    let stat = fs::read_to_string(format!("/proc/{}/stat", child.id())).unwrap();
    let times = stat.rsplit_once(") ").unwrap().1.split(' ').skip(11).take(2);
    let ticks = times.map(|time| time.parse::<u64>().unwrap()).sum();
    assert!(child.wait().unwrap().success(), "{stdout}");
    (stdout, ticks)
}

/// All routes share a host, the worst case for a trace of the rules that lost. Work per case that grew with the routes
/// would take many times the CPU time.
#[test]
fn a_thousand_cases_cost_little_more_than_loading_their_routes() {
    const ROUTES: usize = 1000;
    let folder = example_with("", "", "");
    let route = |index| {
        format!(
            "---\n{{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: r{index}}}, spec: {{parentRefs: \
             [{{name: web}}], rules: [{{matches: [{{path: {{value: /{index}}}}}], backendRefs: [{{name: shop, port: 80}}]}}]}}}}\n"
        )
    };
    let case = |index| {
        format!(
            "- {{request: a.test/{index}, expect: {{route: r{index}, backend: shop, protectedBy: []}}}}\n"
        )
    };
    fs::write(folder.path().join("routes.yaml"), (0..ROUTES).map(route).collect::<String>()).unwrap();
    let run = |cases: usize| {
        let text = format!("portcullisTest: v1\ncases:\n{}", (0..cases).map(case).collect::<String>());
        fs::write(folder.path().join("routes.test.yaml"), text).unwrap();
        output_and_cpu_ticks(folder.path(), "test routes.test.yaml")
    };
    let (_, one) = run(1);
    let (stdout, all) = run(ROUTES);
    assert_eq!(stdout.lines().last(), Some("1000 cases: 1000 passed, 0 failed; 1000 of 1004 rules reached"));
    // An optimised build loads the routes in a few ticks, too few to compare with.
    assert!(all < 4 * one.max(25), "{one} ticks for one case, {all} for all");
}
