//! What the server tells whoever runs it.

use std::fmt;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3 as core;
use envoy_types::pb::envoy::config::core::v3::node::UserAgentVersionType;

use portcullis_model::RuleId;

use crate::resource::{Resource, ResourceType};

/// The number of a publication; later ones are greater.
pub type Generation = u64;

/// Who is at the other end of a stream, by what it says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Node {
    /// `node.id` of its bootstrap: one Envoy.
    pub id: Arc<str>,
    /// `node.cluster` of its bootstrap: the Envoys that serve alike.
    pub cluster: Arc<str>,
    /// Its version, such as `1.40.0`; empty if it does not say.
    pub version: Arc<str>,
}

impl Node {
    /// What an Envoy says of itself.
    #[must_use]
    pub(crate) fn of(node: &core::Node) -> Node {
        let version = match &node.user_agent_version_type {
            Some(UserAgentVersionType::UserAgentVersion(version)) => version.clone(),
            Some(UserAgentVersionType::UserAgentBuildVersion(build)) => {
                build.version.as_ref().map_or_else(String::new, |version| {
                    format!("{}.{}.{}", version.major_number, version.minor_number, version.patch)
                })
            }
            None => String::new(),
        };
        Node { id: node.id.as_str().into(), cluster: node.cluster.as_str().into(), version: version.into() }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.id)
    }
}

/// Why an Envoy refused a resource, in so far as the server treats it differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalReason {
    /// It does not understand or accept the content, and will not until that changes.
    Invalid,
    /// A listener's address cannot be bound now. It is tried again every few seconds.
    CannotBind,
    /// A listener's access log cannot be had. The listener serves without it, and is tried with it again when it changes.
    AccessLog,
}

/// A rule of a route table that an Envoy refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DroppedRule {
    /// Which.
    pub rule: RuleId,
    /// Envoy's words.
    pub message: Arc<str>,
}

/// What happened on a stream.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// An Envoy opened its stream.
    Connected {
        /// Which.
        node: Arc<Node>,
    },
    /// Its stream ended.
    Disconnected {
        /// Whose.
        node: Arc<Node>,
    },
    /// It has taken these. What they look up may still be on its way: see [`Event::Settled`].
    Applied {
        /// Which Envoy.
        node: Arc<Node>,
        /// Their type.
        kind: ResourceType,
        /// What it has taken.
        resources: Vec<Arc<Resource>>,
    },
    /// It has refused this version of a resource, which is not sent to it again; what it had before stays, as far as
    /// that protects no less, and everything else goes on.
    Refused {
        /// Which Envoy.
        node: Arc<Node>,
        /// The resource's type.
        kind: ResourceType,
        /// What it has refused.
        resource: Arc<Resource>,
        /// Whether it is tried again by itself.
        reason: RefusalReason,
        /// Envoy's words.
        message: Arc<str>,
    },
    /// It serves a route table without these rules, each of which it refused, until they change; their requests are answered
    /// with an error. Replaces what was said of this table before.
    Dropped {
        /// Which Envoy.
        node: Arc<Node>,
        /// The table's name.
        table: Arc<str>,
        /// The rules; none if it has all again.
        rules: Vec<DroppedRule>,
    },
    /// It has everything of this publication that it wants and has not refused, and what is no more has been taken from
    /// it. Endpoints have been sent and are not waited for.
    Settled {
        /// Which Envoy.
        node: Arc<Node>,
        /// The publication.
        generation: Generation,
    },
}
