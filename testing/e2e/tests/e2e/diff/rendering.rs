//! `--render` of `diff`, `check` and `test`.

use std::fs;

use super::{RENAMED_ROUTE, git, portcullis, repository, run, sides};

#[test]
fn the_command_runs_on_each_side_and_sees_its_whole_revision() {
    let folder = repository(RENAMED_ROUTE.0, RENAMED_ROUTE.1);
    fs::create_dir(folder.path().join("overlay")).unwrap();
    fs::write(folder.path().join("overlay/resources"), "../edge/gateway.yaml").unwrap();
    git(folder.path(), "add overlay");
    git(folder.path(), "commit --message overlay");
    let (code, output, _) =
        run(folder.path(), &["diff", "git:HEAD", "overlay", "--render", "xargs cat < resources"]);
    assert_eq!((code, output.lines().next()), (3, Some("Protection lost: authentication")));
    assert!(output.contains("was SecurityPolicy/default/staff, HEAD:(rendered):55:1\n"), "{output}");
}

#[test]
fn a_command_that_fails_gives_no_verdict() {
    let folder = sides(
        "a.test.yaml",
        "portcullisTest: v1\ncases: [{request: 'http://a.test/shop', expect: {route: shop}}]",
        ("v1", "v1"),
    );
    for line in ["diff ../old .", "check", "test a.test.yaml"] {
        for (command, code, message) in [
            ("cat base.yaml", 0, ""),
            ("cat base.yaml; exit 7", 2, "failed with exit status: 7"),
            ("false | cat", 2, "printed nothing"),
            ("yes", 2, "printed more than"),
        ] {
            let arguments: Vec<&str> =
                line.split(' ').chain(["--for", "cluster", "--render", command]).collect();
            let (got, _, errors) = run(&folder.path().join("new"), &arguments);
            assert!(got == code && errors.contains(message), "{line}, {command}: {got} {errors}");
        }
    }
}

#[test]
fn cases_run_on_manifests_with_variables_but_with_a_warning() {
    let route = portcullis_e2e::manifests::route("other", "timeouts: {request: '${TIMEOUT}'}");
    let folder = sides("a.yaml", &route, ("other", "other"));
    fs::write(
        folder.path().join("new/a.test.yaml"),
        "portcullisTest: v1\ncases: [{request: 'http://a.test/other', expect: {route: other}}]",
    )
    .unwrap();
    let (code, _, errors) = portcullis(folder.path(), "test --for cluster new");
    assert!(
        code == 0 && errors.contains("${TIMEOUT} is not in these files") && errors.contains("--render"),
        "{code} {errors}"
    );
}
