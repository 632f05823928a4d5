//! nginx as the oracle for Ingresses: random paths, as locations of the shape that ingress-nginx generates.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

use fastrand::Rng;
use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{http_gateway, ingress, ingress_class, service};
use portcullis_e2e::{Engine, Engines, echo, ports};

use super::{Process, are_installed};

const HOSTS: usize = 120;
const REQUESTS_PER_HOST: usize = 40;
const PATHS: [&str; 9] = ["/", "/a", "/a/", "/ab", "/a/b", "/a/b/", "/b", "/a.b", "/b/a"];
const EXPRESSIONS: [&str; 6] = ["/a(/|$)(.*)", "/(.*)", "/[ab]/(b+)", "/b$", "/./b", "/ab|/x"];
const SEGMENTS: [&str; 7] = ["/a", "/a", "/b", "/ab", "/a.b", "/axb", "/x"];

/// An annotation, its value, and the directives that ingress-nginx makes of it. `PATH` is the location's.
type Setting = (&'static str, &'static str, &'static str);

const SETTINGS: [Setting; 6] = [
    ("ssl-redirect", "true", ""),
    ("proxy-body-size", "4", "client_max_body_size 4;"),
    ("allowlist-source-range", "10.0.0.0/8", "allow 10.0.0.0/8; deny all;"),
    ("permanent-redirect", "https://new.test$request_uri", "return 301 https://new.test$request_uri;"),
    ("configuration-snippet", "deny all; return 418;", "deny all; return 418;"),
    (
        "configuration-snippet",
        "proxy_set_header X-Seen '$host $request_uri';",
        "proxy_set_header X-Seen '$host $request_uri';",
    ),
];
const REGEX_SETTINGS: [Setting; 3] = [
    ("use-regex", "true", ""),
    ("rewrite-target", "/r/$2", r#"rewrite "(?i)PATH" /r/$2 break;"#),
    ("rewrite-target", "/r$1", r#"rewrite "(?i)PATH" /r$1 break;"#),
];

/// One Ingress for each path of a random host, and the host's `server` block.
fn random_host(rng: &mut Rng, host: &str, backend: u16) -> (String, String) {
    let is_regex = rng.bool();
    let mut paths = [&PATHS[..], if is_regex { &EXPRESSIONS } else { &[] }].concat();
    rng.shuffle(&mut paths);
    paths.truncate(rng.usize(1..6));
    paths.sort_by_key(|path| Reverse((path.len(), *path)));
    let (mut yaml, mut server, mut taken) = (String::new(), String::new(), BTreeSet::new());
    let mut implied_root = "return 404;";
    for (index, path) in paths.into_iter().enumerate() {
        let path_type = rng.choice(["Exact", "Prefix", "ImplementationSpecific"]).unwrap();
        let settings = if is_regex && (index == 0 || rng.bool()) { &REGEX_SETTINGS[..] } else { &SETTINGS };
        let (name, value, directives) = rng.choice(settings).unwrap();
        // The oldest Ingress responds to the paths that none has.
        if index == 0 && directives.contains("return") {
            implied_root = directives;
        }
        let locations = match path_type {
            _ if is_regex => vec![format!("~* \"^{path}\"")],
            "Exact" => vec![format!("= {path}")],
            _ if !path.ends_with('/') => vec![format!("{path}/"), format!("= {path}")],
            _ => vec![path.to_owned()],
        };
        // nginx refuses a repeated location.
        if locations.iter().all(|location| taken.insert(location.clone())) {
            let annotations = [(*name, *value), ("x-forwarded-prefix", &index.to_string())];
            yaml += &ingress(
                &format!("{index}.{host}"),
                &annotations,
                &[&format!("{path_type} {host}{path} oracle")],
            );
            let body = format!(
                "{} proxy_set_header X-Forwarded-Prefix {index}; proxy_pass http://127.0.0.1:{backend};",
                directives.replace("PATH", path)
            );
            server.extend(locations.iter().map(|location| format!("location {location} {{ {body} }}\n")));
        }
    }
    if !taken.contains("/") {
        server.extend(["location / { ", implied_root, " }"]);
    }
    (yaml, server)
}

/// The status, the Location without the port, and what the backend received.
fn outcome(address: SocketAddr, request: &str) -> (u16, Option<String>, Option<String>) {
    let mut connection = Connection::open(address).unwrap();
    connection.send(request.as_bytes()).unwrap();
    let response = connection.receive("POST").unwrap();
    let location = response.header("location").map(|url| url.replace(&format!(":{}", address.port()), ""));
    (response.status, location, (response.status == 200).then(|| response.text()))
}

#[test]
fn both_engines_respond_to_requests_for_ingresses_as_nginx_does() {
    if !are_installed(&["nginx"]) {
        return;
    }
    let backend = echo::spawn(|request| {
        echo::response(
            200,
            "",
            &format!(
                "{} {:?}",
                request.target,
                ["x-forwarded-prefix", "x-seen"].map(|name| request.header(name))
            ),
        )
    });
    let (mut rng, port, folder) = (Rng::with_seed(37), ports::free(), tempfile::tempdir().unwrap());
    let hosts: Vec<_> =
        (0..HOSTS).map(|index| random_host(&mut rng, &format!("h{index}.test"), backend)).collect();
    let servers = hosts.iter().enumerate().map(|(index, (_, server))| {
        format!("server {{ listen 127.0.0.1:{port}; server_name h{index}.test; {server} }}\n")
    });
    let _nginx = Process::nginx(folder.path(), port, "error_log stderr crit;", &servers.collect::<String>());
    let ingresses: String = hosts.iter().map(|(yaml, _)| yaml.as_str()).collect();
    let yaml =
        ingress_class(&[("allow-snippet-annotations", "true")]) + &service("oracle", backend) + &ingresses;
    let Some(engines) = Engines::start(&yaml) else { return };
    let mut statuses = BTreeSet::new();
    for (index, (_, server)) in hosts.iter().enumerate().cycle().take(HOSTS * REQUESTS_PER_HOST) {
        let path: String = (0..rng.usize(1..4)).map(|_| rng.choice(SEGMENTS).unwrap()).collect();
        let (end, body) =
            (rng.choice(["", "", "/", "?q=1"]).unwrap(), rng.choice(["1234", "12345"]).unwrap());
        // nginx checks the size before it adds a slash.
        let body = if end == "/" { body } else { "" };
        let request = format!(
            "POST {path}{end} HTTP/1.1\r\nhost: h{index}.test\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let expected = outcome((Ipv4Addr::LOCALHOST, port).into(), &request);
        for engine in Engine::ALL {
            assert_eq!(
                outcome(engines.address(engine), &request),
                expected,
                "{engine:?}\n{request}\n{server}"
            );
        }
        statuses.insert(expected.0);
    }
    assert_eq!(statuses, [200, 301, 403, 404, 413, 418].into());
}

/// Any sequence of them rewrites a request to another location at most once, which is all that the proxy follows.
const DIRECTIVES: [&str; 14] = [
    "set $v $arg_q;",
    "set $v 0;",
    "if ($v) { return 418; }",
    "if ($uri ~* ^/A/(b+)) { set $v x$1; }",
    "if ( $request_uri !~ b ) { set $v ''; }",
    "if ($args = \"\") { rewrite ^/a/a(.*) /a/e$1; }",
    "if ($v != 1) { rewrite x$ /a/b?v=$v break; }",
    "if ($uri = /a/b/) { return 301 https://$host$uri$is_args$args; }",
    "rewrite ^/a/x(.*)$ /other$1 last;",
    "rewrite ^/a/ab/(.*) /a/$1 last;",
    "rewrite ^/a/(b)/(a) /$2/$1? break;",
    "rewrite ^/a/axb(.*) https://new.test$1?from=a permanent;",
    "limit_except GET { deny all; }",
    "proxy_set_header X-Seen '$v $request_uri';",
];

#[test]
fn snippets_and_forward_authentication_give_the_responses_of_nginx() {
    if !are_installed(&["nginx"]) {
        return;
    }
    let backend = echo::spawn(|request| {
        echo::response(200, "", &format!("{} {:?}", request.target, request.header("x-seen")))
    });
    let authorizer = echo::spawn(|request| {
        let length = request.header("x-original-uri").unwrap().len();
        echo::response([200, 204, 401, 200, 403, 302][length % 6], "", "")
    });
    let (mut rng, port, folder) = (Rng::with_seed(37), ports::free(), tempfile::tempdir().unwrap());
    let (mut yaml, mut servers) =
        (ingress_class(&[("allow-snippet-annotations", "true")]) + &service("oracle", backend), Vec::new());
    for host in (0..HOSTS).map(|index| format!("h{index}.test")) {
        let mut directives = DIRECTIVES;
        rng.shuffle(&mut directives);
        let (snippet, url) = (
            format!("set $v ''; {}", directives[..rng.usize(1..8)].join(" ")),
            format!("http://127.0.0.1:{authorizer}/"),
        );
        yaml += &ingress(
            &format!("a.{host}"),
            &[("configuration-snippet", &snippet)],
            &[&format!("ImplementationSpecific {host}/a oracle")],
        );
        yaml += &ingress(&host, &[("auth-url", &url)], &[&format!("Prefix {host}/ oracle")]);
        servers.push(format!(
            "server {{ listen 127.0.0.1:{port}; server_name {host}; location /a/ {{ {snippet} proxy_pass http://127.0.0.1:{backend}; }}
             location = /a {{ {snippet} proxy_pass http://127.0.0.1:{backend}; }}
             location / {{ auth_request /_auth; proxy_pass http://127.0.0.1:{backend}; }}
             location = /_auth {{ internal; proxy_set_header X-Original-URI $request_uri; proxy_pass {url}; }} }}\n"
        ));
    }
    let _nginx = Process::nginx(folder.path(), port, "error_log stderr crit;", &servers.concat());
    let Some(engines) = Engines::start(&yaml) else { return };
    let mut statuses = BTreeSet::new();
    for (index, server) in servers.iter().enumerate().cycle().take(HOSTS * REQUESTS_PER_HOST) {
        let path: String = (0..rng.usize(1..4)).map(|_| rng.choice(SEGMENTS).unwrap()).collect();
        let (start, end) =
            (rng.choice(["/a", "/a", ""]).unwrap(), rng.choice(["", "/", "?q=1", "?Q=0"]).unwrap());
        let method = rng.choice(["GET", "GET", "DELETE"]).unwrap();
        let request = format!("{method} {start}{path}{end} HTTP/1.1\r\nhost: h{index}.test\r\n\r\n");
        let expected = outcome((Ipv4Addr::LOCALHOST, port).into(), &request);
        assert_eq!(outcome(engines.address(Engine::Native), &request), expected, "\n{request}\n{server}");
        statuses.insert(expected.0);
    }
    assert_eq!(statuses, [200, 301, 401, 403, 418, 500].into());
}

const SUB_FILTERS: [&str; 6] = [
    "sub_filter '</head>' '<link>$host</head>';",
    "sub_filter xy '';",
    "sub_filter zz 'z z';",
    "sub_filter_once off;",
    "sub_filter_types application/json;",
    "",
];

#[test]
fn sub_filter_rewrites_bodies_as_nginx_does() {
    if !are_installed(&["nginx"]) {
        return;
    }
    let backend = echo::spawn(|request| {
        let mut rng = Rng::with_seed(request.target[1..].parse().unwrap());
        let media_type = rng.choice(["text/html; charset=utf-8", "application/json", "text/plain"]).unwrap();
        let words = rng.choice([0, 3, 30, 30_000]).unwrap();
        let body: String =
            (0..words).map(|_| rng.choice(["</head>", "</HEAD", ">", "x", "Y", "z", " "]).unwrap()).collect();
        echo::response(200, &format!("content-type: {media_type}\r\n"), &body)
    });
    let (mut rng, port, folder) = (Rng::with_seed(37), ports::free(), tempfile::tempdir().unwrap());
    let (mut yaml, mut servers) =
        (ingress_class(&[("allow-snippet-annotations", "true")]) + &service("oracle", backend), Vec::new());
    for host in (0..30).map(|index| format!("h{index}.test")) {
        let mut directives = SUB_FILTERS;
        rng.shuffle(&mut directives);
        let (server, location) = (directives[..2].join(" "), directives[2..rng.usize(3..7)].join(" "));
        let snippets = [("server-snippet", &*server), ("configuration-snippet", &*location)];
        yaml += &ingress(&host, &snippets, &[&format!("Prefix {host}/ oracle")]);
        servers.push(format!(
            "server {{ listen 127.0.0.1:{port}; server_name {host}; {server}
             location / {{ {location} proxy_pass http://127.0.0.1:{backend}; }} }}\n"
        ));
    }
    let _nginx = Process::nginx(folder.path(), port, "error_log stderr crit;", &servers.concat());
    let manifests = |_, port| http_gateway(port) + &yaml;
    let engines = Engines::start_each(&[Engine::Native], |_| Vec::new(), manifests).unwrap();
    let mut rewritten = 0;
    for (seed, (index, server)) in servers.iter().enumerate().cycle().take(600).enumerate() {
        let request = format!("GET /{seed} HTTP/1.1\r\nhost: h{index}.test\r\n\r\n");
        let expected = outcome((Ipv4Addr::LOCALHOST, port).into(), &request);
        assert!(outcome(engines.address(Engine::Native), &request) == expected, "\n{request}\n{server}");
        rewritten += usize::from(expected.2.unwrap().contains("<link>"));
    }
    assert!(rewritten > 50, "{rewritten}");
}
