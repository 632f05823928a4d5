//! The entry point of `explain`, for requests and L4 connections alike.

use std::net::SocketAddr;

use portcullis_controller::Failure;
use serde::Serialize;

use super::{Answer, Question, admin, explain, l4, text};
use crate::Offline;
use crate::render::Paint;

/// The traffic to explain.
#[derive(Debug)]
pub enum Query {
    /// An HTTP request.
    Request(Question),
    /// A TCP or TLS connection, or a UDP datagram.
    Connection(l4::Question),
}

/// What happens to the traffic, and why. It serializes to the output of `explain -o json`.
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub struct Report(Layer);

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Layer {
    Http(Box<Answer>),
    L4(Box<l4::Answer>),
}

impl Query {
    /// Traces the traffic through a configuration. With `admin`, endpoint states come from the proxy running there.
    ///
    /// # Errors
    /// If the admin endpoint cannot be queried.
    pub fn explain(&self, offline: &Offline, admin: Option<SocketAddr>) -> Result<Report, Failure> {
        let model = &offline.resolver.resolved().model;
        let live = admin.map(admin::ask).transpose()?;
        Ok(Report(match self {
            Query::Request(question) => {
                let mut answer = explain(model, question);
                answer.not_served = offline.unserved_routes(&answer.request.host, question.listener_port());
                live.iter().for_each(|report| admin::heed(report, "TCP", answer.endpoints()));
                Layer::Http(Box::new(answer))
            }
            Query::Connection(question) => {
                let mut answer = l4::explain(model, question);
                answer.not_served = offline.unserved_routes(&question.host, question.listener_port());
                live.iter()
                    .for_each(|report| admin::heed(report, question.transport_name(), answer.endpoints()));
                Layer::L4(Box::new(answer))
            }
        }))
    }
}

impl Report {
    /// The human-readable form.
    pub fn text(&self, paint: Paint) -> String {
        match &self.0 {
            Layer::Http(answer) => text(answer, paint),
            Layer::L4(answer) => l4::text(answer, paint),
        }
    }

    /// Whether listener filters run before route matching.
    pub fn has_listener_filters(&self) -> bool {
        matches!(&self.0, Layer::Http(answer) if !answer.listener_filters.is_empty())
    }
}
