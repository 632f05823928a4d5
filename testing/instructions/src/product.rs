//! The system whose instructions callgrind counts: a store, a resolver and a single-worker proxy in one process,
//! with a client connection to the proxy.
//!
//! A configuration change is counted in three stages: "resolve" (from the changed object to a new model), "publish"
//! (from that model to the responses for a remote proxy) and "swap" (from that model to the worker's new tables).
//! `toggled` counts its closure, and `report` ends a measurement.

use std::io::Write;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::Arc;

use portcullis_api::Object;
use portcullis_model::Model;
use portcullis_proxy::{InheritedFds, Proxy, ProxyHandle, ProxyOptions};
use portcullis_resolve::{Engine, Resolver};
use portcullis_store::{Change, Store};

use crate::counter::{ensure, report, toggled};
use crate::fleet::Fleet;
use crate::{Outcome, objects, wire};

pub(crate) struct Product {
    store: Store,
    resolver: Resolver,
    proxy: ProxyHandle,
    pub(crate) client: TcpStream,
}

/// A socket bound to a free port, and that port.
pub(crate) fn listen() -> Outcome<(TcpListener, u16)> {
    let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let port = socket.local_addr()?.port();
    Ok((socket, port))
}

impl Product {
    /// Serves a Gateway with these objects. `reserved` holds a port for them and is closed just before the proxy
    /// binds it.
    pub(crate) fn start(objects: Vec<Object>, reserved: Option<TcpListener>) -> Outcome<Product> {
        Product::start_with(ProxyOptions::default(), objects, reserved)
    }

    /// The same with these options, apart from the workers and the admin address.
    pub(crate) fn start_with(
        options: ProxyOptions,
        objects: Vec<Object>,
        reserved: Option<TcpListener>,
    ) -> Outcome<Product> {
        let (socket, port) = listen()?;
        let mut store = Store::new();
        store.apply(objects::gateway(port)?.into_iter().chain(objects).map(Change::Put));
        let resolver = Resolver::new(Engine::native_from_files().assuming_bound(), &store);
        let mut options = ProxyOptions { workers: 1, admin: None, ..options };
        // Under callgrind on a busy machine, a connection may wait for longer than the defaults.
        for timeout in ["upstream-idle-timeout", "idle-timeout", "head-timeout"] {
            options.limits.set(timeout, "60m")?;
        }
        let (proxy, reports) = Proxy::start(options, InheritedFds::default())?;
        drop((socket, reserved));
        proxy.apply(&resolver.resolved().model);
        ensure(reports.try_iter().all(|report| report.result.is_ok()), "a port cannot be bound")?;
        let client = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        let mut product = Product { store, resolver, proxy, client };
        product.await_worker()?;
        Ok(product)
    }

    pub(crate) fn model(&self) -> &Arc<Model> {
        &self.resolver.resolved().model
    }

    /// Counts the cost of applying changes one at a time: first in the resolver, then in the fleet, if there is
    /// one, and last in the proxy, which drops each old model.
    pub(crate) fn count(&mut self, name: &str, changes: Vec<Change>, fleet: Option<&mut Fleet>) -> Outcome {
        let times = changes.len();
        let (mut changes, mut models) = (changes.into_iter(), Vec::with_capacity(times));
        toggled(&mut || {
            changes.try_for_each(|change| {
                let changed = self.store.apply([change]);
                let changed = self.resolver.update(&self.store, &changed);
                models.push(Arc::clone(self.model()));
                ensure(changed.model, "a change has changed nothing")
            })
        })?;
        report(&format!("{name}: resolve"), times);
        if let Some(fleet) = fleet {
            toggled(&mut || models.iter().try_for_each(|model| fleet.publish(model)))?;
            report(&format!("{name}: publish"), times);
        }
        self.client = TcpStream::connect(self.client.peer_addr()?)?; // the previous connection may have timed out
        self.await_worker()?;
        for model in models {
            toggled(&mut || {
                self.proxy.apply(&model);
                Ok(())
            })?;
            self.await_worker()?;
        }
        report(&format!("{name}: swap"), times);
        Ok(())
    }

    /// Once the worker responds, it has the newest tables and has dropped the old ones.
    fn await_worker(&mut self) -> Outcome {
        self.client.write_all(b"HEAD / HTTP/1.1\r\nHost: nowhere.test\r\n\r\n")?;
        wire::receive(&mut self.client, b"HTTP/1.1 404", wire::HEAD_END)
    }
}
