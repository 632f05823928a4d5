//! The XMesh object, in which a mesh announces itself and its features.
//!
//! Source: GEP-3949. It is created if it is absent, its spec is never edited, and its status is written only if its
//! `controllerName` is ours.

use std::time::Duration;

use kube::api::{DynamicObject, Patch, PatchParams, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Api, Client};
use portcullis_api::kind::GATEWAY_API_EXPERIMENTAL;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::limits::READ_TIMEOUT;
use crate::requests::ApiError;

/// How often the leader looks at the object. Its CRD may be installed at any time, so it is not watched.
const INTERVAL: Duration = Duration::from_secs(10);

/// What a mesh says about itself.
#[derive(Clone, Debug)]
pub struct MeshDescription {
    /// The name of its XMesh.
    pub name: String,
    /// Its `controllerName`.
    pub controller: &'static str,
    /// The names of its features, sorted.
    pub features: &'static [&'static str],
}

/// Keeps the XMesh up to date while this controller leads. It ends when the election does.
pub async fn maintain_xmesh(client: Client, mesh: MeshDescription, mut leading: watch::Receiver<bool>) {
    let kind = GroupVersionKind::gvk(GATEWAY_API_EXPERIMENTAL, "v1alpha1", "XMesh");
    let resource = ApiResource::from_gvk_with_plural(&kind, "xmeshes");
    let (api, mut last_problem) = (Api::all_with(client, &resource), None);
    while leading.wait_for(|is_leader| *is_leader).await.is_ok() {
        let problem = match timeout(READ_TIMEOUT, reconcile(&api, &resource, &mesh)).await {
            Ok(Ok(())) => None,
            // The CRD is not installed.
            Ok(Err(kube::Error::Api(status))) if status.code == 404 => None,
            Ok(Err(error)) => Some(ApiError::from(error).to_string()),
            Err(_) => Some(format!("no response within {READ_TIMEOUT:?}")),
        };
        if let Some(problem) = problem.as_ref().filter(|_| problem != last_problem) {
            tracing::warn!("cannot write XMesh {}: {problem}", mesh.name);
        }
        last_problem = problem;
        sleep(INTERVAL).await;
    }
}

async fn reconcile(
    api: &Api<DynamicObject>,
    resource: &ApiResource,
    mesh: &MeshDescription,
) -> kube::Result<()> {
    let object = match api.get_opt(&mesh.name).await? {
        Some(object) => object,
        None => {
            let new = DynamicObject::new(&mesh.name, resource)
                .data(json!({"spec": {"controllerName": mesh.controller}}));
            api.create(&PostParams::default(), &new).await?
        }
    };
    if let Some(status) = new_status(&object, mesh, &jiff::Timestamp::now().strftime("%FT%TZ").to_string()) {
        let patch =
            json!({"metadata": {"resourceVersion": object.metadata.resource_version}, "status": status});
        api.patch_status(&mesh.name, &PatchParams::default(), &Patch::Merge(patch)).await?;
    }
    Ok(())
}

/// `None` if the object is another controller's, or has the right status.
fn new_status(object: &DynamicObject, mesh: &MeshDescription, now: &str) -> Option<Value> {
    let (spec, written) = (object.data.get("spec")?, object.data.get("status"));
    (spec.get("controllerName")? == mesh.controller).then_some(())?;
    let (status, reason, message) = match spec.get("parametersRef") {
        None => ("True", "Accepted", "the mesh is accepted"),
        Some(_) => ("False", "InvalidParameters", "parametersRef is not supported"),
    };
    let mut conditions = conditions_to_keep(written);
    let position = conditions.iter().position(|condition| has_type(condition, "Accepted"));
    let since = position
        .and_then(|position| conditions.get(position))
        .filter(|old| old.get("status").is_some_and(|old| old == status))
        .and_then(|old| old.get("lastTransitionTime")?.as_str());
    let accepted = json!({
        "type": "Accepted", "status": status, "reason": reason, "message": message,
        "observedGeneration": object.metadata.generation.unwrap_or(1), "lastTransitionTime": since.unwrap_or(now),
    });
    match position.and_then(|position| conditions.get_mut(position)) {
        Some(old) => *old = accepted,
        None => conditions.push(accepted),
    }
    let features: Vec<Value> = mesh.features.iter().map(|name| json!({"name": name})).collect();
    Some(json!({"conditions": conditions, "supportedFeatures": features})).filter(|new| Some(new) != written)
}

/// The written conditions, which a merge patch must repeat. `Programmed` is only a default of the CRD, which nothing updates.
fn conditions_to_keep(status: Option<&Value>) -> Vec<Value> {
    let written = status.and_then(|status| status.get("conditions")?.as_array());
    written.into_iter().flatten().filter(|condition| !has_type(condition, "Programmed")).cloned().collect()
}

fn has_type(condition: &Value, condition_type: &str) -> bool {
    condition.get("type").is_some_and(|found| found == condition_type)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status_of(spec: &Value, status: Option<&Value>, now: &str) -> Option<Value> {
        let object =
            serde_json::from_value(json!({"metadata": {"generation": 2}, "spec": spec, "status": status}))
                .unwrap();
        new_status(
            &object,
            &MeshDescription { name: "m".into(), controller: "a.test/b", features: &["Mesh"] },
            now,
        )
    }

    #[test]
    fn the_status_is_written_once_and_only_for_our_controller() {
        let ours = json!({"controllerName": "a.test/b"});
        let first = status_of(&ours, None, "then").unwrap();
        assert_eq!(first["supportedFeatures"], json!([{"name": "Mesh"}]));
        assert_eq!(
            [&first["conditions"][0]["status"], &first["conditions"][0]["observedGeneration"]],
            [&json!("True"), &json!(2)]
        );
        assert_eq!(status_of(&ours, Some(&first), "now"), None);
        assert_eq!(status_of(&json!({"controllerName": "other.test/b"}), None, "now"), None);
        let rejected =
            status_of(&json!({"controllerName": "a.test/b", "parametersRef": {}}), Some(&first), "now")
                .unwrap();
        let condition = &rejected["conditions"][0];
        assert_eq!([&condition["reason"], &condition["lastTransitionTime"]], ["InvalidParameters", "now"]);
    }

    #[test]
    fn conditions_of_other_types_are_kept() {
        let ours = json!({"controllerName": "a.test/b"});
        let foreign = json!({"type": "example.com/Audited", "status": "True", "lastTransitionTime": "then"});
        let written = json!({"conditions": [foreign, {"type": "Accepted", "status": "Unknown"}]});
        let status = status_of(&ours, Some(&written), "now").unwrap();
        assert_eq!(status["conditions"][0], foreign);
        assert_eq!(status["conditions"][1]["lastTransitionTime"], "now");
        assert_eq!(status_of(&ours, Some(&status), "later"), None);
    }
}
