//! Computes a pod's status from its runtime state.

mod conditions;
mod containers;
mod writing;

use std::net::IpAddr;

use jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::{Container, HostIP, Pod, PodCondition, PodIP, PodSpec, PodStatus},
    apimachinery::pkg::apis::meta::v1::Time,
};

use super::state::{ContainerRecord, Phase, State};

pub(crate) use writing::{keep_updated, write};

/// The pod's status at `now`. An unchanged condition keeps its transition time.
fn status(pod: &Pod, before: &[PodCondition], state: &State, hosts: &[IpAddr], now: Timestamp) -> PodStatus {
    let spec = pod.spec.clone().unwrap_or_default();
    let statuses = |containers: &[Container]| {
        let each = containers.iter().filter_map(|container| {
            state.containers.get(&container.name).map(|record| containers::status(container, record))
        });
        Some(each.collect::<Vec<_>>()).filter(|statuses| !statuses.is_empty())
    };
    let pod_ips: Vec<_> = state.addresses.iter().map(|ip| PodIP { ip: ip.to_string() }).collect();
    PodStatus {
        phase: Some(phase(&spec, state).to_owned()),
        conditions: Some(conditions::conditions(pod, &spec, before, state, now)),
        container_statuses: statuses(&spec.containers),
        init_container_statuses: statuses(spec.init_containers.as_deref().unwrap_or_default()),
        host_ip: hosts.first().map(IpAddr::to_string),
        host_ips: Some(hosts.iter().map(|ip| HostIP { ip: ip.to_string() }).collect()),
        pod_ip: state.addresses.first().map(IpAddr::to_string),
        pod_ips: (!pod_ips.is_empty()).then_some(pod_ips),
        start_time: Some(whole_seconds(state.start)),
        observed_generation: pod.metadata.generation,
        ..PodStatus::default()
    }
}

/// API timestamps have no fractional seconds.
fn whole_seconds(time: Timestamp) -> Time {
    Time(Timestamp::from_second(time.as_second()).unwrap_or(time))
}

/// Source: `PodStatus.phase` field documentation.
fn phase(spec: &PodSpec, state: &State) -> &'static str {
    let records = |containers: &[Container]| -> Vec<&ContainerRecord> {
        containers.iter().filter_map(|container| state.containers.get(&container.name)).collect()
    };
    let main = records(&spec.containers);
    let init = records(spec.init_containers.as_deref().unwrap_or_default());
    if init.iter().any(|record| failed(record)) {
        return "Failed";
    }
    if !main.is_empty() && main.iter().all(|record| record.finished) {
        return if main.iter().any(|record| failed(record)) { "Failed" } else { "Succeeded" };
    }
    let ran =
        |record: &&ContainerRecord| !matches!(record.phase, Phase::Waiting { .. }) || record.last.is_some();
    if main.iter().any(ran) { "Running" } else { "Pending" }
}

/// Whether a container has failed and will not be restarted.
fn failed(record: &ContainerRecord) -> bool {
    record.finished && matches!(&record.phase, Phase::Termination(ended) if !ended.succeeded())
}

/// Whether an init container is a sidecar (`Container.restartPolicy: Always`).
pub(crate) fn is_sidecar(container: &Container) -> bool {
    container.restart_policy.as_deref() == Some("Always")
}

/// Whether an init container lets the next one start.
pub(crate) fn is_passed(container: &Container, record: &ContainerRecord) -> bool {
    if is_sidecar(container) {
        record.started
    } else {
        matches!(&record.phase, Phase::Termination(ended) if ended.succeeded())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::node::state::{Preparation, Termination};

    fn pod() -> Pod {
        serde_json::from_value(json!({
            "metadata": {"name": "p", "namespace": "n", "generation": 3},
            "spec": {
                "containers": [{"name": "a", "image": "i"}, {"name": "b", "image": "i"}],
                "initContainers": [{"name": "first", "image": "i"}],
            },
        }))
        .unwrap()
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn ended(code: i32) -> Phase {
        Phase::Termination(Termination {
            code,
            signal: None,
            reason: if code == 0 { "Completed" } else { "Error" },
            message: String::new(),
            started: at(10),
            finished: at(20),
            id: "process://u/a/0".to_owned(),
        })
    }

    fn state(change: impl FnOnce(&mut State)) -> State {
        let mut state = State::new(&pod(), at(1));
        change(&mut state);
        state
    }

    fn set(state: &mut State, name: &str, change: impl FnOnce(&mut ContainerRecord)) {
        change(state.containers.get_mut(name).unwrap());
    }

    fn running(state: &mut State, ready: bool) {
        state.preparation = Preparation::Ready;
        state.addresses = vec![[10, 244, 0, 7].into()];
        set(state, "first", |record| (record.phase, record.finished) = (ended(0), true));
        for name in ["a", "b"] {
            set(state, name, |record| {
                record.phase = Phase::Running { since: at(30) };
                (record.started, record.ready) = (true, ready);
            });
        }
    }

    fn compute(state: &State) -> Value {
        let status = status(&pod(), &[], state, &[[10, 244, 0, 1].into()], at(100));
        serde_json::to_value(status).unwrap()
    }

    fn conditions(status: &Value) -> Vec<(String, String)> {
        let conditions = status["conditions"].as_array().unwrap().iter();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        conditions.map(|condition| (text(&condition["type"]), text(&condition["status"]))).collect()
    }

    #[test]
    fn a_new_pod_is_pending_and_reports_what_is_missing() {
        let waiting = Preparation::Waiting("volume \"v\": secret \"s\" not found".to_owned());
        let status = compute(&state(|state| state.preparation = waiting));
        assert_eq!(status["phase"], "Pending");
        assert_eq!(status["hostIP"], "10.244.0.1");
        assert_eq!(status["startTime"], "1970-01-01T00:00:01Z");
        assert_eq!(status["observedGeneration"], 3);
        assert_eq!(status.get("podIP"), None);
        let expected = [
            ("PodReadyToStartContainers", "False"),
            ("Initialized", "False"),
            ("Ready", "False"),
            ("ContainersReady", "False"),
            ("PodScheduled", "True"),
        ];
        let expected = expected.map(|(kind, status)| (kind.to_owned(), status.to_owned()));
        assert_eq!(conditions(&status), expected);
        let first = &status["conditions"][0];
        assert_eq!(first["message"], "volume \"v\": secret \"s\" not found");
        assert_eq!(status["containerStatuses"][0]["state"]["waiting"]["reason"], "PodInitializing");
        assert_eq!(status["initContainerStatuses"][0]["state"]["waiting"]["reason"], "ContainerCreating");
    }

    #[test]
    fn a_pod_with_every_container_ready_is_ready() {
        let status = compute(&state(|state| running(state, true)));
        assert_eq!(status["phase"], "Running");
        assert_eq!(status["podIP"], "10.244.0.7");
        assert_eq!(status["podIPs"], json!([{"ip": "10.244.0.7"}]));
        assert!(conditions(&status).iter().all(|(_, status)| status == "True"));
        let container = &status["containerStatuses"][0];
        assert_eq!(container["ready"], true);
        assert_eq!(container["state"]["running"]["startedAt"], "1970-01-01T00:00:30Z");
    }

    #[test]
    fn an_unready_container_is_named() {
        let status = compute(&state(|state| {
            running(state, true);
            set(state, "b", |record| record.ready = false);
        }));
        let ready = &status["conditions"][2];
        assert_eq!(ready["status"], "False");
        assert_eq!(ready["reason"], "ContainersNotReady");
        assert_eq!(ready["message"], "containers with unready status: [b]");
    }

    #[test]
    fn the_phase_follows_from_how_containers_ended() {
        let finished = |a, b| {
            compute(&state(|state| {
                running(state, false);
                set(state, "a", |record| (record.phase, record.finished) = (ended(a), true));
                set(state, "b", |record| (record.phase, record.finished) = (ended(b), true));
            }))["phase"]
                .clone()
        };
        assert_eq!(finished(0, 0), "Succeeded");
        assert_eq!(finished(0, 1), "Failed");
        let crashed = compute(&state(|state| {
            running(state, false);
            set(state, "a", |record| record.phase = ended(1));
        }));
        assert_eq!(crashed["phase"], "Running", "it will be started again");
        assert_eq!(crashed["containerStatuses"][0]["state"]["terminated"]["exitCode"], 1);
        let init = compute(&state(|state| {
            set(state, "first", |record| (record.phase, record.finished) = (ended(2), true));
        }));
        assert_eq!(init["phase"], "Failed");
    }

    #[test]
    fn a_transition_keeps_its_time_until_the_next() {
        let ready = state(|state| running(state, true));
        let before = status(&pod(), &[], &ready, &[], at(100)).conditions.unwrap();
        let mut later = state(|state| running(state, true));
        set(&mut later, "a", |record| record.ready = false);
        let after = status(&pod(), &before, &later, &[], at(200));
        let after = serde_json::to_value(after).unwrap();
        let time = |index: usize| after["conditions"][index]["lastTransitionTime"].clone();
        assert_eq!(time(0), "1970-01-01T00:01:40Z");
        assert_eq!(time(2), "1970-01-01T00:03:20Z");
    }

    #[test]
    fn a_container_that_ran_under_a_previous_node_counts_as_restarted() {
        let mut pod = pod();
        let before = json!({"containerStatuses": [
            {"name": "a", "image": "i", "imageID": "", "ready": true, "restartCount": 2, "containerID": "process://x"},
            {"name": "b", "image": "i", "imageID": "", "ready": false, "restartCount": 0},
        ]});
        pod.status = Some(serde_json::from_value(before).unwrap());
        let state = State::new(&pod, at(1));
        let restarts = |name: &str| state.containers[name].restarts;
        assert_eq!((restarts("a"), restarts("b"), restarts("first")), (3, 0, 0));
    }
}
