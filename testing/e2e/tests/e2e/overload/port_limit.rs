//! With `connections-per-port`, a port's connections are one more pool.

use portcullis_e2e::http::Connection;
use portcullis_testkit::{wait_for, wait_for_async};

use super::{Site, wait_for_outcomes};

const LIMIT: usize = 100;

fn site() -> Site {
    Site::start("--core=0", &[&format!("--limit=connections-per-port={LIMIT}")])
}

#[test]
fn a_hanging_route_leaves_some_of_a_ports_connections_to_the_others() {
    let site = site();
    let mut clients = Vec::new();
    for _ in 0..2 * LIMIT / 10 {
        clients.extend(site.send(10, "/first"));
        wait_for_outcomes(&clients, &site.first);
    }
    assert_eq!(site.first.connections(), 84);
    site.assert_others_are_served();
}

#[tokio::test]
async fn an_http2_connection_counts_once_for_all_routes_that_it_carries() {
    const CONNECTIONS: usize = 70;
    let site = site();
    let mut responses = Vec::new();
    for _ in 0..CONNECTIONS {
        let stream = tokio::net::TcpStream::connect(site.address).await.unwrap();
        let (client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        for path in ["/first", "/second"] {
            let request = http::Request::get(format!("http://a.test{path}")).body(()).unwrap();
            responses.push(client.clone().ready().await.unwrap().send_request(request, true).unwrap());
        }
    }
    wait_for_async("every request is forwarded", async || {
        [site.first.connections(), site.second.connections()] == [CONNECTIONS; 2]
    })
    .await;
}

#[test]
fn idle_visitors_make_room_for_new_ones_oldest_first() {
    let site = site();
    let mut visitors = Vec::new();
    for _ in 0..2 * LIMIT {
        let mut visitor = Connection::open(site.address).unwrap();
        assert_eq!(visitor.get("a.test", "/quiet").unwrap().status, 200);
        visitors.push(visitor);
    }
    assert_eq!(visitors.pop().unwrap().get("a.test", "/quiet").unwrap().status, 200);
    assert_eq!(visitors.remove(0).rest().unwrap(), b"");
    assert_eq!(site.metric("portcullis_refused_total{reason=\"connection_limit\"}"), 0);
}

#[test]
fn a_new_connection_replaces_an_idle_one_before_the_port_is_full() {
    let site = Site::start("--core=0", &[&format!("--limit=connections-per-port={LIMIT}"), "--workers=1"]);
    let visit = || {
        let mut visitor = Connection::open(site.address).unwrap();
        assert_eq!(visitor.get("a.test", "/quiet").unwrap().status, 200);
        visitor
    };
    let mut visitors: Vec<_> = (0..LIMIT - LIMIT / 16).map(|_| visit()).collect();

    wait_for("a connection is old enough to be replaced", || {
        drop(visit());
        site.actions("descriptors", "close_idle_connection") > 0
    });
    assert_eq!(visitors.pop().unwrap().get("a.test", "/quiet").unwrap().status, 200);
}
