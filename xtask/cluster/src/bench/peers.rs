//! Commands and configurations for nginx, HAProxy, Envoy, Traefik, Caddy, the floor relay and the backend.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use xtask::process::{self, Failure};
use xtask::tools::{self, HAPROXY, NGINX};

use super::builds::{self, NginxBuild};
use super::certificate;
use super::guards::{self, ALLOW_LIST, AUDIENCE, ISSUER, RATE_LIMIT};
use super::harness::{Core, Harness, ServerSlot, local, source, write};
use super::site::{
    BODY, HOST, Key, PAGE_BYTES, Policy, Protocol, Routes, Site, each, expression, host, prefix,
};
use super::template;

pub(super) fn nginx(
    build: &NginxBuild,
    site: &Site,
    slot: &ServerSlot,
    backend: u16,
) -> Result<Command, Failure> {
    let template = match site.protocol {
        Protocol::Tcp | Protocol::Passthrough | Protocol::Udp => "nginx-stream.conf",
        _ => "nginx.conf",
    };
    let location = |what: &str| format!("location {what} {{ proxy_pass http://backend; }}\n");
    let server =
        |n| format!("server {{ listen {}; server_name {}; {} }}\n", slot.address(), host(n), location("/"));
    let (locations, servers) = match site.routes {
        Routes::One | Routes::Filtered => (location("/"), String::new()),
        Routes::Prefixes(count) => (each(count, |n| location(&prefix(n))), String::new()),
        Routes::Expressions(count) => {
            (each(count, |n| location(&format!("~ ^{}$", expression(n)))), String::new())
        }
        Routes::Hosts(count) | Routes::Ingresses(count) => ("return 404;".to_owned(), each(count, server)),
        _ => return Err(Failure::other("nginx has no such routes")),
    };
    let values = vec![
        ("BACKEND", backend.to_string()),
        ("LOCATIONS", locations),
        ("SERVERS", servers),
        ("MODULES", build.modules.display().to_string()),
    ];
    let mut command = Core::Proxy.command(&build.program);
    command.args(["-e", "stderr"]);
    command.arg("-c").arg(configure(template, site, slot, values)?);
    Ok(command)
}

pub(super) fn haproxy(site: &Site, slot: &ServerSlot, backend: u16) -> Result<Command, Failure> {
    let mut command = Core::Proxy.command(tools::path(&HAPROXY));
    command.arg("-f").arg(configure("haproxy.cfg", site, slot, vec![("BACKEND", backend.to_string())])?);
    let log = slot.access_log();
    command.stdout(File::options().create(true).append(true).open(&log).map_err(Failure::file(&log))?);
    Ok(command)
}

pub(super) fn envoy(site: &Site, slot: &ServerSlot, backend: u16) -> Result<Command, Failure> {
    let mut command = Core::Proxy.command(portcullis_envoy::program().map_err(Failure::other)?);
    command.args(["--concurrency", "1", "--disable-hot-restart", "-l", "error"]);
    if site.access_log {
        // Under load the buffer fills sooner, so this only writes the last lines of a run.
        command.args(["--file-flush-interval-msec", "50"]);
    }
    let mut values = vec![("BACKEND", backend.to_string())];
    if site.policy == Some(Policy::Guards) {
        let principal =
            |(address, length)| format!("{{remote_ip: {{address_prefix: {address}, prefix_len: {length}}}}}");
        values.extend([
            ("ISSUER", ISSUER.to_owned()),
            ("AUDIENCE", AUDIENCE.to_owned()),
            ("JWKS", guards::jwks()),
            ("PRINCIPALS", ALLOW_LIST.map(principal).join(", ")),
            ("RATE_LIMIT", RATE_LIMIT.to_string()),
        ]);
    }
    command.arg("-c").arg(configure("envoy.yaml", site, slot, values)?);
    Ok(command)
}

/// It responds to `/readyz` on `ready_port` once it has read its routes.
pub(super) fn traefik(
    site: &Site,
    slot: &ServerSlot,
    backend: u16,
    ready_port: u16,
) -> Result<Command, Failure> {
    configure("traefik-routes.yaml", site, slot, vec![("BACKEND", backend.to_string())])?;
    let install = configure("traefik.yaml", site, slot, vec![("READY_PORT", ready_port.to_string())])?;
    let mut command = Core::Proxy.command(builds::traefik()?);
    command.arg("--configFile").arg(install);
    Ok(command)
}

pub(super) fn caddy(site: &Site, slot: &ServerSlot, backend: u16) -> Result<Command, Failure> {
    let caddyfile = configure("Caddyfile", site, slot, vec![("BACKEND", backend.to_string())])?;
    let mut command = Core::Proxy.command(builds::caddy()?);
    command.args(["run", "--adapter", "caddyfile", "--config"]).arg(caddyfile);
    command.env("XDG_DATA_HOME", &slot.folder).env("XDG_CONFIG_HOME", &slot.folder);
    Ok(command)
}

/// The relay in `testing/bench/floor`, which is built if needed. The dev profile optimises it.
pub(super) fn floor(slot: &ServerSlot, backend: u16) -> Result<Command, Failure> {
    process::run(&mut process::cargo(&["build", "--quiet", "--locked", "--package", "floor-relay"]))?;
    let mut command = Core::Proxy.command(process::target_directory().join("debug/floor-relay"));
    command.args([slot.address(), local(backend)].map(|address| address.to_string()));
    Ok(command)
}

/// The backend: nginx, grpc-go, or our own program if bodies must be read, echoed or generated, or responses delayed.
pub(super) fn backend(harness: &Harness, site: &Site, slot: &ServerSlot) -> Result<Command, Failure> {
    if site.protocol == Protocol::Grpc {
        let mut command = Core::Load.command(builds::grpc_server()?);
        command.arg(format!("-listen={}", slot.address())).stdout(Stdio::null());
        return Ok(command);
    }
    if site.upload > 0
        || site.protocol == Protocol::WebSocket
        || matches!(site.policy, Some(Policy::Compression(_) | Policy::LeastRequest))
    {
        return Ok(harness.load("serve", site, slot.address()));
    }
    write(slot.folder.join("body"), body(site.download))?;
    let page = body(PAGE_BYTES).escape_default().to_string();
    let mut command = Core::Load.command(tools::path(&NGINX));
    command.arg("-c").arg(configure("backend.conf", site, slot, vec![("PAGE", page)])?);
    Ok(command)
}

fn body(size: usize) -> String {
    let mut body = BODY.repeat(size.div_ceil(BODY.len()));
    body.truncate(size);
    body
}

/// Writes a configuration and its certificate, and returns the configuration's path.
fn configure(
    name: &str,
    site: &Site,
    slot: &ServerSlot,
    mut values: Vec<(&str, String)>,
) -> Result<PathBuf, Failure> {
    if site.client_uses_tls() {
        certificate::write_files(
            &certificate::self_signed(HOST, site.tls.unwrap_or(Key::P256)),
            &slot.folder,
        )?;
    }
    values.extend([("PORT", slot.port.to_string()), ("FOLDER", slot.folder.display().to_string())]);
    values.push(("BACKEND_IP", site.backend_ip.to_string()));
    let text = std::fs::read_to_string(source(name)).map_err(Failure::file(source(name)))?;
    write(slot.folder.join(name), template::fill(&text, &site.flags(), &values))
}
