//! Controller restarts.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::get,
    fixture::{CONTROLLER, Fixture},
    many::BulkRoutes,
};

/// How many routes there are.
const ROUTES: usize = 1000;

/// While a controller starts, a client either cannot connect or gets the complete configuration, never one with
/// routes, endpoints or Services still missing.
#[tokio::test(flavor = "multi_thread")]
async fn a_starting_controller_never_serves_a_partial_configuration() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    let many = BulkRoutes::of(&fixture);
    many.create(0..ROUTES).await;
    fixture.attached(ROUTES + 1).await;
    for kill in [false, true] {
        match kill {
            true => fixture.cluster.kill(CONTROLLER),
            false => assert!(fixture.cluster.terminate(CONTROLLER)),
        }
        let ends = Arc::new(AtomicBool::new(false));
        let visits: Vec<_> = (0..4).map(|traffic| visit(&ends, &address, traffic)).collect();
        let began = Instant::now();
        fixture.start_controller();
        wait_for_async("the last route is served", async || {
            let host = format!("{}.example", ROUTES - 1);
            get(&address, &host, "/").await.ok().filter(|(status, _)| *status == 200)
        })
        .await;
        eprintln!("served {:?} after the start", began.elapsed());
        ends.store(true, Ordering::Relaxed);
        for visit in visits {
            let (refused, served, wrong) = visit.await.unwrap();
            eprintln!("{refused} connections were refused, {served} times a route");
            assert_eq!(wrong, Vec::<String>::new());
            assert!(refused > 0);
        }
    }
}

/// Requests each route in turn until stopped. Returns the numbers of refused connections and successes, and all
/// other results.
fn visit(
    ends: &Arc<AtomicBool>,
    address: &str,
    traffic: usize,
) -> tokio::task::JoinHandle<(usize, usize, Vec<String>)> {
    let (ends, address) = (Arc::clone(ends), address.to_owned());
    tokio::spawn(async move {
        let (mut refused, mut served, mut wrong) = (0, 0, Vec::new());
        for number in (0..ROUTES).cycle().skip(traffic * ROUTES / 4) {
            if ends.load(Ordering::Relaxed) {
                break;
            }
            match get(&address, &format!("{number}.example"), "/").await {
                Ok((200, _)) => served += 1,
                Ok((status, _)) => wrong.push(format!("{number}: {status}")),
                Err(error) if error.contains("refused") => refused += 1,
                Err(error) => wrong.push(format!("{number}: {error}")),
            }
            tokio::task::yield_now().await;
        }
        (refused, served, wrong)
    })
}
