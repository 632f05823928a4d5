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
    address: SocketAddr,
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
    /// The servers will listen on this address. If its port is not 0, they use consecutive ports from there.
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self { address, servers: BTreeMap::new() }
    }

    /// Whether the changes can affect which Services need an echo backend.
    pub(crate) fn is_affected_by(changes: &ChangeSet) -> bool {
        changes.objects.iter().any(|key| matches!(key.kind, Kind::Service | Kind::EndpointSlice))
    }

    /// Whether an object is the EndpointSlice of an echo backend.
    pub(crate) fn owns(object: &Object) -> bool {
        label(object, MANAGED_BY.0) == Some(MANAGED_BY.1)
    }

    /// Starts and stops servers so that exactly the Services without endpoints have them. Returns the EndpointSlice
    /// changes.
    pub(crate) async fn sync(&mut self, store: &Store) -> Result<Vec<Change>, FatalError> {
        let services: BTreeMap<ObjectKey, &Service> =
            store.list(Kind::Service).filter_map(without_endpoints(store)).collect();
        let mut changes = Vec::new();
        let gone: Vec<ObjectKey> =
            self.servers.keys().filter(|service| !services.contains_key(*service)).cloned().collect();
        for service in gone {
            self.servers.remove(&service);
            changes.push(Change::Remove(slice_key(&service)));
        }
        for (key, service) in services {
            if self.sync_service(&key, service).await? {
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
        let running = self.servers.get(key).map(|ports| ports.keys().copied().collect()).unwrap_or_default();
        if desired == running {
            return Ok(false);
        }
        for port in desired.difference(&running) {
            let servers = self.start(key, *port).await?;
            self.servers.entry(key.clone()).or_default().insert(*port, servers);
        }
        if let Some(ports) = self.servers.get_mut(key) {
            ports.retain(|port, _| desired.contains(port));
        }
        Ok(true)
    }

    async fn start(
        &mut self,
        key: &ObjectKey,
        (transport, port): ServicePort,
    ) -> Result<EchoServer, FatalError> {
        let at = self.address;
        if at.port() != 0 {
            self.address.set_port(at.port().saturating_add(1));
        }
        let (address, task) = match transport {
            Transport::Tcp => {
                let listener = super::bind(at).await?;
                let service = format!("{}/{}", key.namespace, key.name);
                let handler = EchoHandler { identity: Some(ServiceIdentity { service, port }) };
                (listener.local_addr(), tokio::spawn(super::serve(listener, handler)))
            }
            Transport::Udp => {
                let socket = udp::bind(at).await?;
                (socket.local_addr(), tokio::spawn(udp::serve(socket)))
            }
        };
        let address = address.map_err(|error| FatalError::new(error.to_string()))?;
        Ok(EchoServer { address, task: task.abort_handle() })
    }

    /// The EndpointSlice that points to a Service's echo servers.
    fn slice(&self, key: &ObjectKey, service: &Service) -> EndpointSlice {
        let servers = self.servers.get(key);
        let ports = ports(service).filter_map(|(name, served)| {
            let address = servers.and_then(|ports| ports.get(&served))?.address;
            let protocol = if served.0 == Transport::Udp { "UDP" } else { "TCP" };
            let (port, protocol) = (Some(i32::from(address.port())), Some(protocol.to_owned()));
            Some(EndpointPort { name, port, protocol, ..EndpointPort::default() })
        });
        let address = reachable(self.address.ip());
        let family = if matches!(address, IpAddr::V4(_)) { "IPv4" } else { "IPv6" };
        let labels = [(SERVICE_NAME, &*key.name), MANAGED_BY];
        EndpointSlice {
            metadata: ObjectMeta {
                name: Some(slice_key(key).name.to_string()),
                namespace: Some(key.namespace.to_string()),
                labels: Some(labels.into_iter().map(|(k, v)| (k.to_owned(), v.to_owned())).collect()),
                ..ObjectMeta::default()
            },
            address_type: family.to_owned(),
            endpoints: Some(vec![Endpoint { addresses: vec![address.to_string()], ..Endpoint::default() }]),
            ports: Some(ports.collect()),
        }
    }
}

/// Selects Services that can have endpoints but have none other than echo backends.
fn without_endpoints(store: &Store) -> impl Fn(&Object) -> Option<(ObjectKey, &Service)> {
    move |object| {
        let Object::Service(service) = object else { return None };
        let spec = service.spec.as_ref()?;
        if spec.type_.as_deref() == Some("ExternalName") {
            return None;
        }
        let key = object.key();
        let others = Bucket::endpoints_of(key.clone());
        let has_endpoints = store.bucket(&others).any(|slice| !EchoBackends::owns(slice) && !is_empty(slice));
        (!has_endpoints).then_some((key, &**service))
    }
}

fn is_empty(slice: &Object) -> bool {
    match slice {
        Object::EndpointSlice(slice) => slice.endpoints.as_ref().is_none_or(Vec::is_empty),
        _ => true,
    }
}

/// A Service's TCP and UDP ports, with their names.
fn ports(service: &Service) -> impl Iterator<Item = (Option<String>, ServicePort)> {
    let ports = service.spec.iter().filter_map(|spec| spec.ports.as_ref()).flatten();
    ports.filter_map(|port| {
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
