//! `status --mesh`: shows, for each node, which pods are enrolled in the service mesh and which failed to be.
//!
//! A pod is *enrolled* once the mesh's proxy on its node intercepts its traffic. Only those proxies know that, so each
//! is asked.

use std::fmt::Write;

use portcullis_cluster::{ConnectOptions, MeshProxyResponse, read_mesh_proxies};
use portcullis_controller_core::{FatalError, connect, runtime};
use portcullis_telemetry::{MeshReport, PodState, ReportedPod, escape};

/// The most pods that are listed by name, for each node and state.
const MAX_NAMED_PODS: usize = 10;

/// Asks the mesh's proxies about their pods, and renders their responses.
///
/// # Errors
/// If the cluster cannot be reached, or its pods cannot be listed.
pub fn mesh_nodes_text(access: &ConnectOptions) -> Result<String, FatalError> {
    let responses = runtime()?.block_on(async {
        let responses = read_mesh_proxies(&connect(access).await?).await;
        responses.map_err(|error| FatalError::new(format!("cannot list the mesh's proxies: {error}")))
    })?;
    Ok(text(responses))
}

fn text(mut responses: Vec<MeshProxyResponse>) -> String {
    if responses.is_empty() {
        return "The mesh has no proxy, so no call is intercepted: set the Helm value mesh.enabled.\n"
            .to_owned();
    }
    responses.sort_by(|one, other| one.node.cmp(&other.node));

    let mut text = String::new();
    for MeshProxyResponse { node, report } in responses {
        let report = report.and_then(|body| {
            serde_json::from_value(body).map_err(|error| format!("invalid report: {error}"))
        });
        let (summary, details) = match report {
            Ok(report) => summary_and_details(&report),
            Err(error) => (error, Vec::new()),
        };
        let _ = writeln!(text, "Mesh on node {}: {}", escape::line(&node), escape::line(&summary));
        for line in &details {
            let _ = writeln!(text, "  {}", escape::line(line));
        }
    }
    text
}

/// Returns a summary with the number of pods in each state, and a line for each listed pod. Failed pods come first.
fn summary_and_details(report: &MeshReport) -> (String, Vec<String>) {
    let mut counts = Vec::new();
    let mut details = Vec::new();
    for (state, name) in
        [(PodState::Failed, "failed"), (PodState::Pending, "pending"), (PodState::Enrolled, "enrolled")]
    {
        let in_state = report.pods.iter().filter(|pod| pod.state == state);
        let mut pods: Vec<String> = in_state.map(|pod| pod_line(name, pod)).collect();
        pods.sort();
        counts.push(format!("{} {name}", pods.len()));

        let omitted = pods.len().saturating_sub(MAX_NAMED_PODS);
        details.extend(pods.into_iter().take(MAX_NAMED_PODS));
        if omitted > 0 {
            details.push(format!("{name:<8}  {omitted} more"));
        }
    }
    (counts.join(", "), details)
}

fn pod_line(state_name: &str, pod: &ReportedPod) -> String {
    let reason = pod.reason.as_ref().map_or_default(|reason| format!(": {reason}"));
    format!("{state_name:<8}  {}/{}{reason}", pod.namespace, pod.name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_are_sorted_and_their_problems_come_first() {
        let pods = json!([
            {"namespace": "web", "name": "a", "state": "enrolled"},
            {"namespace": "web", "name": "b", "state": "failed", "reason": "two\nlines"},
        ]);
        let responses = vec![
            MeshProxyResponse { node: "two".into(), report: Err("forbidden".into()) },
            MeshProxyResponse { node: "one".into(), report: Ok(json!({"node": "one", "pods": pods})) },
        ];
        let expected = "Mesh on node one: 1 failed, 0 pending, 1 enrolled\n  failed    web/b: two\\nlines\n  enrolled  web/a\n\
                        Mesh on node two: forbidden\n";
        assert_eq!(text(responses), expected);
    }
}
