//! The objects that the load benchmark changes, and their expected final state.
//!
//! Each of the two backends responds with one byte, `0` or `1`: its "letter".

use std::{
    net::SocketAddrV4,
    time::{Duration, Instant},
};

use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams},
};
use rustls::pki_types::CertificateDer;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{certificates::Ca, clients::Request};
use crate::{
    Error,
    bench::{
        READY_TIMEOUT, Stage,
        objects::{self, GATEWAY, Kind},
        settling,
    },
};

/// The route that alternates between two Services.
pub(super) const TOGGLED_ROUTE: &str = "wavering";
/// The Service whose endpoint alternates between two backends.
pub(super) const MOVED_SERVICE: &str = "wandering";
/// The Secret whose certificate is replaced.
const ROTATED_SECRET: &str = "shown";
/// The Secret that Envoy rejects.
const REJECTED_SECRET: &str = "poisoned";
/// The wildcard that covers all route hostnames.
const HOSTS: &str = "*.example.test";

/// The number of consecutive up-to-date responses required, so that every proxy has sent some.
const IN_A_ROW: usize = 12;

pub(super) struct Site {
    ca: Ca,
    routes: Api<DynamicObject>,
    slices: Api<DynamicObject>,
    secrets: Api<DynamicObject>,
    gateways: Api<DynamicObject>,
    backends: [SocketAddrV4; 2],
    /// The letters of the backends that [`TOGGLED_ROUTE`] and [`MOVED_SERVICE`] point to.
    letters: [u8; 2],
    /// The newest certificate, which every proxy must end up presenting.
    certificate: CertificateDer<'static>,
}

impl Site {
    /// Creates the objects and waits until they are served.
    pub(super) async fn build(stage: &Stage) -> Result<Self, Error> {
        let ca = Ca::default();
        let certificate = ca.issue(HOSTS, false);
        stage.create(Kind::Secret, [secret(ROTATED_SECRET, &certificate.data)]).await?;
        let rejected = ca.issue("poisoned.test", true);
        stage.create(Kind::Secret, [secret(REJECTED_SECRET, &rejected.data)]).await?;
        for (service, backend) in
            ["left", "right", MOVED_SERVICE].into_iter().zip(stage.backends.iter().cycle())
        {
            stage.create(Kind::Service, [objects::service(service)]).await?;
            stage.create(Kind::EndpointSlice, [objects::endpoints(service, *backend)]).await?;
        }
        let routes = [objects::route(TOGGLED_ROUTE, "left"), objects::route(MOVED_SERVICE, MOVED_SERVICE)];
        stage.create(Kind::HttpRoute, routes).await?;
        let site = Self {
            ca,
            routes: stage.api(Kind::HttpRoute).await?,
            slices: stage.api(Kind::EndpointSlice).await?,
            secrets: stage.api(Kind::Secret).await?,
            gateways: stage.api(Kind::Gateway).await?,
            backends: stage.backends,
            letters: *b"00",
            certificate: certificate.der,
        };
        patch(&site.gateways, GATEWAY, &listeners(None)).await?;
        settling::all_settled(stage, READY_TIMEOUT).await?;
        site.await_newest(stage.address, READY_TIMEOUT).await?;
        Ok(site)
    }

    pub(super) fn ca(&self) -> &Ca {
        &self.ca
    }

    /// Makes one change: to a route, endpoints, a certificate or the listeners, in rotation.
    pub(super) async fn change(&mut self, number: usize) -> Result<(), Error> {
        // Each round of four changes switches to the other backend, starting with backend 1.
        let backend_index = (number / 4 + 1) % 2;
        let letter = if backend_index == 0 { b'0' } else { b'1' };
        match number % 4 {
            0 => {
                let service = if backend_index == 0 { "left" } else { "right" };
                self.move_route(service, letter).await?;
            }
            1 => {
                let [zero, one] = self.backends;
                let backend = if backend_index == 0 { zero } else { one };
                patch(&self.slices, MOVED_SERVICE, &json!({"ports": objects::ports(backend)})).await?;
                self.letters[1] = letter;
            }
            2 => {
                let issued = self.ca.issue(HOSTS, false);
                patch(&self.secrets, ROTATED_SECRET, &json!({"stringData": issued.data})).await?;
                self.certificate = issued.der;
            }
            _ => patch(&self.gateways, GATEWAY, &listeners((backend_index == 1).then_some(number))).await?,
        }
        Ok(())
    }

    /// Points [`TOGGLED_ROUTE`] to a Service whose backend responds with `letter`.
    pub(super) async fn move_route(&mut self, service: &str, letter: u8) -> Result<(), Error> {
        patch(&self.routes, TOGGLED_ROUTE, &json!({"spec": {"rules": objects::rules(service)}})).await?;
        self.letters[0] = letter;
        Ok(())
    }

    /// Waits until every proxy serves the latest version of each object.
    pub(super) async fn await_newest(&self, address: SocketAddrV4, limit: Duration) -> Result<(), Error> {
        let client = self.ca.client();
        let began = Instant::now();
        let (mut in_a_row, mut last) = (0, String::new());
        while in_a_row < IN_A_ROW {
            let toggled = Request { address, host: objects::host(TOGGLED_ROUTE), tls: Some(client.clone()) };
            let moved = Request { address, host: objects::host(MOVED_SERVICE), tls: None };
            match (toggled.send().await, moved.send().await) {
                (Ok(toggled), Ok(moved))
                    if [toggled.letter, moved.letter] == self.letters
                        && toggled.certificate.as_ref() == Some(&self.certificate) =>
                {
                    in_a_row += 1;
                }
                (toggled, moved) => {
                    in_a_row = 0;
                    let letters =
                        [toggled, moved].map(|response| response.map(|response| char::from(response.letter)));
                    last = format!("{letters:?}");
                    sleep(Duration::from_millis(20)).await;
                }
            }
            if began.elapsed() > limit {
                let expected = self.letters.map(char::from);
                return Err(Error::Measurement(format!("not {expected:?} after {limit:?}: {last}")));
            }
        }
        Ok(())
    }
}

fn secret(name: &str, data: &Value) -> Value {
    json!({"metadata": {"name": name}, "type": "kubernetes.io/tls", "stringData": data})
}

/// The Gateway's listeners, with an additional one if `extra` is set.
fn listeners(extra: Option<usize>) -> Value {
    let https = |name: &str, hostname: &str, secret: &str| {
        let tls = json!({"certificateRefs": [{"name": secret}]});
        json!({"name": name, "port": 443, "protocol": "HTTPS", "hostname": hostname, "tls": tls})
    };
    let mut listeners = vec![
        objects::http_listener(),
        https("https", HOSTS, ROTATED_SECRET),
        https("poisoned", "poisoned.test", REJECTED_SECRET),
    ];
    listeners.extend(extra.map(|number| https("extra", &format!("extra-{number}.test"), ROTATED_SECRET)));
    json!({"spec": {"listeners": listeners}})
}

async fn patch(api: &Api<DynamicObject>, name: &str, change: &Value) -> Result<(), Error> {
    api.patch(name, &PatchParams::default(), &Patch::Merge(change)).await.map(drop).map_err(Error::from)
}
