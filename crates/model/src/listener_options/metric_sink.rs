//! Services that metrics are sent to.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, HeaderName};

/// A service that metrics are sent to over OTLP.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MetricSink {
    /// The service's cluster.
    pub cluster: ClusterKey,
    /// Headers of the export requests.
    pub headers: Vec<(HeaderName, Arc<str>)>,
    /// Resource attributes.
    pub attributes: BTreeMap<Arc<str>, Arc<str>>,
    /// A prefix for the name of each metric, which is joined to it by a dot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<Arc<str>>,
    /// Whether counters use delta temporality.
    pub counter_deltas: bool,
    /// Whether histograms use delta temporality.
    pub histogram_deltas: bool,
}
