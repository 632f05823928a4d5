//! A property test: our Prometheus encoder must write the same page as the crate `prometheus-client`.

use std::fmt;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use proptest::prelude::*;

use super::encode_prometheus;
use crate::metrics::{Durations, Labels, MetricFamily, MetricValue};

/// The page that `prometheus-client` writes for these families.
fn library_page(families: Vec<MetricFamily>) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Snapshot(families)));
    let mut page = String::new();
    prometheus_text::encode(&mut page, &registry).unwrap();
    page
}

#[derive(Debug)]
struct Snapshot(Vec<MetricFamily>);

impl Collector for Snapshot {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|family| encode_family(family, &mut encoder))
    }
}

fn encode_family(family: &MetricFamily, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let MetricFamily { name, help, value } = family;
    match value {
        MetricValue::Counter(series) => {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            series.iter().try_for_each(|(labels, count)| {
                metric.encode_family(labels)?.encode_counter::<NoLabelSet, _, u64>(count, None)
            })
        }
        MetricValue::Gauge(series) => {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            series.iter().try_for_each(|(labels, value)| metric.encode_family(labels)?.encode_gauge(value))
        }
        MetricValue::Durations(series) => {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Histogram)?;
            series.iter().try_for_each(|(labels, durations)| {
                let bounds = Durations::bounds().chain([f64::INFINITY]);
                let buckets: Vec<(f64, u64)> = bounds.zip(durations.exported_buckets()).collect();
                let (sum, count) = (durations.seconds(), durations.count());
                metric.encode_family(labels)?.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
            })
        }
    }
}

fn any_series<T: Strategy>(value: T) -> impl Strategy<Value = Vec<(Labels, T::Value)>> {
    let label = (prop::sample::select(vec!["route", "class"]), "[a\"\\\\\n{},=é]{0,6}".prop_map(Into::into));
    prop::collection::vec((prop::collection::vec(label, 0..3), value), 0..3)
}

fn any_value() -> impl Strategy<Value = MetricValue> {
    let elapsed = (0..40_u64, 0..7_u32).prop_map(|(n, power)| Duration::from_micros(n * 10_u64.pow(power)));
    prop_oneof![
        any_series(any::<u64>()).prop_map(MetricValue::Counter),
        any_series(any::<u64>()).prop_map(MetricValue::Gauge),
        any_series(prop::collection::vec(elapsed, 0..9).prop_map(Durations::from_iter))
            .prop_map(MetricValue::Durations),
    ]
}

/// The lines of a page, with each sum in one spelling: an encoder may write `1` or `1.0`.
fn normalized(page: &str) -> Vec<String> {
    let line = |line: &str| match line.rsplit_once(' ') {
        Some((series, sum)) if line.starts_with("portcullis_m_sum") => {
            format!("{series} {}", sum.parse::<f64>().unwrap())
        }
        _ => line.to_owned(),
    };
    page.split('\n').map(line).collect()
}

proptest! {
    #[test]
    fn the_page_is_that_of_the_library(values in prop::collection::vec(any_value(), 0..4)) {
        let family = |value: &MetricValue| MetricFamily::new("m", "a \"b\" \\\n", value.clone());
        let families = || values.iter().map(family).collect::<Vec<_>>();
        prop_assert_eq!(normalized(&encode_prometheus(&families())), normalized(&library_page(families())));
    }
}
