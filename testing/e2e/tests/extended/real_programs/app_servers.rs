//! The same small application on Node.js and on Gunicorn, and Python's file server, with curl as the client.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use portcullis_e2e::ports;

use super::{Frontend, Process, are_installed, command, on_every_frontend, random_bytes};

const NODE: &str = r"
require('http').createServer((request, response) => {
  if (request.url == '/events') {
    const timer = setInterval(() => response.write('data: tick\n\n'), 20);
    response.on('close', () => clearInterval(timer));
  } else if (request.url == '/crash') {
    response.write('part', () => response.destroy());
  } else if (request.url == '/empty') {
    response.writeHead(204).end();
  } else if (request.url == '/hints') {
    response.writeEarlyHints({link: '</a.css>; rel=preload'});
    response.end('page');
  } else {
    response.setHeader('Set-Cookie', ['a=1', 'b=2']);
    response.setHeader('X-Seen', `${request.method} ${request.url} ${request.headers.cookie}`);
    request.pipe(response);
  }
}).listen(process.argv[1], '127.0.0.1');
";

const WSGI: &str = r#"
import time

def app(environ, start_response):
    target = environ["RAW_URI"]
    seen = f"{environ['REQUEST_METHOD']} {target} {environ.get('HTTP_COOKIE')}"
    headers = [("Set-Cookie", "a=1"), ("Set-Cookie", "b=2"), ("X-Seen", seen)]
    start_response("204 No Content" if target == "/empty" else "200 OK", headers)
    while target == "/events":
        yield b"data: tick\n\n"
        time.sleep(0.02)
    if target == "/crash":
        yield b"part"
        raise RuntimeError("expected by the test")
    yield environ["wsgi.input"].read()
"#;

/// What both applications have in common.
fn check_application(frontend: &Frontend) {
    let seen = frontend.request("/a%2Fb/c;d?e=f+g%20h&i[]=", &["-H", "Cookie: c=3; d=4"]);
    assert_eq!(seen.values("x-seen"), ["get /a%2fb/c;d?e=f+g%20h&i[]= c=3; d=4"]);
    assert_eq!(seen.values("set-cookie"), ["a=1", "b=2"]);
    assert_eq!(frontend.request("/", &["--head"]).status, 200);
    assert_eq!(frontend.request("/empty", &[]).status, 204);
    for method in ["POST", "PUT", "PATCH", "DELETE", "OPTIONS"] {
        for body in ["", "a=b"] {
            let echo = frontend.request("/", &["-X", method, "--data-binary", body]);
            assert_eq!((echo.status, &*echo.body), (200, body.as_bytes()), "{method}");
        }
    }
    check_uploads(frontend);
    check_streams(frontend);
}

fn check_uploads(frontend: &Frontend) {
    let (file, content) = (tempfile::NamedTempFile::new().unwrap(), random_bytes(3 << 20));
    fs::write(&file, &content).unwrap();
    // With HTTP/2, the second makes curl send no length.
    for header in ["Expect: 100-continue", "Transfer-Encoding: chunked"] {
        let echo = frontend.request("/upload", &["-T", file.path().to_str().unwrap(), "-H", header]);
        assert_eq!((echo.status, echo.body.len()), (200, content.len()), "{header}");
        assert!(echo.body == content, "the body differs with {header}");
    }
}

fn check_streams(frontend: &Frontend) {
    // The stream never ends, so an event arrives only if the gateway does not wait for the end.
    let mut curl =
        Process(frontend.curl("/events").arg("--no-buffer").stdout(Stdio::piped()).spawn().unwrap());
    let first = BufReader::new(curl.0.stdout.take().unwrap()).lines().next();
    assert_eq!(first.unwrap().unwrap(), "data: tick");
    drop(curl);

    // Gunicorn has one worker, which is free again only if the gateway closed the abandoned stream.
    assert_eq!(frontend.request("/empty", &[]).status, 204);

    let crash = frontend.curl("/crash").arg("--fail").output().unwrap();
    assert!(!crash.status.success(), "a truncated response looks complete: {crash:?}");
}

#[test]
fn a_node_js_application_works() {
    if !are_installed(&["node"]) {
        return;
    }
    let port = ports::free();
    let _server = Process::serve(command("node").args(["--eval", NODE, &port.to_string()]), port);
    on_every_frontend(port, |frontend| {
        check_application(frontend);
        let page = frontend.request("/hints", &[]);
        assert_eq!((page.status, &*page.body), (200, &b"page"[..]));
        assert_eq!(page.values("link"), ["</a.css>; rel=preload"]);
    });
}

#[test]
fn a_gunicorn_application_works() {
    if !are_installed(&["gunicorn"]) {
        return;
    }
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    fs::write(folder.path().join("site_under_test.py"), WSGI).unwrap();
    let mut gunicorn = command("gunicorn");
    // Without a worker timeout, which would end an abandoned stream in the gateway's place.
    gunicorn.args(["--timeout", "0", "--graceful-timeout", "1", "--log-level", "critical"]);
    gunicorn.args(["--bind", &format!("127.0.0.1:{port}"), "site_under_test:app"]).current_dir(&folder);
    let _server = Process::serve(&mut gunicorn, port);
    on_every_frontend(port, check_application);
}

/// It speaks HTTP/1.0, and closes each connection.
#[test]
fn pythons_file_server_works() {
    let (folder, port, content) = (tempfile::tempdir().unwrap(), ports::free(), random_bytes(3 << 20));
    fs::create_dir(folder.path().join("dir")).unwrap();
    fs::write(folder.path().join("dir/file"), &content).unwrap();
    let mut python = command("python3");
    python.args(["-m", "http.server", "--bind", "127.0.0.1", &port.to_string()]).current_dir(&folder);
    let _server = Process::serve(python.stderr(Stdio::null()), port);
    on_every_frontend(port, |frontend| {
        assert!(frontend.request("/dir/file", &[]).body == content, "the file differs");
        assert_eq!(
            frontend.request("/dir/file", &["--head"]).values("content-length"),
            [content.len().to_string()]
        );
        let redirect = frontend.request("/dir", &[]);
        assert_eq!((redirect.status, redirect.values("location")), (301, vec!["/dir/"]));
        let unchanged = ["-H", "If-Modified-Since: Fri, 01 Jan 2100 00:00:00 GMT"];
        assert_eq!(frontend.request("/dir/file", &unchanged).status, 304);
        assert_eq!(frontend.request("/missing", &[]).status, 404);
    });
}
