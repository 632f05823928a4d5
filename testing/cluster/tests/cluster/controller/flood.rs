//! Two thousand changes in a few seconds. `cargo xtask bench cluster` limits how long statuses take to settle.

use std::time::Instant;

use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::{TrafficLoop, get},
    fixture::Fixture,
    many::BulkRoutes,
    site::BYSTANDER,
};

/// After 2,000 creates, updates and deletes, every status is correct and exactly the remaining routes are served.
/// An unrelated route has no failed request.
#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_route_changes_converges_without_affecting_other_routes() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    let traffic = TrafficLoop::start(&address, BYSTANDER);
    let bulk = BulkRoutes::new(&fixture);
    let started = Instant::now();
    bulk.create(0..1000).await;
    // A third each is kept, changed and deleted. Some are changed before they are deleted.
    bulk.change((0..1000).filter(|number| number % 3 > 0).take(600)).await;
    bulk.delete((0..1000).filter(|number| number % 3 == 2).chain((0..201).step_by(3)).take(400)).await;
    let flood = started.elapsed();
    let changed = Instant::now();
    let remaining = wait_for_async("all routes are accepted", async || {
        let (all_accepted, count) = bulk.all_accepted().await;
        all_accepted.then_some(count)
    })
    .await;
    let settled = changed.elapsed();
    fixture.wait_for_attached_routes(remaining).await;
    eprintln!("flood in {flood:?}, all accepted {settled:?} later, attached {:?} later", changed.elapsed());
    let (failures, successes) = traffic.stop().await;
    eprintln!("{successes} correct responses meanwhile");
    assert_eq!((failures, successes > 20), (Vec::new(), true));
    // 1,000 created, less 400 deleted, plus the bystander route.
    assert_eq!(remaining, 601);
    for (host, expected) in [
        ("999.example", 200),
        ("997.changed.example", 404),
        ("1.changed.example", 200),
        ("1.example", 404),
        ("2.example", 404),
        ("2.changed.example", 404),
    ] {
        let (status, _) = get(&address, host, "/").await.unwrap();
        assert_eq!((host, status), (host, expected));
    }
}
