//! `git push` and `git clone` with Basic authentication, to `git http-backend` behind nginx.

use std::fs;
use std::path::Path;
use std::process::Command;

use portcullis_e2e::ports;

use super::{Frontend, Process, are_installed, command, on_every_frontend, random_bytes, run_ok};

/// Above git's `http.postBuffer` of 1 MiB, so that the push has no Content-Length.
const FILE_SIZE: usize = 5 << 20;
/// With this many branches to ask for, git compresses its fetch request.
const BRANCHES: usize = 30;

fn git(folder: &Path, arguments: &str) -> Command {
    let mut git = command("git");
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").env("GIT_CONFIG_NOSYSTEM", "1").env("GIT_TERMINAL_PROMPT", "0");
    git.args(["-c", "user.name=A", "-c", "user.email=a@example.com"]);
    git.args(arguments.split(' ')).current_dir(folder);
    git
}

/// Runs git through the gateway, and returns its trace of headers in lower case.
fn remote(folder: &Path, frontend: &Frontend, arguments: &str) -> String {
    let mut git = git(folder, &format!("-c http.version=HTTP/{} {arguments}", frontend.version));
    git.env("GIT_SSL_CAINFO", &frontend.ca_file)
        .env("GIT_TRACE_CURL", "1")
        .env("GIT_TRACE_CURL_NO_DATA", "1");
    String::from_utf8_lossy(&run_ok(&mut git).stderr).to_lowercase()
}

/// Serves the repositories in `folder`.
fn serve(folder: &Path, port: u16) -> [Process; 2] {
    let cgi_port = ports::free();
    let cgi =
        Process::serve(command("fcgiwrap").args(["-s", &format!("tcp:127.0.0.1:{cgi_port}")]), cgi_port);
    let programs = String::from_utf8(run_ok(&mut git(folder, "--exec-path")).stdout).unwrap();
    let parameters = [
        ("SCRIPT_FILENAME", &*format!("{}/git-http-backend", programs.trim())),
        ("GIT_PROJECT_ROOT", folder.to_str().unwrap()),
        ("GIT_HTTP_EXPORT_ALL", "1"),
        ("PATH_INFO", "$uri"),
        ("QUERY_STRING", "$query_string"),
        ("REQUEST_METHOD", "$request_method"),
        ("CONTENT_TYPE", "$content_type"),
        ("CONTENT_LENGTH", "$content_length"),
        ("REMOTE_USER", "$remote_user"),
    ]
    .map(|(name, value)| format!("fastcgi_param {name} {value};"))
    .concat();
    fs::write(folder.join("users"), "alice:{PLAIN}secret\n").unwrap();
    let server = format!(
        "server {{ listen 127.0.0.1:{port}; auth_basic git; auth_basic_user_file users;
         location / {{ fastcgi_pass 127.0.0.1:{cgi_port}; {parameters} }} }}"
    );
    [Process::nginx(folder, port, "", &server), cgi]
}

/// Creates the repository `source`, with one large file and many branches.
fn create_source(folder: &Path, content: &[u8]) {
    run_ok(&mut git(folder, "init --quiet --initial-branch main source"));
    let source = folder.join("source");
    fs::write(source.join("large"), content).unwrap();
    run_ok(&mut git(&source, "add large"));
    for number in 0..BRANCHES {
        run_ok(&mut git(&source, &format!("commit --quiet --allow-empty --message {number}")));
        run_ok(&mut git(&source, &format!("branch branch-{number}")));
    }
}

#[test]
fn what_is_pushed_in_chunks_is_cloned_unchanged() {
    if !are_installed(&["nginx", "fcgiwrap"]) {
        return;
    }
    let (temporary, port, content) = (tempfile::tempdir().unwrap(), ports::free(), random_bytes(FILE_SIZE));
    let (folder, source) = (temporary.path(), temporary.path().join("source"));
    let _servers = serve(folder, port);
    create_source(folder, &content);
    let branches = |repository: &Path| run_ok(&mut git(repository, "show-ref --heads")).stdout;
    on_every_frontend(port, |frontend| {
        run_ok(&mut git(folder, "init --quiet --bare --initial-branch main served.git"));
        let url = frontend.origin.replace("://", "://alice:secret@") + "/served.git";

        let trace = remote(&source, frontend, &format!("push --all {url}"));
        assert!(trace.contains(&format!("recv header: http/{} 401", frontend.version)), "{trace}");
        assert!(
            frontend.version == "2" || trace.contains("send header: transfer-encoding: chunked"),
            "{trace}"
        );
        assert_eq!(branches(&folder.join("served.git")), branches(&source));

        let trace = remote(folder, frontend, &format!("clone {url} clone"));
        assert!(trace.contains("send header: content-encoding: gzip"), "{trace}");
        assert!(trace.contains("git-protocol: version=2"), "{trace}");
        assert!(fs::read(folder.join("clone/large")).unwrap() == content, "the file differs");

        for repository in ["served.git", "clone"] {
            fs::remove_dir_all(folder.join(repository)).unwrap();
        }
    });
}
