//! The entry point of `explain`, for requests and L4 connections alike.

use std::net::SocketAddr;

use portcullis_controller::FatalError;
use serde::Serialize;

use super::{Explanation, RequestQuery, admin, explain, l4, text};
use crate::Offline;
use crate::render::Paint;

/// The traffic to explain.
#[derive(Debug)]
pub enum Query {
    /// An HTTP request.
    Request(RequestQuery),
    /// A TCP or TLS connection, or a UDP datagram.
    Connection(l4::ConnectionQuery),
}

/// What happens to the traffic, and why. It serializes to the output of `explain -o json`.
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub struct Report(Layer);

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Layer {
    Http(Box<Explanation>),
    L4(Box<l4::Explanation>),
}

impl Query {
    /// Traces the traffic through a configuration. With `admin`, endpoint states come from the proxy running there.
    ///
    /// # Errors
    /// If the admin endpoint cannot be queried.
    pub fn explain(&self, offline: &Offline, admin: Option<SocketAddr>) -> Result<Report, FatalError> {
        let model = &offline.resolver.resolved().model;
        let live = admin.map(admin::fetch).transpose()?;
        Ok(Report(match self {
            Query::Request(query) => {
                let mut explanation = explain(model, query);
                explanation.not_served =
                    offline.unserved_routes(&explanation.request.host, query.listener_port());
                live.iter().for_each(|report| admin::overlay(report, "TCP", explanation.endpoints()));
                Layer::Http(Box::new(explanation))
            }
            Query::Connection(query) => {
                let mut explanation = l4::explain(model, query);
                explanation.not_served = offline.unserved_routes(&query.host, query.listener_port());
                live.iter().for_each(|report| {
                    admin::overlay(report, query.transport_name(), explanation.endpoints());
                });
                Layer::L4(Box::new(explanation))
            }
        }))
    }
}

impl Report {
    /// The human-readable form.
    pub fn text(&self, paint: Paint) -> String {
        match &self.0 {
            Layer::Http(explanation) => text(explanation, paint),
            Layer::L4(explanation) => l4::text(explanation, paint),
        }
    }

    /// Whether listener filters run before route matching.
    pub fn has_listener_filters(&self) -> bool {
        matches!(&self.0, Layer::Http(explanation) if !explanation.listener_filters.is_empty())
    }
}
