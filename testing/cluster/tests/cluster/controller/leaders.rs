//! Leader election between two controllers.

use std::time::Instant;

use portcullis_testkit::wait_for_async;

use crate::controller::{
    audit::Audit,
    client::get,
    fixture::{CONTROLLER, Fixture},
    many::BulkRoutes,
    site::BYSTANDER,
};

const STANDBY: &str = "standby";

/// The leader is killed while it writes statuses. The standby takes over, serves the same routes at the same
/// address, and completes every status.
#[tokio::test(flavor = "multi_thread")]
async fn the_standby_takes_over_from_a_leader_killed_while_writing() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    // On one machine the standby cannot bind the leader's ports, and retries until it can.
    fixture.start_standby(STANDBY);
    wait_for_async("the standby has read the cluster", async || {
        fixture.log(STANDBY).contains("initial cluster sync complete").then_some(())
    })
    .await;

    let mut audit = Audit::default();
    audit.new_events(&fixture.cluster);
    let bulk = BulkRoutes::new(&fixture);
    let some_writes = wait_for_some_writes(&mut audit, &fixture);
    tokio::join!(bulk.create(0..300), some_writes);
    fixture.cluster.kill(CONTROLLER);
    let killed = Instant::now();
    let (were_all_accepted, _) = bulk.all_accepted().await;
    assert!(!were_all_accepted, "it was killed after it had written everything");

    wait_for_async("the bystander is served by the standby", async || {
        get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;
    eprintln!("served again after {:?}", killed.elapsed());
    wait_for_async("all routes are accepted", async || bulk.all_accepted().await.0.then_some(())).await;
    eprintln!("all routes accepted after {:?}", killed.elapsed());
    fixture.wait_for_attached_routes(301).await;
    assert_eq!(fixture.address("site", "web").await, address);
    assert!(fixture.log(STANDBY).contains("became the leader"));
}

/// Waits until some of the statuses are written.
async fn wait_for_some_writes(audit: &mut Audit, fixture: &Fixture) {
    let mut written = 0;
    wait_for_async("some statuses are written", async || {
        written += audit.writes(&fixture.cluster).len();
        (written > 20).then_some(())
    })
    .await;
}
