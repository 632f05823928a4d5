//! The XMesh object, in which a mesh announces itself and its features.
//!
//! The object is created if it is absent. Its spec is never edited, and its status is written only if its
//! `controllerName` is ours. Source: GEP-3949.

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

/// How often the leader reads the object. We poll rather than watch, because the XMesh CRD may be absent now and be installed later.
const INTERVAL: Duration = Duration::from_secs(10);

/// What a mesh says about itself.
#[derive(Clone, Debug)]
pub struct MeshDescription {
    /// The name of the mesh's XMesh object.
    pub name: String,
    /// The mesh's `controllerName`.
    pub controller: &'static str,
    /// The names of the mesh's features, sorted.
    pub features: &'static [&'static str],
}

/// Keeps the XMesh up to date while this controller leads. Returns when the election ends.
pub async fn maintain_xmesh(client: Client, mesh: MeshDescription, mut leading: watch::Receiver<bool>) {
    let kind = GroupVersionKind::gvk(GATEWAY_API_EXPERIMENTAL, "v1alpha1", "XMesh");
    let resource = ApiResource::from_gvk_with_plural(&kind, "xmeshes");
    let api = Api::all_with(client, &resource);

    let mut last_problem = None;
    while leading.wait_for(|is_leader| *is_leader).await.is_ok() {
        let problem = match timeout(READ_TIMEOUT, reconcile(&api, &resource, &mesh)).await {
            Ok(Ok(())) => None,
            // The CRD is not installed.
            Ok(Err(kube::Error::Api(status))) if status.code == 404 => None,
            Ok(Err(error)) => Some(ApiError::from(error).to_string()),
            Err(_) => Some(format!("no response within {READ_TIMEOUT:?}")),
        };

        if problem != last_problem
            && let Some(problem) = &problem
        {
            tracing::warn!("cannot write XMesh {}: {problem}", mesh.name);
        }
        last_problem = problem;
        sleep(INTERVAL).await;
    }
}

/// Creates the XMesh if it is absent, and writes its status if that differs.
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

    let now = jiff::Timestamp::now().strftime("%FT%TZ").to_string();
    if let Some(status) = new_status(&object, mesh, &now) {
        let patch =
            json!({"metadata": {"resourceVersion": object.metadata.resource_version}, "status": status});
        api.patch_status(&mesh.name, &PatchParams::default(), &Patch::Merge(patch)).await?;
    }
    Ok(())
}

/// The status to write. `None` if the object is another controller's, or already has the right status.
fn new_status(object: &DynamicObject, mesh: &MeshDescription, now: &str) -> Option<Value> {
    let spec = object.data.get("spec")?;
    if spec.get("controllerName")? != mesh.controller {
        return None;
    }

    let live_status = object.data.get("status");
    let mut conditions = conditions_to_keep(live_status);
    match conditions.iter_mut().find(|condition| has_type(condition, "Accepted")) {
        Some(previous) => *previous = accepted_condition(object, Some(previous), now),
        None => conditions.push(accepted_condition(object, None, now)),
    }

    let features: Vec<Value> = mesh.features.iter().map(|name| json!({"name": name})).collect();
    let status = json!({"conditions": conditions, "supportedFeatures": features});
    if Some(&status) == live_status { None } else { Some(status) }
}

/// The condition `Accepted`. It keeps the transition time of the `previous` one if that has the same status.
fn accepted_condition(object: &DynamicObject, previous: Option<&Value>, now: &str) -> Value {
    let (status, reason, message) = match object.data.pointer("/spec/parametersRef") {
        None => ("True", "Accepted", "the mesh is accepted"),
        Some(_) => ("False", "InvalidParameters", "parametersRef is not supported"),
    };
    let unchanged = previous.filter(|previous| previous.get("status").is_some_and(|old| old == status));
    let since = unchanged.and_then(|previous| previous.get("lastTransitionTime")?.as_str());

    json!({
        "type": "Accepted", "status": status, "reason": reason, "message": message,
        "observedGeneration": object.metadata.generation.unwrap_or(1), "lastTransitionTime": since.unwrap_or(now),
    })
}

/// The existing conditions that the new status keeps. A merge patch replaces the whole list, so it must repeat them.
///
/// `Programmed` is dropped. The CRD adds it as a default, and nothing would ever update it.
fn conditions_to_keep(status: Option<&Value>) -> Vec<Value> {
    let live_conditions = status.and_then(|status| status.get("conditions")?.as_array());
    live_conditions
        .into_iter()
        .flatten()
        .filter(|condition| !has_type(condition, "Programmed"))
        .cloned()
        .collect()
}

fn has_type(condition: &Value, condition_type: &str) -> bool {
    condition.get("type").is_some_and(|written_type| written_type == condition_type)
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
