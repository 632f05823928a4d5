//! Many routes in many namespaces, which keep changing.

use std::{convert::Infallible, pin::pin, time::Duration};

use futures::future::{Either, select};
use kube::{
    Api, Client,
    api::{DynamicObject, Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::time::interval;

use super::{client::GatewayClient, response_header};
use crate::{
    Error,
    bench::{
        READY_TIMEOUT, Stage,
        objects::{self, Kind},
        settling,
    },
};

/// As in the original.
const ROUTES_PER_NAMESPACE: usize = 100;
/// The time between two changes of routes, as in the original. Endpoints change half as often.
const CHANGE_INTERVAL: Duration = Duration::from_secs(1);

/// Creates `routes` routes, each with a Service and an endpoint. Waits until each has its status and responds with 200.
///
/// # Errors
/// If the API server rejects an object, or a route gets no status or is never served.
pub async fn create(stage: &Stage, routes: usize) -> Result<(), Error> {
    let [backend, _] = stage.backends;
    let manifest = |number| {
        format!("---\n{{apiVersion: v1, kind: Namespace, metadata: {{name: {}}}}}\n", namespace(number))
    };
    stage.cluster.apply(&(0..routes).step_by(ROUTES_PER_NAMESPACE).map(manifest).collect::<String>())?;
    for first in (0..routes).step_by(ROUTES_PER_NAMESPACE) {
        let names: Vec<String> = (first..routes).take(ROUTES_PER_NAMESPACE).map(objects::name).collect();
        let namespace = namespace(first);
        let services = names.iter().map(|name| objects::service(name));
        stage.create_in(&namespace, Kind::Service, services).await?;
        let slices = names.iter().map(|name| objects::endpoints(name, backend));
        stage.create_in(&namespace, Kind::EndpointSlice, slices).await?;
        let routes = names.iter().map(|name| objects::route(name, name));
        stage.create_in(&namespace, Kind::HttpRoute, routes).await?;
    }
    settling::all_settled(stage, READY_TIMEOUT).await?;
    let mut client = GatewayClient::connect(stage.address).await?;
    for number in 0..routes {
        client.wait_until_served(&objects::host(&objects::name(number)), "/").await?;
    }
    Ok(())
}

/// Runs `work` while the `routes` routes of [`create`] and their endpoints change. A second call would start with the same
/// changes, which then change nothing.
///
/// # Errors
/// If `work` fails, or the API server rejects a change.
pub async fn while_changing<T>(
    stage: &Stage,
    routes: usize,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    match select(pin!(work), pin!(keep_changing(stage, routes))).await {
        Either::Left((result, _)) => result,
        Either::Right((Err(error), _)) => Err(error),
    }
}

async fn keep_changing(stage: &Stage, routes: usize) -> Result<Infallible, Error> {
    let client = stage.cluster.client().await?;
    let [first_backend, second_backend] = stage.backends;
    let mut ticks = interval(CHANGE_INTERVAL);
    // Each pass over the routes moves their endpoints to the other backend.
    let mut backends = [second_backend, first_backend];
    let mut pass: u64 = 0;
    loop {
        let [backend, _] = backends;
        for number in 0..routes.max(1) {
            ticks.tick().await;
            let backend_refs = json!([{"name": objects::name(number), "port": 80}]);
            let rules =
                json!([{"filters": [response_header(&pass.to_string())], "backendRefs": backend_refs}]);
            patch(&client, Kind::HttpRoute, number, json!({"spec": {"rules": rules}})).await?;
            if number % 2 == 0 {
                patch(&client, Kind::EndpointSlice, number, json!({"ports": objects::ports(backend)}))
                    .await?;
            }
        }
        backends.reverse();
        pass += 1;
    }
}

/// Changes an object of the route with this number.
async fn patch(client: &Client, kind: Kind, number: usize, change: Value) -> Result<(), Error> {
    let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), &namespace(number), &kind.resource());
    api.patch(&objects::name(number), &PatchParams::default(), &Patch::Merge(change)).await?;
    Ok(())
}

/// The namespace of the route with this number.
fn namespace(number: usize) -> String {
    format!("team-{}", number / ROUTES_PER_NAMESPACE)
}
