//! Envoy has a filter chain and a route table for each host. A change replaces one small table, by RDS from a file.

use std::net::SocketAddr;

use serde_json::{Value, json};
use xtask::process::Failure;

use super::site::{CHANGING_HOST, EVENT_SERVICE, EdgeSite, Host, SERVICES, replace};
use crate::bench::harness::{Core, Harness, ServerSlot, write};
use crate::bench::server::Server;

const TYPES: &str = "type.googleapis.com/envoy";
const CHANGING_FILE: &str = "changing.json";

pub(super) fn start(harness: &Harness, site: &EdgeSite) -> Result<Server, Failure> {
    let slot = harness.slot()?;
    write_changing_route(&slot, 0)?;
    let source = json!({"path_config_source": {"path": slot.folder.join(CHANGING_FILE)}});
    let rds = json!({"route_config_name": CHANGING_HOST, "config_source": source});
    let mut chains = vec![filter_chain(&site.changing, "rds", &rds)];
    for host in &site.hosts {
        let routes: Vec<Value> = host.routes.iter().map(|one| route(&one.prefix, one.service)).collect();
        let table = json!({"virtual_hosts": [{"name": host.name, "domains": [host.name], "routes": routes}]});
        chains.push(filter_chain(host, "route_config", &table));
    }

    let inspector =
        json!({"@type": format!("{TYPES}.extensions.filters.listener.tls_inspector.v3.TlsInspector")});
    let listener = json!({
        "name": "edge",
        "address": address(slot.address()),
        "listener_filters": [{"name": "inspector", "typed_config": inspector}],
        "filter_chains": chains,
    });
    let clusters: Vec<Value> = SERVICES.map(|service| cluster(site, service)).collect();
    let bootstrap = json!({
        "node": {"id": "edge", "cluster": "edge"},
        "static_resources": {"listeners": [listener], "clusters": clusters},
    });

    let mut command = Core::Both.command(portcullis_envoy::program().map_err(Failure::other)?);
    command.args(["--concurrency", &site.workers.to_string(), "--disable-hot-restart", "-l", "error"]);
    command.arg("-c").arg(write(slot.folder.join("envoy.json"), bootstrap.to_string())?);
    Server::start(harness.log_command(&mut command), slot, None)
}

pub(super) fn write_changing_route(slot: &ServerSlot, version: u32) -> Result<(), Failure> {
    let table = json!({
        "@type": format!("{TYPES}.config.route.v3.RouteConfiguration"),
        "name": CHANGING_HOST,
        "response_headers_to_add": [{"header": {"key": "x-version", "value": version.to_string()}}],
        "virtual_hosts": [{"name": CHANGING_HOST, "domains": [CHANGING_HOST], "routes": [route("/", EVENT_SERVICE)]}],
    });
    replace(slot, CHANGING_FILE, json!({"resources": [table]}).to_string())
}

fn route(prefix: &str, service: u8) -> Value {
    let action =
        json!({"cluster": format!("service-{service}"), "timeout": "0s", "append_x_forwarded_host": true});
    json!({"match": {"prefix": prefix}, "route": action})
}

/// `routes` is the value of the connection manager's field `routes_field`.
fn filter_chain(host: &Host, routes_field: &str, routes: &Value) -> Value {
    let pem = json!({"filename": host.pem_file});
    let tls = json!({
        "@type": format!("{TYPES}.extensions.transport_sockets.tls.v3.DownstreamTlsContext"),
        "common_tls_context": {
            "alpn_protocols": ["h2", "http/1.1"],
            "tls_certificates": [{"certificate_chain": pem, "private_key": pem}],
        },
    });
    let router = json!({"@type": format!("{TYPES}.extensions.filters.http.router.v3.Router")});
    let manager = json!({
        "@type": format!("{TYPES}.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"),
        "stat_prefix": "edge",
        "use_remote_address": true,
        "normalize_path": true,
        "http_filters": [{"name": "router", "typed_config": router}],
        routes_field: routes,
    });
    json!({
        "filter_chain_match": {"server_names": [host.name]},
        "transport_socket": {"name": "tls", "typed_config": tls},
        "filters": [{"name": "http", "typed_config": manager}],
    })
}

fn cluster(site: &EdgeSite, service: u8) -> Value {
    let name = format!("service-{service}");
    let endpoint = |endpoint| json!({"endpoint": {"address": address(endpoint)}});
    let endpoints: Vec<Value> = site.endpoints(service).map(endpoint).collect();
    json!({
        "name": name,
        "lb_policy": "LEAST_REQUEST",
        "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": endpoints}]},
    })
}

fn address(address: SocketAddr) -> Value {
    json!({"socket_address": {"address": address.ip(), "port_value": address.port()}})
}
