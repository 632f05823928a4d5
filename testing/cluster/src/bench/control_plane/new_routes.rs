//! The time from the API server's acknowledgement of a new route to its first 200.

use kube::api::PostParams;
use serde_json::{Value, json};

use super::{attached_routes, client::GatewayClient, response_header};
use crate::{
    Error,
    bench::{
        Stage,
        objects::{self, Kind},
        propagation::Figures,
    },
};

/// The Service of all these routes.
const SERVICE: &str = "shared";
/// The path that leads to it.
const PATH: &str = "/served";

/// Creates `routes` routes, each once the previous one is served, and then deletes them. Any response but 404 and 200 is
/// wrong. The Gateway has `other_routes` already.
///
/// # Errors
/// If the API server rejects a request, or a route is never served.
pub async fn measure(stage: &Stage, routes: usize, other_routes: usize) -> Result<Figures, Error> {
    let [backend, _] = stage.backends;
    stage.create(Kind::Service, [objects::service(SERVICE)]).await?;
    stage.create(Kind::EndpointSlice, [objects::endpoints(SERVICE, backend)]).await?;
    let api = stage.api(Kind::HttpRoute).await?;
    let mut client = GatewayClient::connect(stage.address).await?;
    // The names differ between measurements, so that no route of an earlier one can respond.
    let names: Vec<String> = (0..routes).map(|number| format!("new-{other_routes}-{number}")).collect();
    let mut figures = Figures { times: Vec::with_capacity(routes), answers: 0, wrong: Vec::new() };
    for name in &names {
        api.create(&PostParams::default(), &Kind::HttpRoute.object(route(name))?).await?;
        let success = client.wait_until_served(&objects::host(name), PATH).await?;
        figures.times.push(success.delay);
        figures.answers += success.responses;
        figures.wrong.extend(success.errors.iter().map(|status| format!("{name}: {status}")));
    }
    figures.times.sort();
    attached_routes::wait_for_count(stage, other_routes + routes).await?;
    stage.delete(Kind::HttpRoute, &names).await?;
    attached_routes::wait_for_count(stage, other_routes).await?;
    Ok(figures)
}

/// The second rule has no Service, so a proxy that gets it before the first responds with 500.
fn route(name: &str) -> Value {
    let added = json!([{"name": "x-bench", "value": name}]);
    let request_header = json!({"type": "RequestHeaderModifier", "requestHeaderModifier": {"add": added}});
    let rule = |prefix: &str, service: &str| {
        json!({
            "matches": [{"path": {"type": "PathPrefix", "value": prefix}}],
            "filters": [request_header, response_header(name)],
            "backendRefs": [{"name": service, "port": 80}],
        })
    };
    objects::route_with_rules(name, &json!([rule(PATH, SERVICE), rule("/", "absent")]))
}
