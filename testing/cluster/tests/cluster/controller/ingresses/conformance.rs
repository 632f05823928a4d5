//! What the Ingress specification requires of paths, hosts, default backends, classes and load balancing.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use portcullis_testkit::wait_for_async;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::PARAMETERS;
use crate::controller::client::get;
use crate::controller::fixture::Fixture;
use crate::controller::site::service;

/// The type, host and path of each rule. Its backend responds with its index.
const RULES: [(&str, &str, &str); 10] = [
    ("Exact", "exact.test", "/foo"),
    ("Prefix", "prefix.test", "/foo"),
    ("Prefix", "prefix.test", "/aaa/bbb"),
    ("Prefix", "prefix.test", "/aaa"),
    ("Prefix", "mixed.test", "/foo"),
    ("Exact", "mixed.test", "/foo"),
    ("Prefix", "slash.test", "/aaa/bbb/"),
    ("Exact", "slash.test", "/foo/"),
    ("Prefix", "foo.bar.test", "/"),
    ("Prefix", "*.foo.test", "/"),
];

/// The index of the rule, or the status. The two redirects are where ingress-nginx departs from the specification.
const CASES: [(&str, &str, Result<usize, u16>); 22] = [
    ("exact.test", "/foo", Ok(0)),
    ("exact.test", "/foo/", Err(404)),
    ("exact.test", "/FOO", Err(404)),
    ("exact.test", "/bar", Err(404)),
    ("prefix.test", "/foo", Ok(1)),
    ("prefix.test", "/foo/", Ok(1)),
    ("prefix.test", "/FOO", Err(404)),
    ("prefix.test", "/aaa/bbb", Ok(2)),
    ("prefix.test", "/aaa/bbb/ccc", Ok(2)),
    ("prefix.test", "/aaa/ccc", Ok(3)),
    ("prefix.test", "/aaaccc", Err(404)),
    ("mixed.test", "/foo", Ok(5)),
    ("mixed.test", "/foo/", Ok(4)),
    ("slash.test", "/aaa/bbb/", Ok(6)),
    ("slash.test", "/aaa/bbb", Err(301)),
    ("slash.test", "/foo", Err(301)),
    ("foo.bar.test", "/", Ok(8)),
    ("other.bar.test", "/", Err(404)),
    ("bar.foo.test", "/", Ok(9)),
    ("baz.bar.foo.test", "/", Err(404)),
    ("foo.test", "/", Err(404)),
    ("unserved.test", "/", Err(404)),
];

async fn backend(address: Ipv4Addr, index: usize) -> u16 {
    let listener = TcpListener::bind((address, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(&mut stream).lines();
            while lines.next_line().await.is_ok_and(|line| line.is_some_and(|line| !line.is_empty())) {}
            let _ = stream
                .write_all(
                    format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 1\r\n\r\n{index}")
                        .as_bytes(),
                )
                .await;
        }
    });
    port
}

fn ingress(name: &str, class: &str, fields: &str) -> String {
    format!(
        "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {{namespace: site, name: {name}}}\nspec: {{ingressClassName: {class}, {fields}}}\n"
    )
}

fn rule((path_type, host, path): (&str, &str, &str), index: usize) -> String {
    let backend = format!("{{service: {{name: backend-{index}, port: {{number: 80}}}}}}");
    format!(
        "{{host: '{host}', http: {{paths: [{{path: {path}, pathType: {path_type}, backend: {backend}}}]}}}},"
    )
}

pub(super) async fn run(fixture: &Fixture, address: &str) {
    let (own, mut objects, mut rules) =
        (fixture.cluster.network().machine_address(), Vec::new(), String::new());
    for (index, entry) in RULES.into_iter().enumerate() {
        let port = backend(own, index).await;
        let slice =
            service("all", own, port).replace("name: all, labels", &format!("name: all-{index}, labels"));
        objects.extend([service(&format!("backend-{index}"), own, port), slice]);
        rules += &rule(entry, index);
    }
    objects.push(ingress(
        "unserved",
        "another",
        &format!("rules: [{}]", rule(("Prefix", "unserved.test", "/"), 0)),
    ));
    objects.push(ingress("rules", "nginx", &format!("rules: [{rules}]")));
    fixture.cluster.apply(&objects.join("---\n")).unwrap();
    fixture.kubectl(&["annotate", "ingressclass/nginx", "portcullis.dev/config-map-"]);
    fixture.kubectl(&["patch", "ingressclass/nginx", "--type=merge", "--patch", PARAMETERS]);
    let outcome = async |host: &str, path: &str| {
        let (status, text) = get(address, host, path).await.ok()?;
        Some(if status == 200 { Ok(text.lines().last()?.parse::<usize>().ok()?) } else { Err(status) })
    };
    for (host, path, expected) in CASES {
        wait_for_async(&format!("{host}{path} gives {expected:?}"), async || {
            (outcome(host, path).await == Some(expected)).then_some(())
        })
        .await;
    }

    fixture
        .cluster
        .apply(&ingress("default", "nginx", "defaultBackend: {service: {name: all, port: {number: 80}}}"))
        .unwrap();
    for (host, path) in [("any.test", "/"), ("other.test", "/sub/path"), (address, "/resource")] {
        let mut reached = BTreeSet::new();
        wait_for_async("the default backend's endpoints all get requests", async || {
            reached.extend(outcome(host, path).await?.ok());
            (reached.len() == RULES.len()).then_some(())
        })
        .await;
    }
}
