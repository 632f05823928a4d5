//! Bulk changes to routes for other tests. Route N serves the host `N.example`.

use futures::{StreamExt, TryStreamExt, stream};
use kube::{
    Api,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::controller::{
    fixture::{Fixture, our_parent, status},
    site::SITE,
};

/// The number of concurrent requests.
const CONCURRENCY: usize = 16;

/// Creates, changes and deletes the site's routes in bulk.
pub(crate) struct BulkRoutes {
    routes: Api<DynamicObject>,
}

impl BulkRoutes {
    pub(crate) fn new(fixture: &Fixture) -> Self {
        Self { routes: fixture.objects("v1", "HTTPRoute", SITE) }
    }

    pub(crate) async fn create(&self, numbers: impl IntoIterator<Item = usize>) {
        self.for_each_route(numbers, async |number| {
            let route = json!({
                "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
                "metadata": {"namespace": SITE, "name": name(number)},
                "spec": {
                    "parentRefs": [{"name": "web"}],
                    "hostnames": [format!("{number}.example")],
                    "rules": [{"backendRefs": [{"name": "echo", "port": 80}]}],
                },
            });
            let route = serde_json::from_value(route).unwrap();
            self.routes.create(&PostParams::default(), &route).await.map(drop)
        })
        .await;
    }

    /// Moves routes to another host.
    pub(crate) async fn change(&self, numbers: impl IntoIterator<Item = usize>) {
        self.for_each_route(numbers, async |number| {
            let change = json!({"spec": {"hostnames": [format!("{number}.changed.example")]}});
            let change = Patch::Merge(change);
            self.routes.patch(&name(number), &PatchParams::default(), &change).await.map(drop)
        })
        .await;
    }

    pub(crate) async fn delete(&self, numbers: impl IntoIterator<Item = usize>) {
        self.for_each_route(numbers, async |number| {
            self.routes.delete(&name(number), &DeleteParams::default()).await.map(drop)
        })
        .await;
    }

    /// Whether all of the site's routes are accepted in their current generation, and how many there are.
    pub(crate) async fn all_accepted(&self) -> (bool, usize) {
        let all = self.routes.list(&ListParams::default()).await.unwrap();
        (all.items.iter().all(is_accepted_and_current), all.items.len())
    }

    async fn for_each_route(
        &self,
        numbers: impl IntoIterator<Item = usize>,
        send: impl AsyncFn(usize) -> Result<(), kube::Error>,
    ) {
        let requests = stream::iter(numbers).map(|number| send(number)).buffer_unordered(CONCURRENCY);
        requests.try_collect::<Vec<()>>().await.unwrap();
    }
}

fn name(number: usize) -> String {
    format!("route-{number:04}")
}

fn is_accepted_and_current(route: &DynamicObject) -> bool {
    let conditions = our_parent(status(route)).and_then(|parent| parent["conditions"].as_array());
    let is_true_and_current = |condition: &Value| {
        condition["status"] == "True" && condition["observedGeneration"] == route.metadata.generation.unwrap()
    };
    conditions.is_some_and(|all| all.len() == 2 && all.iter().all(is_true_and_current))
}
