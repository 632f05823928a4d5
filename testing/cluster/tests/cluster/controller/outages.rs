//! API server outages and etcd compaction.

use std::time::Duration;

use portcullis_testkit::wait_for_async;

use crate::controller::{
    audit::Audit,
    client::{TrafficLoop, get},
    fixture::Fixture,
    site::{BYSTANDER, SITE, route},
};

/// Traffic is served while the API server is down and after its history is compacted (410). A change made right
/// afterwards is served, and no unchanged status is rewritten.
#[tokio::test(flavor = "multi_thread")]
async fn an_api_server_outage_affects_no_traffic_and_causes_no_redundant_writes() {
    let Some(mut fixture) = Fixture::start_dedicated("outages").await else { return };
    let address = fixture.serve_site().await;
    let mut audit = Audit::default();
    for (name, compact) in [("after-restart", false), ("after-compaction", true)] {
        audit.new_events(&fixture.cluster);
        let traffic = TrafficLoop::start(&address, BYSTANDER);
        fixture.cluster.kill_apiserver();
        if compact {
            fixture.cluster.compact_etcd().unwrap();
        }
        // Long enough for every watch to fail and back off.
        tokio::time::sleep(Duration::from_secs(3)).await;
        fixture.cluster.restart_apiserver().await.unwrap();
        let host = format!("{name}.example");
        fixture.cluster.apply(&route(name, &host)).unwrap();
        let started = std::time::Instant::now();
        wait_for_async(&format!("{host} is served"), async || {
            get(&address, &host, "/").await.ok().filter(|(status, _)| *status == 200)
        })
        .await;
        eprintln!("{name}: served after {:?}", started.elapsed());
        fixture.accepted(SITE, name).await;
        eprintln!("{name}: status after {:?}", started.elapsed());
        let (failures, successes) = traffic.stop().await;
        assert_eq!((failures, successes > 20), (Vec::new(), true), "{successes} correct responses");
        fixture.wait_for_attached_routes(2 + usize::from(compact)).await;
        // Only the new route's status and the Gateway's count of attached routes have changed.
        let written = audit.writes(&fixture.cluster);
        let mut written: Vec<String> = written
            .into_iter()
            .map(|event| format!("{} {} {}", event.resource, event.name, event.code))
            .collect();
        written.sort();
        assert_eq!(written, ["gateways/status web 200".to_owned(), format!("httproutes/status {name} 200")]);
    }
}
