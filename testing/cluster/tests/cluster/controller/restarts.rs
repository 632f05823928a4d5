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
    let bulk = BulkRoutes::new(&fixture);
    bulk.create(0..ROUTES).await;
    fixture.wait_for_attached_routes(ROUTES + 1).await;
    for kill in [false, true] {
        match kill {
            true => fixture.cluster.kill(CONTROLLER),
            false => assert!(fixture.cluster.terminate(CONTROLLER)),
        }
        let should_stop = Arc::new(AtomicBool::new(false));
        let clients: Vec<_> =
            (0..4).map(|client_index| spawn_client(&should_stop, &address, client_index)).collect();
        let began = Instant::now();
        fixture.start_controller();
        wait_for_async("the last route is served", async || {
            let host = format!("{}.example", ROUTES - 1);
            get(&address, &host, "/").await.ok().filter(|(status, _)| *status == 200)
        })
        .await;
        eprintln!("served {:?} after the start", began.elapsed());
        should_stop.store(true, Ordering::Relaxed);
        for task in clients {
            let (refused, served, failures) = task.await.unwrap();
            eprintln!("{refused} connections were refused, {served} requests were served");
            assert_eq!(failures, Vec::<String>::new());
            assert!(refused > 0);
        }
    }
}

/// Requests each route in turn until stopped. Returns the numbers of refused connections and successes, and all
/// other results.
fn spawn_client(
    should_stop: &Arc<AtomicBool>,
    address: &str,
    client_index: usize,
) -> tokio::task::JoinHandle<(usize, usize, Vec<String>)> {
    let (should_stop, address) = (Arc::clone(should_stop), address.to_owned());
    tokio::spawn(async move {
        let (mut refused, mut served, mut failures) = (0, 0, Vec::new());
        for number in (0..ROUTES).cycle().skip(client_index * ROUTES / 4) {
            if should_stop.load(Ordering::Relaxed) {
                break;
            }
            match get(&address, &format!("{number}.example"), "/").await {
                Ok((200, _)) => served += 1,
                Ok((status, _)) => failures.push(format!("{number}: {status}")),
                Err(error) if error.contains("refused") => refused += 1,
                Err(error) => failures.push(format!("{number}: {error}")),
            }
            tokio::task::yield_now().await;
        }
        (refused, served, failures)
    })
}
