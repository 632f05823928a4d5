//! The controller under continuous route changes: no status is starved, and no memory leaks.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use kube::api::{Patch, PatchParams};
use portcullis_testkit::wait_for_async;
use serde_json::json;

use crate::controller::{
    client::get,
    fixture::{CONTROLLER, Fixture},
    many::BulkRoutes,
};

/// The pause between two changes.
const PERIOD: Duration = Duration::from_millis(5);

/// Routes get their status and are served while routes in another namespace change continuously. A controller that
/// waited for a quiet moment would never write.
#[tokio::test(flavor = "multi_thread")]
async fn continuous_changes_do_not_starve_other_routes() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    fixture.cluster.apply(OTHER_NAMESPACE).unwrap();
    let (should_stop, changes) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let churn = (0..4).map(|number| {
        let name = format!("busy-{number}");
        fixture.cluster.apply(&unrelated_route(&name)).unwrap();
        let routes = fixture.objects("v1", "HTTPRoute", "elsewhere");
        let (should_stop, changes) = (Arc::clone(&should_stop), Arc::clone(&changes));
        tokio::spawn(async move {
            while !should_stop.load(Ordering::Relaxed) {
                let host = format!("{}.elsewhere.example", changes.fetch_add(1, Ordering::Relaxed));
                let change = Patch::Merge(json!({"spec": {"hostnames": [host]}}));
                routes.patch(&name, &PatchParams::default(), &change).await.unwrap();
                tokio::time::sleep(PERIOD).await;
            }
        })
    });
    let churn: Vec<_> = churn.collect();
    let bulk = BulkRoutes::new(&fixture);
    wait_for_async("the changes have begun", async || changes.load(Ordering::Relaxed) > 30).await;
    bulk.create(0..300).await;
    wait_for_async("all routes are accepted", async || bulk.all_accepted().await.0.then_some(())).await;
    wait_for_async("the last is served", async || {
        get(&address, "299.example", "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;
    // Only now is there a quiet moment.
    should_stop.store(true, Ordering::Relaxed);
    for task in churn {
        task.await.unwrap();
    }
    // The routes that kept changing also get their status in the end.
    for number in 0..4 {
        fixture.accepted("elsewhere", &format!("busy-{number}")).await;
    }
    fixture.wait_for_attached_routes(301).await;
}

/// Deleting a route frees all state about it, including pending status writes.
#[tokio::test(flavor = "multi_thread")]
async fn creating_and_deleting_routes_leaks_no_memory() {
    let Some(mut fixture) = Fixture::start().await else { return };
    fixture.serve_site().await;
    let bulk = BulkRoutes::new(&fixture);
    let mut memory = Vec::new();
    for _ in 0..10 {
        bulk.create(0..300).await;
        fixture.wait_for_attached_routes(301).await;
        bulk.delete(0..300).await;
        fixture.wait_for_attached_routes(1).await;
        memory.push(fixture.cluster.resident_memory(CONTROLLER).unwrap());
    }
    eprintln!("{memory:?} bytes after each round");
    // Rounds differ by a megabyte or two, because the allocator maps and releases memory in blocks.
    let (first, last) = (memory[..3].iter().max().unwrap(), memory[7..].iter().min().unwrap());
    assert!(*last < first + (4 << 20), "{memory:?} bytes after each round");
}

const OTHER_NAMESPACE: &str = "apiVersion: v1
kind: Namespace
metadata: {name: elsewhere}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: elsewhere, name: web}
spec:
  gatewayClassName: portcullis
  listeners: [{name: http, protocol: HTTP, port: 80}]
";

/// A route that is unrelated to the site.
fn unrelated_route(name: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{namespace: elsewhere, name: {name}}}
spec:
  parentRefs: [{{name: web}}]
  hostnames: [{name}.elsewhere.example]
  rules: [{{backendRefs: [{{name: absent, port: 80}}]}}]
"
    )
}
