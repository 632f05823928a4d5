//! nginx has a server block for each host. It can only change by a reload.

use xtask::process::{self, Failure};

use super::site::{EdgeSite, Host, Route, SERVICES, replace};
use crate::bench::builds::NginxBuild;
use crate::bench::harness::{Core, Harness, ServerSlot};
use crate::bench::server::Server;

pub(super) fn start(harness: &Harness, site: &EdgeSite) -> Result<Server, Failure> {
    let slot = harness.slot()?;
    write_version(&slot, 0)?;
    let upstreams = SERVICES.map(|service| upstream(site, service));
    let servers = site.hosts.iter().map(|host| server(host, &slot));
    let configuration = site.configure("nginx.conf", &slot, upstreams.chain(servers).collect())?;

    let mut command = Core::Both.command(NginxBuild::mainline()?.program);
    command.args(["-e", "stderr", "-c"]).arg(configuration);
    Server::start(harness.log_command(&mut command), slot, None)
}

pub(super) fn reload(proxy: &Server, version: u32) -> Result<(), Failure> {
    write_version(&proxy.slot, version)?;
    process::run(&mut process::command("kill", &["-HUP", &proxy.pid().to_string()]))
}

fn write_version(slot: &ServerSlot, version: u32) -> Result<(), Failure> {
    replace(slot, "version.conf", format!("add_header X-Version {version};"))
}

/// With a zone, the workers count their connections together.
fn upstream(site: &EdgeSite, service: u8) -> String {
    let servers: String = site.endpoints(service).map(|address| format!("server {address}; ")).collect();
    format!("upstream service-{service} {{ zone upstreams 4m; least_conn; {servers}keepalive 32; }}\n")
}

fn server(host: &Host, slot: &ServerSlot) -> String {
    let location = |Route { prefix, service }: &Route| {
        format!("location {prefix} {{ proxy_pass http://service-{service}; }} ")
    };
    format!(
        "server {{ listen {address}; server_name {name}; ssl_certificate {pem}; ssl_certificate_key {pem}; {locations}}}\n",
        address = slot.address(),
        name = host.name,
        pem = host.pem_file.display(),
        locations = host.routes.iter().map(location).collect::<String>(),
    )
}
