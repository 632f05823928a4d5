//! Other controllers write statuses too.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::controller::{
    client::get,
    fixture::{Fixture, condition_status, our_parent, status},
    site::{SITE, route},
};

/// The interval between the other controller's writes, short enough that ours always meet conflicts.
const PERIOD: Duration = Duration::from_millis(10);

/// The other controller's name.
const OTHER_CONTROLLER: &str = "example.com/rival";

/// Other controllers' status entries are preserved byte for byte, and ours stay current, against a writer that
/// never pauses and sometimes drops ours.
#[tokio::test(flavor = "multi_thread")]
async fn other_controllers_statuses_are_preserved_and_ours_stay_current() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    let routes = fixture.objects("v1", "HTTPRoute", SITE);
    let gateways = fixture.objects("v1", "Gateway", SITE);
    let route_writer = OtherController::start(routes.clone(), "bystander", other_controllers_entry);
    let gateway_writer = OtherController::start(gateways.clone(), "web", other_controllers_condition);

    for change in 0..10 {
        let host = format!("h{change}.example");
        fixture.cluster.apply(&route("bystander", &host)).unwrap();
        let changed = routes.get("bystander").await.unwrap().metadata.generation.unwrap();
        let is_current = |status: &Value| {
            let conditions = our_parent(status).and_then(|parent| parent["conditions"].as_array());
            conditions
                .is_some_and(|all| all.iter().all(|condition| condition["observedGeneration"] == changed))
        };
        fixture
            .wait_for_status(
                "HTTPRoute",
                SITE,
                "bystander",
                &format!("observed in generation {changed}"),
                is_current,
            )
            .await;
    }
    let label = json!({"spec": {"infrastructure": {"labels": {"changed": "yes"}}}});
    gateways.patch("web", &PatchParams::default(), &Patch::Merge(label)).await.unwrap();
    let changed = gateways.get("web").await.unwrap().metadata.generation.unwrap();
    let is_current = |status: &Value| {
        let conditions = status["conditions"].as_array().unwrap();
        let programmed = conditions.iter().find(|condition| condition["type"] == "Programmed");
        programmed.is_some_and(|found| found["observedGeneration"] == changed)
    };
    fixture.wait_for_status("Gateway", SITE, "web", "the status is updated", is_current).await;

    for writer in [route_writer, gateway_writer] {
        let (writes, losses) = writer.stop().await;
        eprintln!("{writes} writes by the other controller");
        assert_eq!((losses, writes > 20), (Vec::new(), true), "{writes} writes");
    }
    let route = fixture.accepted(SITE, "bystander").await;
    assert_eq!(status(&route)["parents"].as_array().unwrap().len(), 2, "one entry each");
    let gateway = gateways.get("web").await.unwrap();
    assert_eq!(condition_status(status(&gateway), "Programmed"), Some("True"));
    assert_policy_needs_room_in_ancestors(&fixture, &address).await;
}

/// If other controllers fill a policy's ancestor list, the policy is not in effect: its backend gets no traffic,
/// and the Gateway reports that until there is room.
async fn assert_policy_needs_room_in_ancestors(fixture: &Fixture, address: &str) {
    let policies = fixture.objects("v1", "BackendTLSPolicy", SITE);
    let fill = async |entries: usize| {
        let ancestors: Vec<Value> = (0..entries).map(ancestor).collect();
        let patch = Patch::Merge(json!({"status": {"ancestors": ancestors}}));
        policies.patch_status("full", &PatchParams::default(), &patch).await.unwrap();
    };
    // It targets nothing at first, so that we add no entry before the list is full.
    fixture.cluster.apply(&policy("nothing")).unwrap();
    // 16 is the most ancestors that the API allows.
    fill(16).await;
    fixture.cluster.apply(&policy("echo")).unwrap();
    let is_reported =
        |status: &Value| condition_status(status, "portcullis.dev/PolicyNotApplied") == Some("True");
    fixture.wait_for_status("Gateway", SITE, "web", "reporting PolicyNotApplied", is_reported).await;
    let status_code = get(address, "h9.example", "/").await.unwrap().0;
    let policy = policies.get("full").await.unwrap();
    let entries = status(&policy)["ancestors"].as_array().unwrap();
    assert_eq!((status_code, entries.len()), (500, 16));
    assert!(entries.iter().all(|entry| entry["controllerName"] == OTHER_CONTROLLER), "{entries:?}");

    fill(15).await;
    let listed = |status: &Value| {
        let entries = status["ancestors"].as_array();
        entries.is_some_and(|entries| entries.iter().any(|entry| entry["ancestorRef"]["name"] == "web"))
    };
    fixture.wait_for_status("BackendTLSPolicy", SITE, "full", "in effect", listed).await;
    let is_not_reported =
        |status: &Value| condition_status(status, "portcullis.dev/PolicyNotApplied").is_none();
    fixture.wait_for_status("Gateway", SITE, "web", "free of PolicyNotApplied", is_not_reported).await;
}

fn policy(target: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {{namespace: {SITE}, name: full}}
spec:
  targetRefs: [{{group: '', kind: Service, name: {target}}}]
  validation: {{hostname: echo.example, wellKnownCACertificates: System}}
"
    )
}

fn ancestor(index: usize) -> Value {
    json!({
        "ancestorRef": {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": format!("other-{index}")},
        "controllerName": OTHER_CONTROLLER,
        "conditions": [condition("Accepted", 1)],
    })
}

/// A writer that continuously reads, checks and updates a status, with optimistic concurrency as controllers must.
struct OtherController {
    should_stop: Arc<AtomicBool>,
    task: JoinHandle<(usize, Vec<String>)>,
}

impl OtherController {
    /// `part` returns the writer's own part of a status. Given a write number, it first updates that part.
    fn start(
        objects: Api<DynamicObject>,
        name: &'static str,
        part: fn(&mut Value, Option<usize>) -> Value,
    ) -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        let stop_flag = Arc::clone(&should_stop);
        let task = tokio::spawn(async move {
            let (mut writes, mut losses) = (0, Vec::new());
            let mut last_written = None;
            while !stop_flag.load(Ordering::Relaxed) {
                tokio::time::sleep(PERIOD).await;
                let mut object = objects.get(name).await.unwrap();
                let status = object.data.get_mut("status").unwrap();
                let found = part(status, None);
                if last_written.as_ref().is_some_and(|last_written| *last_written != found) {
                    losses.push(format!("{last_written:?} became {found}"));
                }
                let expected = part(status, Some(writes));
                let written = objects.replace_status(name, &PostParams::default(), &object).await;
                match written {
                    Ok(_) => (last_written, writes) = (Some(expected), writes + 1),
                    Err(kube::Error::Api(error_status)) if error_status.code == 409 => {}
                    Err(error) => panic!("{error}"),
                }
            }
            (writes, losses)
        });
        Self { should_stop, task }
    }

    /// Stops the writer. Returns the number of writes and a description of those that were lost.
    async fn stop(self) -> (usize, Vec<String>) {
        self.should_stop.store(true, Ordering::Relaxed);
        self.task.await.unwrap()
    }
}

/// Another controller's entry for the same parent. Every twentieth write drops all other entries.
fn other_controllers_entry(status: &mut Value, write: Option<usize>) -> Value {
    let parents = status["parents"].as_array_mut().unwrap();
    let index = parents.iter().position(|parent| parent["controllerName"] == OTHER_CONTROLLER);
    let Some(write) = write else { return index.map_or(Value::Null, |index| parents[index].clone()) };
    let entry = json!({
        "parentRef": {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web"},
        "controllerName": OTHER_CONTROLLER,
        "conditions": [condition("Accepted", write), condition("example.com/Odd", write)],
    });
    match index {
        _ if write % 20 == 19 => *parents = vec![entry.clone()],
        Some(index) => parents[index] = entry.clone(),
        None => parents.insert(0, entry.clone()),
    }
    entry
}

/// Conditions of unknown types on a Gateway and its listener.
fn other_controllers_condition(status: &mut Value, write: Option<usize>) -> Value {
    let parts = ["/conditions", "/listeners/0/conditions"].map(|at| {
        let Some(conditions) = status.pointer_mut(at).and_then(Value::as_array_mut) else {
            return Value::Null;
        };
        let index = conditions.iter().position(|condition| condition["type"] == "example.com/Odd");
        let Some(write) = write else { return index.map_or(Value::Null, |index| conditions[index].clone()) };
        let condition = condition("example.com/Odd", write);
        match index {
            Some(index) => conditions[index] = condition.clone(),
            None => conditions.insert(0, condition.clone()),
        }
        condition
    });
    parts.into_iter().collect()
}

fn condition(name: &str, write: usize) -> Value {
    json!({
        "type": name, "status": "Unknown", "reason": "Counting", "message": format!("write {write}\u{2003}\u{e9}"),
        "lastTransitionTime": "2020-01-01T00:00:00Z", "observedGeneration": write,
    })
}
