//! The instruction count of finding the listener and the rule of a request.

use std::hint::black_box;

use portcullis_model::{HeaderName, HeaderValue, Listener, Model, Port, Route, Rule};
use portcullis_routing::{PortTable, Request, Scheme};

use crate::Outcome;
use crate::counter::{ensure, repeat};
use crate::objects::{self, Layout};

const TIMES: usize = 10_000;
const NO_HEADERS: &[(HeaderName, HeaderValue)] = &[];

/// Tables, and a host and path for each lookup.
pub(crate) struct Lookups {
    /// Small tables are built many times, so that chance hash collisions in one of them average out.
    tables: Vec<PortTable<()>>,
    requests: Vec<(String, String)>,
    size: usize,
}

impl Lookups {
    pub(crate) fn new(model: &Model, layout: Layout, size: usize) -> Outcome<Lookups> {
        let port = model.ports.values().next().ok_or("nothing is served")?;
        // Copy the routes. If the tables shared them with the model, the proxy would not pay for dropping them.
        let mut port = Port::clone(port);
        port.listeners = port.listeners.iter().map(|listener| copy(listener).into()).collect();
        let tables = (0..TIMES / size).map(|_| PortTable::build(&port, |_, _, _| ())).collect();
        let requests = |step| (layout.host(step % size), format!("{}/items/17", objects::path(step % size)));
        Ok(Lookups { tables, requests: (0..TIMES).map(requests).collect(), size })
    }

    pub(crate) fn count(&self, name: &str) -> Outcome {
        let tables = self.tables.iter().flat_map(|table| std::iter::repeat_n(table, self.size));
        let mut lookups = tables.zip(&self.requests).collect::<Vec<_>>().into_iter();
        repeat(name, TIMES, || {
            let (table, (host, path)) = lookups.next().ok_or("the size does not divide the lookups")?;
            let request = Request::new(host, path, "", "GET", NO_HEADERS);
            let found = table.listener_for_host(Scheme::Http, host).and_then(|table| table.lookup(&request));
            ensure(black_box(found).is_some(), "no rule is found")
        })
    }
}

fn copy(listener: &Listener) -> Listener {
    let route = |route: &Route| Route {
        rules: route.rules.iter().map(|rule| Rule::clone(rule).into()).collect(),
        ..route.clone()
    };
    Listener { routes: listener.routes.iter().map(|one| route(one).into()).collect(), ..listener.clone() }
}
