//! `site`: its commands change what a running gateway serves, on both engines and in the folders of every release.

mod access;
mod files;
mod options;
mod recipes;
mod upgrade;

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use portcullis_e2e::transcript::{self, Step};
use portcullis_e2e::{Backend, Portcullis, ports, program};
use portcullis_testkit::wait_for;

const PASSWORD: &str = "open sesame";

fn run_in(folder: &Path, line: &str) -> (Option<i32>, String) {
    run_binary_in(program::binary(), folder, line)
}

/// The exit code and the output of a command line, which gets [`PASSWORD`] on its standard input.
fn run_binary_in(program: &Path, folder: &Path, line: &str) -> (Option<i32>, String) {
    let mut command = Command::new(program);
    command.args(line.split_whitespace()).current_dir(folder);
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let _ = writeln!(child.stdin.take().unwrap(), "{PASSWORD}");
    let output = child.wait_with_output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
fn succeed_in(folder: &Path, line: &str) -> String {
    let (code, output) = run_in(folder, line);
    assert_eq!(code, Some(0), "{line}: {output}");
    output
}

/// A client of the sites in a folder, which trusts their CAs.
struct Client<'f> {
    folder: &'f Path,
    port: u16,
}

impl Client<'_> {
    fn new(folder: &Path, port: u16) -> Client<'_> {
        let cas = ["gateway/ca.crt", "gateway/blog.localhost/ca.crt"];
        fs::write(
            folder.join("cas.pem"),
            cas.map(|ca| fs::read_to_string(folder.join(ca)).unwrap()).concat(),
        )
        .unwrap();
        Client { folder, port }
    }

    /// The status, and where it redirects to.
    fn request(&self, host: &str, path: &str, options: &str) -> String {
        let Client { folder, port } = self;
        let command = format!(
            "cd {}; curl -s --noproxy '*' --path-as-is --cacert cas.pem --resolve {host}:{port}:127.0.0.1 -o /dev/null \
             -w '%{{http_code}} %{{redirect_url}}' {options} 'https://{host}:{port}{path}' || true",
            folder.display()
        );
        Step { command, answer: String::new() }.run().trim().to_owned()
    }
}

#[test]
fn the_commands_of_the_manual_change_a_running_gateway_on_both_engines() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let page = fs::read_to_string(program::root().join("docs/start/https.md")).unwrap();
    let app = Backend::named("hello");
    let to = format!("--to {}", app.address);
    let lines = transcript::fenced(&page, "<!-- test: sites -->");
    let lines = lines
        .iter()
        .map(|line| line.split(" #").next().unwrap().replace("portcullis ", "").replace("--to 3001", &to));
    let lines: Vec<String> = lines.collect();
    let [add, protect, redirect_and_limit, list, remove] = lines.as_slice() else { panic!("{lines:?}") };
    let envoy = portcullis_envoy::for_test().map(|path| path.display().to_string());
    for envoy in [None].into_iter().chain(envoy.map(Some)) {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let offset = ports::free_offset(&[80, 443]);
        succeed_in(folder, &format!("init --host app.localhost {to}"));
        let mut options = vec!["--port-offset".to_owned(), offset.to_string()];
        options.extend(envoy.iter().flat_map(|path| ["--envoy".to_owned(), path.clone()]));
        let _gateway = Portcullis::run(&folder.join("gateway"), options);

        succeed_in(folder, add);
        succeed_in(folder, &format!("{protect}{}", if envoy.is_some() { " --hash sha1" } else { "" }));
        succeed_in(folder, redirect_and_limit);
        assert!(succeed_in(folder, list).contains("  password      /admin for ann\n"));
        let client = Client::new(folder, 443 + offset);
        fs::write(folder.join("large"), vec![0; 10_000_001]).unwrap();
        let redirect = format!("301 https://blog.localhost:{}/a", client.port);
        wait_for("the redirect", || client.request("www.blog.localhost", "/a", "") == redirect);
        // Some versions of curl drop a response of HTTP/2 if the rest of the upload is cancelled.
        let upload = "--http1.1 --data-binary @large";
        wait_for("the upload limit", || client.request("blog.localhost", "/", upload) == "413");
        assert_blog_is_protected(&client);
        assert_eq!(client.request("app.localhost", "/admin", "--interface 127.0.0.2"), "200");

        succeed_in(folder, remove);
        wait_for("the first site is gone", || client.request("app.localhost", "/", "") == "000");
        assert_blog_is_protected(&client);
        succeed_in(folder, "check --strict gateway");
    }
}

#[track_caller]
fn assert_blog_is_protected(client: &Client<'_>) {
    let login = format!("-u 'ann:{PASSWORD}'");
    let outside = format!("{login} --interface 127.0.0.2");
    for (path, options, status) in [
        ("/", "--http1.1 -d small", "200"),
        ("/a%2Fb;c", "", "200"),
        ("/admin", "", "401"),
        ("/ADMIN/x", "-u ann:wrong", "401"),
        ("/%41dmin", "", "401"),
        ("//Admin", "", "400"),
        ("/ADMIN;x", "", "400"),
        ("/x%2F..%2FADMIN", "", "400"),
        ("/admin", &login, "200"),
        ("/admin", &outside, "403"),
        ("/", &outside, "403"),
    ] {
        assert_eq!(client.request("blog.localhost", path, options), status, "{path} {options}");
    }
}

/// The folders must never be regenerated. That in `v4/site` has every setting.
#[test]
fn sites_of_each_format_version_take_settings_and_can_be_removed() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let settings = "--password /admin --user ann --allow 10.0.0.1 --www --upload-limit 1MB --path /api=4000 --compress \
                    --rate-limit 5/s --timeout 9s --error-pages";
    let listed = "app.example.com, www.app.example.com  ./gateway.yaml
  to            localhost:3000
  path          /api=localhost:4000
  www           redirects to app.example.com
  allow         10.0.0.1/32
  password      /admin for ann
  compress      on
  rate-limit    5/second
  timeout       9s
  upload-limit  1MB
  error-pages   true
";
    for golden in ["v2/init", "v3/init", "v4/init", "v4/site"] {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let golden = program::root().join("testing/e2e/tests/e2e/stored_formats").join(golden);
        for entry in fs::read_dir(&golden).unwrap().flatten() {
            fs::copy(entry.path(), folder.join(entry.file_name())).unwrap();
        }
        succeed_in(folder, &format!("site set app.example.com -d . --hash sha1 {settings}"));
        assert_eq!(succeed_in(folder, "site list -d ."), listed, "{golden:?}");
        succeed_in(folder, "init . --host blog.example.com --to 3001 --acme");
        succeed_in(folder, "site remove app.example.com -d .");
        let mut names: Vec<_> =
            fs::read_dir(folder).unwrap().flatten().map(|entry| entry.file_name()).collect();
        names.retain(|name| name != ".gitignore");
        names.sort();
        assert_eq!(names, ["blog.example.com", "class.yaml"], "{golden:?}");
        assert_eq!(succeed_in(folder, "check --strict ."), "7 objects: 1 note (use --notes to show notes)\n");
    }
}

#[test]
fn a_dry_run_writes_nothing_and_an_error_says_what_to_run() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    assert!(
        succeed_in(folder, "site add a.localhost --to 3000 --dry-run")
            .contains("Would create gateway/class.yaml\n")
    );
    assert!(!folder.join("gateway").exists());
    succeed_in(folder, "site add a.localhost --to 3000 --www");
    let before = succeed_in(folder, "site list");
    for (line, code, expected) in [
        ("set a.localhost --password /admin --user ann --dry-run", 0, "Protection changed: authentication"),
        ("set a.localhost --www", 0, "Nothing to change."),
        ("unset a.localhost --allow", 0, "note: a.localhost has no allow list"),
        (
            "set b.localhost --www",
            1,
            "its sites are a.localhost; to add one: portcullis site add b.localhost --to PORT",
        ),
        ("add a.localhost --to 1", 1, "portcullis site set a.localhost --help"),
        ("remove www.a.localhost", 1, "www.a.localhost is a further host of the site a.localhost"),
        ("set a.localhost --password /admin", 2, "--password /admin --user ann"),
        ("set a.localhost --password hunter2 --user ann", 2, "the password itself is asked for"),
        ("set a.localhost --password --user ann --user bob", 2, "the input has 1 line, and should have 2"),
        ("unset a.localhost", 2, "portcullis site remove a.localhost"),
        ("set a.localhost --compress --dir gateway/a.localhost", 1, "name the whole folder"),
        ("list --dir absent", 1, "portcullis site add HOST --to PORT --dir absent"),
    ] {
        let (got, output) = run_in(folder, &format!("site {line}"));
        assert_eq!((got, output.contains(expected)), (Some(code), true), "{line}: {output}");
    }
    assert_eq!(succeed_in(folder, "site list"), before);
}
