//! The time until many changed routes have their status.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use futures::{StreamExt, TryStreamExt, stream};
use kube::{
    Api, ResourceExt,
    api::{DynamicObject, Patch, PatchParams},
    runtime::{WatchStreamExt, watcher},
};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{
    CONCURRENCY, Stage,
    objects::{self, Kind},
};
use crate::Error;

/// The results, measured from the first change.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    /// Until the API server had acknowledged the last change.
    pub changed: Duration,
    /// Until the last status was written.
    pub settled: Duration,
}

/// Changes `routes` routes as fast as the API server allows, and waits for all statuses.
///
/// # Errors
/// If the API server rejects a change, or the statuses do not appear.
pub async fn measure(stage: &Stage, routes: usize) -> Result<Figures, Error> {
    let api = stage.api(Kind::HttpRoute).await?;
    let started = Instant::now();
    let change = |number: usize| {
        let (api, name) = (&api, objects::name(number));
        let matches = json!([{"path": {"type": "PathPrefix", "value": "/changed"}}]);
        let rule = json!([{"matches": matches, "backendRefs": [{"name": name, "port": 80}]}]);
        let patch = json!({"spec": {"rules": rule}});
        async move { api.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await.map(drop) }
    };
    stream::iter(0..routes).map(change).buffer_unordered(CONCURRENCY).try_collect::<()>().await?;
    let changed = started.elapsed();
    all_settled(stage, super::READY_TIMEOUT).await?;
    Ok(Figures { changed, settled: started.elapsed() })
}

/// Waits until every route has a status for its current generation. Their names are unique across namespaces.
pub(super) async fn all_settled(stage: &Stage, limit: Duration) -> Result<(), Error> {
    let mut pending_by_route: HashMap<String, bool> = HashMap::new();
    let routes: Api<DynamicObject> =
        Api::all_with(stage.cluster.client().await?, &Kind::HttpRoute.resource());
    let mut events = watcher(routes, watcher::Config::default()).default_backoff().boxed();
    let mut is_listed = false;
    let settled = async {
        while let Some(event) = events.next().await {
            match event {
                Ok(watcher::Event::Apply(route) | watcher::Event::InitApply(route)) => {
                    pending_by_route.insert(route.name_any(), is_pending(&route));
                }
                Ok(watcher::Event::InitDone) => is_listed = true,
                // The watcher restarts itself.
                Ok(_) | Err(_) => {}
            }
            if is_listed && !pending_by_route.values().any(|is_pending| *is_pending) {
                break;
            }
        }
    };
    let settled = timeout(limit, settled).await;
    let remaining = pending_by_route.values().filter(|is_pending| **is_pending).count();
    settled.map_err(|_| Error::Measurement(format!("{remaining} routes have no status after {limit:?}")))
}

fn is_pending(route: &DynamicObject) -> bool {
    let conditions = route.data.pointer("/status/parents/0/conditions").and_then(Value::as_array);
    let is_current = |condition: &Value| {
        condition.get("observedGeneration").and_then(Value::as_i64) == route.metadata.generation
            && condition.get("status").and_then(Value::as_str) == Some("True")
    };
    !conditions.is_some_and(|conditions| !conditions.is_empty() && conditions.iter().all(is_current))
}
