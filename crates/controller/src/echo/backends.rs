//! Echo backends for Services without endpoints (`run --echo`), so that a demo needs no real backend.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use portcullis_api::k8s_openapi::api::core::v1::Service;
use portcullis_api::k8s_openapi::api::discovery::v1::{Endpoint, EndpointPort, EndpointSlice};
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::reachable;
use portcullis_model::Transport;
use portcullis_store::{Bucket, Change, ChangeSet, SERVICE_NAME, Store};
use tokio::task::AbortHandle;

use super::handler::{EchoHandler, ServiceIdentity};
use super::udp;
use crate::FatalError;

/// The label that marks the EndpointSlices created here, and its value.
const MANAGED_BY: (&str, &str) = ("endpointslice.kubernetes.io/managed-by", "echo.portcullis.dev");

/// Echo servers, one for each port of each Service without endpoints.
pub(crate) struct EchoBackends {
    /// The address that the next server listens on.
    address: SocketAddr,
    /// The running servers, by Service and port.
    servers: BTreeMap<ObjectKey, BTreeMap<ServicePort, EchoServer>>,
}

/// The protocol and number of a Service port.
type ServicePort = (Transport, u16);

/// A running echo server. Dropping it stops the server.
struct EchoServer {
    address: SocketAddr,
    task: AbortHandle,
}

impl Drop for EchoServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl EchoBackends {
    /// The servers will listen on this address. If its port is not 0, they use consecutive ports, starting with that one.
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self { address, servers: BTreeMap::new() }
    }

    /// Whether the changes can affect which Services need an echo backend.
    pub(crate) fn is_affected_by(changes: &ChangeSet) -> bool {
        changes.objects.iter().any(|key| matches!(key.kind, Kind::Service | Kind::EndpointSlice))
    }

    /// Whether an object is the EndpointSlice of an echo backend.
    pub(crate) fn owns(object: &Object) -> bool {
        let (name, our_value) = MANAGED_BY;
        label(object, name) == Some(our_value)
    }

    /// Starts and stops servers so that exactly the Services without endpoints have them. Returns the EndpointSlice
    /// changes.
    pub(crate) async fn sync(&mut self, store: &Store) -> Result<Vec<Change>, FatalError> {
        let services: BTreeMap<ObjectKey, &Service> =
            store.list(Kind::Service).filter_map(|object| service_needing_echo(store, object)).collect();

        let mut changes = Vec::new();
        let gone: Vec<ObjectKey> =
            self.servers.keys().filter(|service| !services.contains_key(*service)).cloned().collect();
        for service in gone {
            self.servers.remove(&service);
            changes.push(Change::Remove(slice_key(&service)));
        }

        for (key, service) in services {
            let has_changed = self.sync_service(&key, service).await?;
            if has_changed {
                changes.push(Change::Put(self.slice(&key, service).into()));
            }
        }
        Ok(changes)
    }

    /// The number of ports that have an echo backend.
    pub(crate) fn count(&self) -> usize {
        self.servers.values().map(BTreeMap::len).sum()
    }

    /// Runs one server for each port of a Service. Returns whether anything changed.
    async fn sync_service(&mut self, key: &ObjectKey, service: &Service) -> Result<bool, FatalError> {
        let desired: BTreeSet<ServicePort> = ports(service).map(|(_, port)| port).collect();
        let running = self.servers.get(key).map_or_default(|ports| ports.keys().copied().collect());
        if desired == running {
            return Ok(false);
        }

        for port in desired.difference(&running) {
            let server = self.start(key, *port).await?;
            self.servers.entry(key.clone()).or_default().insert(*port, server);
        }
        if let Some(ports) = self.servers.get_mut(key) {
            ports.retain(|port, _| desired.contains(port));
        }
        Ok(true)
    }

    /// Starts the echo server for one port of a Service.
    async fn start(
        &mut self,
        key: &ObjectKey,
        (transport, port): ServicePort,
    ) -> Result<EchoServer, FatalError> {
        let listen_address = self.address;
        if listen_address.port() != 0 {
            self.address.set_port(listen_address.port().saturating_add(1));
        }

        let (address, task) = match transport {
            Transport::Tcp => {
                let listener = super::bind(listen_address).await?;
                let service = format!("{}/{}", key.namespace, key.name);
                let handler = EchoHandler { identity: Some(ServiceIdentity { service, port }) };
                (listener.local_addr(), tokio::spawn(super::serve(listener, handler)))
            }
            Transport::Udp => {
                let socket = udp::bind(listen_address).await?;
                (socket.local_addr(), tokio::spawn(udp::serve(socket)))
            }
        };
        let address = address.map_err(|error| FatalError::new(error.to_string()))?;
        Ok(EchoServer { address, task: task.abort_handle() })
    }

    /// The EndpointSlice that points to a Service's echo servers.
    fn slice(&self, key: &ObjectKey, service: &Service) -> EndpointSlice {
        let mut slice_ports = Vec::new();
        for (name, service_port) in ports(service) {
            let Some(server) = self.servers.get(key).and_then(|servers| servers.get(&service_port)) else {
                continue;
            };
            let (transport, _) = service_port;
            let protocol = if transport == Transport::Udp { "UDP" } else { "TCP" };
            slice_ports.push(EndpointPort {
                name,
                port: Some(i32::from(server.address.port())),
                protocol: Some(protocol.to_owned()),
                ..EndpointPort::default()
            });
        }
        let address = reachable(self.address.ip());
        let family = if matches!(address, IpAddr::V4(_)) { "IPv4" } else { "IPv6" };
        let labels = [(SERVICE_NAME, &*key.name), MANAGED_BY];
        EndpointSlice {
            metadata: ObjectMeta {
                name: Some(slice_key(key).name.to_string()),
                namespace: Some(key.namespace.to_string()),
                labels: Some(
                    labels.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
                ),
                ..ObjectMeta::default()
            },
            address_type: family.to_owned(),
            endpoints: Some(vec![Endpoint { addresses: vec![address.to_string()], ..Endpoint::default() }]),
            ports: Some(slice_ports),
        }
    }
}

/// If the object is a Service that needs an echo backend, returns it with its key. That is a Service without any endpoints, not counting our own
/// echo servers. An `ExternalName` Service never has endpoints, and gets no echo backend.
fn service_needing_echo<'o>(store: &Store, object: &'o Object) -> Option<(ObjectKey, &'o Service)> {
    let Object::Service(service) = object else { return None };
    let spec = service.spec.as_ref()?;
    if spec.type_.as_deref() == Some("ExternalName") {
        return None;
    }

    let key = object.key();
    let slices = Bucket::endpoints_of(key.clone());
    let has_endpoints = store.bucket(&slices).any(|slice| !EchoBackends::owns(slice) && !is_empty(slice));
    if has_endpoints { None } else { Some((key, &**service)) }
}

fn is_empty(slice: &Object) -> bool {
    match slice {
        Object::EndpointSlice(slice) => slice.endpoints.as_ref().is_none_or(Vec::is_empty),
        _ => true,
    }
}

/// A Service's TCP and UDP ports, with their names.
fn ports(service: &Service) -> impl Iterator<Item = (Option<String>, ServicePort)> {
    let ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
    ports.iter().filter_map(|port| {
        let transport = match port.protocol.as_deref() {
            None | Some("TCP") => Transport::Tcp,
            Some("UDP") => Transport::Udp,
            Some(_) => return None,
        };
        Some((port.name.clone(), (transport, u16::try_from(port.port).ok()?)))
    })
}

fn slice_key(service: &ObjectKey) -> ObjectKey {
    let name = format!("{}.echo.portcullis.dev", service.name);
    ObjectKey::new(Kind::EndpointSlice, service.namespace.clone(), name)
}

fn label<'a>(object: &'a Object, name: &str) -> Option<&'a str> {
    object.metadata().labels.as_ref()?.get(name).map(String::as_str)
}

#[cfg(test)]
mod tests;
