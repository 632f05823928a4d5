//! The routes and backends that the names in Envoy's statistics stand for.

use std::collections::HashMap;

use portcullis_model::{ClusterKey, Origin};
use portcullis_telemetry::SeriesKey;
use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};

use crate::traffic::scope::{Backend, FleetScope, endpoints_owner};

/// The route of `KIND/NAMESPACE/NAME/RULE/MATCH`.
pub(super) fn route(name: &str) -> Option<Origin> {
    let mut parts = name.split('/');
    let origin =
        Origin { kind: parts.next()?.into(), namespace: parts.next()?.into(), name: parts.next()?.into() };
    parts.next()?.parse::<usize>().ok().map(|_| origin)
}

/// The backend of a cluster. Its name is its key, and options after a `?`.
pub(super) fn backend(cluster: &str) -> Option<Backend> {
    let key = cluster.split('?').next()?;
    let key = ClusterKey::deserialize(StrDeserializer::<Error>::new(key)).ok()?;
    Some(endpoints_owner(&key))
}

/// The series of each cluster, by the name in that cluster's own statistics, which cannot be parsed.
///
/// Envoy replaces `:` in it. Only what precedes the first dot becomes the label. The rest is put into the metric's name, where
/// all punctuation is replaced.
pub(super) struct ClusterSeries(HashMap<String, SeriesKey>);

impl ClusterSeries {
    pub(super) fn new(scope: &FleetScope) -> Self {
        let series = scope.clusters().map(|(cluster, only_route)| {
            let name = cluster.to_string().replace(':', "_");
            let (label, rest) = name.split_once('.').unwrap_or((&name, ""));
            let rest = rest.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
            let key = SeriesKey {
                gateway: None,
                route: only_route.cloned(),
                backend: Some(endpoints_owner(cluster)),
            };
            (format!("{label}.{rest}"), key)
        });
        Self(series.collect())
    }

    /// `rest` is what the metric's name has of the cluster's. A client certificate, in either part, is ignored.
    pub(super) fn get(&self, label: &str, rest: &str) -> Option<&SeriesKey> {
        let name = match label.split_once('?') {
            Some((label, _)) => format!("{label}."),
            None => format!("{label}.{}", rest.split("_client_Secret_").next()?),
        };
        self.0.get(&name)
    }

    /// The series for a filter's statistics among those of a cluster.
    pub(super) fn of_filter(&self, label: &str, rest: &str) -> Option<SeriesKey> {
        let mut key = self.get(label, rest.strip_suffix('_').unwrap_or(rest))?.clone();
        // The backend is not at fault, and stands for its routes only if it has several.
        if key.route.is_some() {
            key.backend = None;
        }
        Some(key)
    }
}
