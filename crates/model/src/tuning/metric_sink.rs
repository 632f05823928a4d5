//! Services that metrics are sent to.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, HeaderName};

/// A service that metrics are sent to, by OpenTelemetry's protocol.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MetricSink {
    /// Where it is.
    pub cluster: ClusterKey,
    /// Headers that are sent along.
    pub headers: Vec<(HeaderName, Arc<str>)>,
    /// What is said of the proxy.
    pub attributes: BTreeMap<Arc<str>, Arc<str>>,
    /// Whether counters are told as what came since they were told last.
    pub counter_deltas: bool,
    /// Whether histograms are.
    pub histogram_deltas: bool,
}
