//! `init` and `secret`: the printed commands serve the application, and bad input leaves nothing behind.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use portcullis_e2e::transcript::Step;
use portcullis_e2e::{Backend, CertAndKey, Portcullis, TestCa, http, ports, program};
use portcullis_testkit::certificates::CertificateBuilder;
use portcullis_testkit::wait_for;

const HOST: &str = "app.example.com";

/// Runs a command line in a folder.
fn run_in(folder: &Path, line: &str) -> Output {
    Command::new(program::binary()).args(line.split_whitespace()).current_dir(folder).output().unwrap()
}

/// The standard output of a command line that must succeed.
#[track_caller]
fn stdout_in(folder: &Path, line: &str) -> String {
    let output = run_in(folder, line);
    assert_eq!((output.status.code(), &*String::from_utf8_lossy(&output.stderr)), (Some(0), ""), "{line}");
    String::from_utf8(output.stdout).unwrap()
}

/// The rest of the printed command that starts with this program.
fn printed<'a>(text: &'a str, program: &str) -> &'a str {
    text.lines().find_map(|line| line.strip_prefix("  ")?.strip_prefix(program)).unwrap()
}

fn curl(arguments: &str) -> String {
    Step { command: format!("curl -sS --noproxy '*' {arguments} 2>&1"), answer: String::new() }.run()
}

fn write_pair(folder: &Path, name: &str, pair: &CertAndKey) {
    fs::write(folder.join(format!("{name}.crt")), &pair.certificate).unwrap();
    fs::write(folder.join(format!("{name}.key")), &pair.key).unwrap();
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names: Vec<String> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Saves the manifests that follow a marker in a page of the manual's tasks.
fn save_example(folder: &Path, page: &str, marker: &str) {
    let text = fs::read_to_string(program::root().join(format!("docs/tasks/{page}.md"))).unwrap();
    let manifests = portcullis_e2e::transcript::fenced(&text, &format!("<!-- test: {marker} -->"));
    fs::write(folder.join(format!("{marker}.yaml")), manifests.join("\n")).unwrap();
}

#[track_caller]
fn assert_redirects(port: u16, https_port: u16) {
    let response = http::get(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), HOST, "/a?b=c").unwrap();
    let location = format!("https://{HOST}:{https_port}/a?b=c");
    assert_eq!((response.status, response.header("location")), (301, Some(&*location)));
}

#[test]
fn the_printed_commands_serve_the_application_over_https_on_both_engines() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let (folder, app) = (tempfile::tempdir().unwrap(), Backend::named("hello"));
    let envoy = portcullis_envoy::for_test().map(|path| format!("--envoy {}", path.display()));
    for (index, engine) in [Some(String::new()), envoy].into_iter().flatten().enumerate() {
        let (site, port, https_port) = (folder.path().join(index.to_string()), ports::free(), ports::free());
        let (path, to) = (site.display(), app.address.port());
        let line = format!(
            "init {path} --host {HOST} --to localhost:{to} --http-port {port} --https-port {https_port}"
        );
        let text = stdout_in(folder.path(), &line);
        assert_eq!(
            names(&site),
            [".gitignore", "app.yaml", "ca.crt", "ca.key", "certificate.yaml", "class.yaml", "gateway.yaml"]
        );
        for private in ["ca.key", "certificate.yaml"] {
            assert_eq!(fs::metadata(site.join(private)).unwrap().permissions().mode() & 0o777, 0o600);
        }
        assert_eq!(stdout_in(&site, "check ."), "8 objects: nothing to report\n");
        let _gateway =
            Portcullis::documented(&format!("{} --bind 127.0.0.1 {engine}", printed(&text, "portcullis ")));
        assert_eq!(curl(printed(&text, "curl ")), "hello", "{engine}");
        assert_redirects(port, https_port);
    }
}

/// Responds to each request on a Unix socket with `text`.
fn serve_on_socket(path: &Path, text: &'static str) {
    let listener = UnixListener::bind(path).unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head = std::io::BufRead::lines(std::io::BufReader::new(&stream));
            head.map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
            let _ = write!(
                stream,
                "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{text}",
                text.len()
            );
        }
    });
}

#[test]
fn further_sites_join_a_running_gateway_and_share_a_ca_only_within_its_domain() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let (folder, app) = (tempfile::tempdir().unwrap(), Backend::named("first"));
    let (root, socket) = (folder.path().join("sites"), folder.path().join("blog.sock"));
    let (port, https_port, to) = (ports::free(), ports::free(), app.address.port());
    serve_on_socket(&socket, "blog");
    let init = |arguments: String| stdout_in(folder.path(), &format!("init {}{arguments}", root.display()));
    let first = init(format!(" --host {HOST} --to {to} --http-port {port} --https-port {https_port}"));
    let _gateway = Portcullis::documented(&format!("{} --bind 127.0.0.1", printed(&first, "portcullis ")));
    let blog = init(format!(" --host blog.test,www.blog.test --to unix:{}", socket.display()));
    let api = init(format!("/api --host api.{HOST} --to {to}"));
    assert_eq!(
        names(&root.join("blog.test")),
        [".gitignore", "app.yaml", "ca.crt", "ca.key", "certificate.yaml", "gateway.yaml"]
    );
    assert_eq!(names(&root.join("api")), [".gitignore", "app.yaml", "certificate.yaml", "gateway.yaml"]);
    let alias =
        printed(&blog, "curl ").replace(" blog.test", " www.blog.test").replace("//blog", "//www.blog");
    for (request, body) in
        [(printed(&blog, "curl "), "blog"), (&alias, "blog"), (printed(&api, "curl "), "first")]
    {
        wait_for(request, || curl(request) == body);
    }
    assert_eq!(curl(printed(&first, "curl ")), "first");
    assert_redirects(port, https_port);
    assert_eq!(run_in(&root, "check --strict .").status.code(), Some(0));

    let again = run_in(folder.path(), "init sites --host www.blog.test --to 1");
    assert!(String::from_utf8_lossy(&again.stderr).starts_with("error: sites serves www.blog.test already"));
    assert!(!root.join("www.blog.test").exists());
}

#[test]
fn sites_outlive_the_first_one_and_losing_their_class_is_logged_as_an_error() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let app = Backend::named("hello");
    let root = folder.path().join("sites");
    let init = |directory: &Path, host: &str, options: &str| {
        let to = app.address.port();
        stdout_in(folder.path(), &format!("init {} --host {host} --to {to} {options}", directory.display()))
    };
    let own_ports = format!("--http-port {} --https-port {}", ports::free(), ports::free());
    init(&root, HOST, &own_ports);
    for name in ["gateway.yaml", "app.yaml", "certificate.yaml"] {
        fs::remove_file(root.join(name)).unwrap();
    }
    let blog = init(&root, "blog.test", &own_ports);
    let shop = init(&root.join("shop"), "shop.test", "");
    assert_eq!(stdout_in(&root, "check --strict ."), "15 objects: nothing to report\n");
    let log = folder.path().join("log");
    let mut gateway = Portcullis::begin(&log, ["run", root.to_str().unwrap(), "--bind", "127.0.0.1"]);
    gateway.wait_until_ready();
    assert_eq!([&blog, &shop].map(|site| curl(printed(site, "curl "))), ["hello", "hello"]);

    fs::remove_file(root.join("class.yaml")).unwrap();
    wait_for("the error", || {
        let text = fs::read_to_string(&log).unwrap();
        text.lines().any(|line| line.contains("ERROR") && line.contains("nothing is served any more"))
    });
    assert_eq!(gateway.admin_get("/readyz").unwrap().status, 200);
    assert_eq!(run_in(&root, "check --strict .").status.code(), Some(1));
}

/// The folders must never be regenerated. Version 2 is that of release 0.2.0, with the class in `gateway.yaml`.
#[test]
fn folders_of_each_format_version_take_further_sites_and_the_latest_is_written() {
    let golden =
        |version| program::root().join(format!("testing/e2e/tests/e2e/stored_formats/v{version}/init"));
    let contents = |folder: &Path| -> Vec<(String, String)> {
        let read = |name: String| (name.clone(), fs::read_to_string(folder.join(name)).unwrap());
        names(folder).into_iter().map(read).collect()
    };
    for version in [2, 3, 4] {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in contents(&golden(version)) {
            fs::write(folder.path().join(name), text).unwrap();
        }
        stdout_in(folder.path(), "init . --host blog.example.com --to 3001 --acme");
        stdout_in(folder.path(), "init shop --host shop.example.com --to 3002 --acme");
        for site in ["blog.example.com", "shop"] {
            assert_eq!(names(&folder.path().join(site)), ["app.yaml", "gateway.yaml"], "{version}");
        }
        assert_eq!(run_in(folder.path(), "check --strict .").status.code(), Some(0), "{version}");
    }
    let folder = tempfile::tempdir().unwrap();
    stdout_in(folder.path(), &format!("init --host {HOST} --to 3000 --acme"));
    assert_eq!(contents(&folder.path().join("gateway")), contents(&golden(4)));
}

/// The exit code and the output of `secret` with this standard input.
fn secret(arguments: &str, input: &str) -> (Option<i32>, String) {
    let mut command = Command::new(program::binary());
    command
        .arg("secret")
        .args(arguments.split(' '))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let output = child.wait_with_output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Types two passwords for `secret` on a pseudo-terminal. Returns the exit code, and all that the terminal showed.
fn secret_on_terminal(passwords: [&str; 2]) -> (Option<i32>, String) {
    let line = r#"tty && exec "$PROGRAM" secret users --user ann --hash sha1"#;
    let mut script = Command::new("script");
    script
        .args(["--quiet", "--return", "--command", line, "/dev/null"])
        .env("SHELL", "/bin/sh")
        .env("PROGRAM", program::binary());
    let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut keyboard, mut screen) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let mut shown = String::new();
    for (prompt, password) in ["Password for ann: ", "Once more: "].into_iter().zip(passwords) {
        while !shown.ends_with(prompt) {
            let mut byte = [0];
            screen.read_exact(&mut byte).expect(&shown);
            shown.push(byte[0].into());
        }
        // The prompt is written before the echo is turned off.
        let terminal = shown.lines().next().unwrap();
        wait_for("the echo is off", || {
            let modes = Command::new("stty").args(["--file", terminal]).output().unwrap().stdout;
            String::from_utf8(modes).unwrap().split_whitespace().any(|mode| mode == "-echo")
        });
        writeln!(keyboard, "{password}").unwrap();
    }
    screen.read_to_string(&mut shown).unwrap();
    (child.wait().unwrap().code(), shown.replace('\r', "").split_once('\n').unwrap().1.to_owned())
}

#[test]
fn on_a_terminal_secret_asks_twice_and_shows_no_password() {
    let (_, manifest) = secret("users --user ann --hash sha1", "open sesame");
    assert_eq!(
        secret_on_terminal(["open sesame"; 2]),
        (Some(0), format!("Password for ann: \nOnce more: \n{manifest}"))
    );
    let (code, shown) = secret_on_terminal(["open sesame", "open barley"]);
    assert_eq!(
        (code, shown.contains("the two passwords differ"), shown.contains("open")),
        (Some(1), true, false),
        "{shown}"
    );
}

#[test]
fn the_manuals_password_protects_only_the_admin_pages_and_keeps_its_allow_list() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let (folder, app) = (tempfile::tempdir().unwrap(), Backend::named("hello"));
    let (site, port) = (folder.path().join("gateway"), ports::free());
    let ports = format!("--http-port {} --https-port {port}", ports::free());
    let text = stdout_in(
        folder.path(),
        &format!("init {} --host {HOST} --to {} {ports}", site.display(), app.address),
    );
    save_example(&site, "password-protection", "admin");
    // As Notepad saves it.
    fs::write(
        site.join("users.yaml"),
        secret("users --user ann --user bob", "\u{feff}one two\r\nthree\r\n").1,
    )
    .unwrap();
    let _gateway = Portcullis::documented(&format!("{} --bind 127.0.0.1", printed(&text, "portcullis ")));
    let status = |path: &str, user: &str| {
        curl(&format!("-o /dev/null -w '%{{http_code}}' -u '{user}' {}{path}", printed(&text, "curl ")))
    };
    let statuses = [("", "a:b"), ("ADMIN", "ann:three"), ("admin/x", "ann:one two"), ("admin", "bob:three")];
    assert_eq!(statuses.map(|(path, user)| status(path, user)), ["200", "401", "200", "200"]);

    save_example(&site, "ip-allow-lists", "office");
    wait_for("the allow list", || status("", "a:b") == "403");
    assert_eq!(status("admin", "bob:three"), "403");
}

#[test]
fn a_site_with_two_hosts_is_healthy() {
    let folder = tempfile::tempdir().unwrap();
    stdout_in(folder.path(), "init --host a.localhost --host b.test --to unix:/run/app.sock");
    assert_eq!(
        stdout_in(folder.path(), "status gateway -o table").lines().last(),
        Some("0 failing, 0 degraded, 6 healthy. Use -o text for every condition.")
    );
}

#[test]
fn the_manual_combines_a_timeout_with_a_rate_limit_and_compression() {
    let folder = tempfile::tempdir().unwrap();
    stdout_in(folder.path(), "init --host app.localhost --to 3000");
    stdout_in(folder.path(), "site set app.localhost --compress");
    save_example(&folder.path().join("gateway"), "policies", "combined");
    assert_eq!(stdout_in(folder.path(), "check gateway"), "9 objects: nothing to report\n");
    let explained = stdout_in(folder.path(), "explain https://app.localhost/ --from gateway -o json");
    let explained: serde_json::Value = serde_json::from_str(&explained).unwrap();
    let filters: Vec<_> =
        explained["filters"].as_array().unwrap().iter().map(|filter| &filter["type"]).collect();
    assert_eq!(filters, ["LocalRateLimit", "Compression"]);
    assert!(explained["policies"].to_string().contains("timeout.http.requestTimeout"), "{explained}");
}

#[test]
fn secrets_have_the_keys_that_policies_read_and_bad_input_is_not_quoted() {
    let long = "s3cret".repeat(13);
    for (arguments, input, code, expected) in [
        // `ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=`, as `htpasswd -nbs ann password` prints it.
        (
            "a --user ann --hash sha1",
            "password",
            0,
            "\".htpasswd\": YW5uOntTSEF9VzZwaDVNbTVQejhHZ2lVTGJQZ3pHMzdtajlnPQo=\n",
        ),
        ("a --api-key billing --api-key 7", "k\nl\n", 0, "  billing: aw==\n  \"7\": bA==\n"),
        ("a --oidc-client", "k\n", 0, "  client-secret: aw==\n"),
        ("a --user ann --user bob", "s3cret\n", 2, "the input has 1 line, and should have 2"),
        ("a --user ann --user ann", "s3cret\ns3cret", 2, "Password for ann: the name is given twice"),
        ("a --user a:b", "s3cret", 2, "\"a:b\" cannot be a user name"),
        ("a --user ann", &long, 2, "bcrypt takes at most 72 bytes"),
        ("a --api-key a/b", "s3cret", 2, "error: data"),
        ("a --oidc-client --user ann", "", 2, "cannot be used with"),
        ("a --oidc-client --from-file absent", "", 1, "cannot read absent: no such file or directory"),
    ] {
        let (got, output) = secret(arguments, input);
        assert_eq!(
            (got, output.contains(expected), output.contains("s3cret")),
            (Some(code), true, false),
            "{arguments}: {output}"
        );
    }
}

#[test]
fn an_htpasswd_file_is_imported_if_its_hashes_can_be_verified() {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    let ann = "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";
    let bob = format!("bob:$2y$05${}", "a".repeat(53));
    let both = format!("\u{feff}# staff: all\r\n{ann}\r\n\r\n{bob}");
    let with_des = format!("{ann}\neve:s3cretxhB/yWI\n");
    let data = |file: String| format!("\".htpasswd\": {}\n", BASE64_STANDARD.encode(file));
    let unknown = "has a hash that is none of bcrypt, MD5, SHA-crypt and {SHA}";
    for (arguments, input, code, expected) in [
        ("--from-file -", &*both, 0, data(format!("{ann}\n{bob}\n"))),
        ("--from-file - --user bob", &both, 0, data(format!("{bob}\n"))),
        ("--user ann", ann, 0, data(format!("{ann}\n"))),
        ("--user ann", &with_des, 0, data(format!("{ann}\n"))),
        ("--user ann --hash sha1", "ann:$ecret", 0, data("ann:{SHA}5F+SR1w/HZ1BMDBA+7+if02uRAc=\n".into())),
        ("--user eve", ann, 2, "is an htpasswd file, and has no user \"eve\"".into()),
        ("--from-file -", &with_des, 2, format!("line 2 {unknown}")),
        ("--user eve", "eve:$argon2id$s3cret", 2, format!("line 1 {unknown}")),
        ("--from-file - --hash sha1", &both, 2, "line 4 has a hash that Envoy cannot verify".into()),
        ("--from-file -", "s3cret", 2, "line 1 is not of the form user:hash".into()),
        ("--from-file -", "# nobody", 2, "it has no users".into()),
    ] {
        let (got, output) = secret(&format!("users {arguments}"), input);
        assert_eq!(
            (got, output.contains(&expected), output.contains("s3cret")),
            (Some(code), true, false),
            "{arguments}: {output}"
        );
    }
}

#[test]
fn with_an_admin_address_status_and_explain_need_no_files() {
    let (example, offset) = (program::root().join("examples/route-tests"), ports::free_offset(&[80, 443]));
    let running = Portcullis::run(&example, ["--port-offset", &offset.to_string()]);
    for command in [
        "status -o text",
        "explain POST https://shop.localhost/admin -H x-a:b",
        "explain http://shop.localhost -o json",
    ] {
        let remote = stdout_in(&example, &format!("{command} --admin {}", running.admin));
        let from_files =
            String::from_utf8(run_in(&example, &format!("{command} . --admin {}", running.admin)).stdout)
                .unwrap();
        // Only the process knows its `--bind`.
        let from_files = from_files.replace("0.0.0.0, ::", "127.0.0.1").replace("0.0.0.0", "127.0.0.1");
        assert_eq!((remote.contains("shop"), &remote), (true, &from_files), "{command}");
    }
    assert_eq!(run_in(&example, &format!("status --envoy --admin {}", running.admin)).status.code(), Some(2));
    let redirect = running.admin_get("/").unwrap();
    assert_eq!((redirect.status, redirect.header("location")), (302, Some("/ui/")));
}

#[test]
fn commands_take_a_path_with_and_without_from_and_test_takes_a_folder() {
    let examples = program::root().join("examples");
    for command in ["check", "status", "translate --to model", "explain http://shop.localhost/"] {
        assert_eq!(
            stdout_in(&examples, &format!("{command} route-tests")),
            stdout_in(&examples, &format!("{command} --from route-tests"))
        );
    }
    assert_eq!(
        stdout_in(&examples, "test route-tests"),
        stdout_in(&examples, "test route-tests/routes.test.yaml")
    );
    assert_eq!(run_in(&examples, "test quickstart").status.code(), Some(2));
}

#[test]
fn pem_files_are_served_at_an_offset_and_secret_renews_them() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let (folder, app) = (tempfile::tempdir().unwrap(), Backend::named("hello"));
    let (folder, first, second) = (folder.path(), TestCa::default(), TestCa::default());
    // Key and chain in one file, as PowerShell's `>` writes it.
    let pair = first.intermediate().issue(&["*.example.com"]);
    let text = format!("\u{feff}{}{}", pair.key, pair.certificate).replace('\n', "\r\n");
    fs::write(folder.join("both.pem"), text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .unwrap();
    stdout_in(folder, &format!("init --host {HOST} --to {} --cert both.pem --key both.pem", app.address));
    // The note says that a cluster would reject the loopback address.
    assert_eq!(stdout_in(folder, "check gateway"), "8 objects: 1 note (use --notes to show notes)\n");

    let offset = ports::free_offset(&[80, 443]);
    let _gateway = Portcullis::run(&folder.join("gateway"), ["--port-offset", &offset.to_string()]);
    let (port, roots) = (443 + offset, folder.join("roots.pem"));
    let request =
        format!("--cacert {} --resolve {HOST}:{port}:127.0.0.1 https://{HOST}:{port}/", roots.display());
    fs::write(&roots, first.pem()).unwrap();
    assert_eq!(curl(&request), "hello");
    assert_redirects(80 + offset, port);

    write_pair(folder, "new", &second.issue(&[HOST]));
    let secret = stdout_in(folder, "secret app-certificate -n default --cert new.crt --key new.key");
    portcullis_e2e::files::replace(&folder.join("gateway/certificate.yaml"), &secret);
    fs::write(&roots, second.pem()).unwrap();
    wait_for("the new certificate", || curl(&request) == "hello");
}

#[test]
fn acme_settings_become_listener_options() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("ca.pem"), TestCa::default().pem()).unwrap();
    let directory = format!("https://127.0.0.1:{}/dir", ports::free());
    let acme =
        format!("--acme-directory {directory} --acme-email a@example.com --acme-challenge tls-alpn-01");
    stdout_in(folder.path(), &format!("init --host {HOST} --to 3000 --acme {acme} --acme-ca-bundle ca.pem"));
    let site = folder.path().join("gateway");
    assert_eq!(names(&site), ["acme-ca.yaml", "app.yaml", "class.yaml", "gateway.yaml"]);
    let gateway = fs::read_to_string(site.join("gateway.yaml")).unwrap();
    let options: Vec<&str> =
        gateway.lines().filter_map(|line| line.trim().strip_prefix("portcullis.dev/")).collect();
    let directory = format!("acmeDirectory: \"{directory}\"");
    assert_eq!(
        options,
        [
            &directory,
            "acmeEmail: \"a@example.com\"",
            "acmeChallenge: \"tls-alpn-01\"",
            "acmeCABundle: \"acme-ca\""
        ]
    );
    assert_eq!(stdout_in(&site, "check ."), "8 objects: 1 note (use --notes to show notes)\n");
}

#[test]
fn bad_input_is_named_and_nothing_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_pair(folder, "a", &CertAndKey::self_signed(&[HOST]));
    write_pair(folder, "wide", &CertAndKey::self_signed(&["*.com", "example.com"]));
    write_pair(folder, "old", &CertificateBuilder::new(&[HOST]).not_after(2020, 1, 1).self_signed());
    fs::write(folder.join("huge.crt"), vec![b'a'; (1 << 20) + 1]).unwrap();
    fs::create_dir(folder.join("used")).unwrap();
    fs::write(folder.join("used/app.yaml"), "mine").unwrap();
    let before = names(folder);
    for (arguments, code, message) in [
        ("--cert a.crt --key old.key", 1, "old.key is not the key of the certificate in a.crt"),
        ("--cert wide.crt --key wide.key", 1, "wide.crt: the certificate is not for app.example.com"),
        ("--cert old.crt --key old.key", 1, "old.crt: a certificate expired at 2020-01-01T00:00:00Z"),
        ("--cert a.key --key a.crt", 1, "a.key holds no PEM certificate: it is a private key"),
        ("--cert absent --key a.key", 1, "cannot read absent: no such file or directory"),
        ("--cert huge.crt --key a.key", 1, "cannot read huge.crt: it is larger than 1 MiB"),
        ("--cert a.crt", 2, "the following required arguments were not provided:"),
        ("--cert a.crt --key a.key --acme", 2, "the argument '--cert <FILE>' cannot be used with"),
        ("--acme --acme-directory nowhere", 2, ""),
        ("--http-port 443", 2, "--http-port and --https-port are both 443"),
        ("--http-port 3000", 2, "the application and the gateway would both use port 3000"),
        ("used", 1, "used/app.yaml already exists; nothing was written"),
        ("a.crt", 1, "cannot write to a.crt: not a directory"),
    ] {
        let output = run_in(folder, &format!("init --host {HOST} --to 3000 {arguments}"));
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.starts_with(&format!("error: {message}")), "{arguments}: {error}");
        assert_eq!((output.status.code(), &*output.stdout), (Some(code), &[][..]), "{arguments}");
        assert_eq!(names(folder), before, "{arguments}");
    }
    assert_eq!(fs::read_to_string(folder.join("used/app.yaml")).unwrap(), "mine");
    for (line, code) in [
        ("init --host app.localhost --to 3000 --acme", 2),
        ("secret www --cert a.crt --key old.key", 1),
        ("secret Not_A_Name --cert a.crt --key a.key", 2),
    ] {
        let output = run_in(folder, line);
        assert_eq!((output.status.code(), &*output.stdout), (Some(code), &[][..]), "{line}");
    }
}
