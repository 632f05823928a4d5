//! The events that the server reports to its owner.

use std::fmt;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3 as core;
use envoy_types::pb::envoy::config::core::v3::node::UserAgentVersionType;

use portcullis_model::RuleId;

use crate::resource::{Resource, ResourceType};

/// The sequence number of a published snapshot.
pub type Generation = u64;

/// A proxy's self-reported identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Node {
    /// The proxy's `node.id`, which identifies one proxy.
    pub id: Arc<str>,
    /// The proxy's `node.cluster`, shared by proxies with the same configuration.
    pub cluster: Arc<str>,
    /// The proxy's software version, such as `1.40.0`. Empty if it reports none.
    pub version: Arc<str>,
}

impl Node {
    /// Reads the `node` field of a request.
    #[must_use]
    pub(crate) fn from_proto(node: &core::Node) -> Node {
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

/// The kinds of rejection that the server handles differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NackReason {
    /// The content is invalid. It is not sent again until it changes.
    Invalid,
    /// A listener's address cannot be bound now. It is retried every few seconds.
    CannotBind,
    /// A listener's access log is invalid or cannot be opened. The listener serves without the log until the log's
    /// configuration changes, or its file can be opened.
    AccessLog,
}

/// A rule that Envoy rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DroppedRule {
    /// The rule.
    pub rule: RuleId,
    /// Envoy's error message.
    pub message: Arc<str>,
}

/// What happened on a stream.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A proxy opened a stream.
    Connected {
        /// The proxy.
        node: Arc<Node>,
    },
    /// A proxy's stream ended.
    Disconnected {
        /// The proxy.
        node: Arc<Node>,
    },
    /// The proxy acknowledged these resources. Resources that they depend on may still be in flight. [`Event::Settled`]
    /// reports when the proxy has everything.
    Applied {
        /// The proxy.
        node: Arc<Node>,
        /// The type of the resources.
        kind: ResourceType,
        /// The acknowledged resources.
        resources: Vec<Arc<Resource>>,
    },
    /// The proxy rejected this version of a resource. `reason` decides whether that version is sent to it again. The proxy
    /// keeps the previous version, unless that version lacks a protection (such as TLS or authentication) that the
    /// rejected version adds. Other resources are unaffected.
    Refused {
        /// The proxy.
        node: Arc<Node>,
        /// The resource's type.
        kind: ResourceType,
        /// The rejected resource.
        resource: Arc<Resource>,
        /// The kind of rejection, which decides whether it is retried.
        reason: NackReason,
        /// The proxy's error message.
        message: Arc<str>,
    },
    /// Envoy rejected these routing rules. It serves the route table without them until they change, and requests that
    /// match them get a 500 response. This event supersedes earlier `Dropped` events for the same table.
    Dropped {
        /// The proxy.
        node: Arc<Node>,
        /// The table's name.
        table: Arc<str>,
        /// The dropped rules. Empty once all are served again.
        rules: Vec<DroppedRule>,
    },
    /// The proxy has caught up with this generation. It has every resource that it subscribes to, except those that it
    /// rejected, and obsolete resources are removed. Endpoints have been sent, but their ACK is not awaited.
    Settled {
        /// The proxy.
        node: Arc<Node>,
        /// The generation.
        generation: Generation,
    },
}
