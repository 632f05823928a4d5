//! Writes the metrics that imitate those of ingress-nginx, `nginx_ingress_controller_*`, as Prometheus text.
//!
//! Our other metrics are `MetricFamily`s. These cannot be, for three reasons. They need ingress-nginx's buckets. They are
//! not exported over OTLP. And they need ingress-nginx's exact names: a `MetricFamily` appends `_total` to the name of every
//! counter, whereas ingress-nginx has that suffix on its `nginx_process_*` counters, but not on `requests` or `success`.
//!
//! A *series* here is the set of counters for one combination of labels. The number of series is capped, and requests beyond
//! the cap are counted in *overflow* series.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use portcullis_http1::Version;
use portcullis_model::Certificate;

use super::counters::{BYTES, Counters, Histogram, SECONDS, Scale};
use super::process;
use super::series::{NginxPathKey, NginxPathSeries, NginxSeriesLimit, RequestLabels};
use crate::metrics::prometheus::Page;
use crate::metrics::sharded::Sharded;
use crate::metrics::{Counter, Labels, WorkerMetrics};

/// Everything that the `nginx_ingress_controller_*` metrics are read from.
pub struct NginxMetricSources<'s> {
    /// The paths of the Ingresses whose class asks for these metrics.
    pub paths: BTreeMap<&'s NginxPathKey, &'s NginxPathSeries>,
    /// The cap on the series of these paths.
    pub limit: &'s NginxSeriesLimit,
    /// The counters of each worker.
    pub workers: &'s [Arc<WorkerMetrics>],
    /// How many configurations have been applied.
    pub configurations: u64,
    /// Whether one of those Ingresses responds 500 because of an error in the configuration.
    pub has_invalid_ingress: bool,
    /// The certificate of each host of those Ingresses that has one. The listener's own certificate is under `_`.
    pub certificates: BTreeMap<String, &'s Certificate>,
}

/// The labels of a series, and its counters.
type Row<'s> = (Labels, &'s Sharded<Counters>);

/// One of the histograms that every series has.
struct HistogramMetric {
    name: &'static str,
    help: &'static str,
    scale: Scale,
    /// Picks this histogram out of a series' counters.
    select: fn(&Counters) -> &Histogram,
}

const HISTOGRAMS: [HistogramMetric; 4] = [
    HistogramMetric {
        name: "request_duration_seconds",
        help: "Time from the request head to the end of the response.",
        scale: SECONDS,
        select: |counters| &counters.request_duration,
    },
    HistogramMetric {
        name: "response_duration_seconds",
        help: "Time from selecting a backend to the end of the response.",
        scale: SECONDS,
        select: |counters| &counters.response_duration,
    },
    HistogramMetric {
        name: "request_size",
        help: "Bytes of a request's head and body.",
        scale: BYTES,
        select: |counters| &counters.request_size,
    },
    HistogramMetric {
        name: "response_size",
        help: "Bytes of a response's head and body.",
        scale: BYTES,
        select: |counters| &counters.response_size,
    },
];

impl NginxMetricSources<'_> {
    /// The text to append to `/metrics`. Empty if there are no paths.
    #[must_use]
    pub fn encode(&self) -> String {
        // Every metric needs the label `controller_class`. Metrics of the whole process get only the first class, because
        // repeating them for each class would make sums count them several times.
        let Some(class) = self.paths.keys().map(|key| &*key.controller_class).min() else {
            return String::new();
        };

        let mut writer = Writer {
            page: Page::default(),
            name: String::new(),
            namespace: process::namespace(),
            pod: process::pod(),
            class,
        };

        self.write_requests(&mut writer);
        self.write_configuration(&mut writer);
        self.write_process(&mut writer);
        writer.page.text
    }

    /// Writes the request counter and the histograms of every series, including the overflow series that are in use.
    fn write_requests(&self, writer: &mut Writer<'_>) {
        // These snapshots are collected first, because the rows borrow from them.
        let paths: Vec<_> = self.paths.iter().map(|(key, path)| (*key, path.all())).collect();
        let mut rows: Vec<Row<'_>> = Vec::new();

        // A path has a series for each method and status. `workers` holds a series' counters for all workers.
        for (key, path_series) in &paths {
            for (request_labels, series) in path_series.iter() {
                rows.push((writer.series_labels(key, *request_labels), &series.workers));
            }
        }
        for (status_class, workers) in (1..=5).zip(&self.limit.overflow) {
            if request_count(workers) > 0 {
                rows.push((writer.overflow_labels(status_class), workers));
            }
        }

        writer.start("requests", "counter", "Requests of Ingresses.");
        for (labels, workers) in &rows {
            writer.sample(labels, &request_count(workers));
        }
        for metric in &HISTOGRAMS {
            writer.histograms(metric, &rows);
        }
    }

    fn write_configuration(&self, writer: &mut Writer<'_>) {
        let keys: Vec<_> = self.paths.keys().collect();
        // This hasher has no random seed, so replicas report the same hash.
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(keys);
        writer.start("config_hash", "gauge", "A hash of the hosts, paths and Services of the Ingresses.");
        writer.process_sample(&[], &hash);

        let help = "0 while an Ingress responds 500 because of an error in the configuration.";
        writer.start("config_last_reload_successful", "gauge", help);
        writer.process_sample(&[], &u8::from(!self.has_invalid_ingress));

        writer.start("success", "counter", "Configurations applied.");
        writer.process_sample(&[], &self.configurations);

        writer.start(
            "ssl_expire_time_seconds",
            "gauge",
            "When the certificate of a host expires, in Unix time.",
        );
        for (host, certificate) in &self.certificates {
            let secret = certificate.origin();
            let labels = labels(&[
                ("class", writer.class),
                ("host", host),
                ("namespace", &secret.namespace),
                ("secret_name", &secret.name),
            ]);
            writer.sample(&labels, &certificate.not_after());
        }
    }

    fn write_process(&self, writer: &mut Writer<'_>) {
        let sum =
            |read: fn(&WorkerMetrics) -> u64| self.workers.iter().map(|worker| read(worker)).sum::<u64>();

        writer.start("nginx_process_connections", "gauge", "Client connections that are open.");
        writer.process_sample(&[("state", "active")], &sum(WorkerMetrics::open_connections));

        writer.start("nginx_process_connections_total", "counter", "Client connections accepted.");

        // nginx counts connections that it accepted and those that it went on to handle. We report the same number for both.
        let connections = sum(WorkerMetrics::connections);
        for state in ["accepted", "handled"] {
            writer.process_sample(&[("state", state)], &connections);
        }

        writer.start("nginx_process_requests_total", "counter", "All requests, also those of routes.");
        writer.process_sample(&[], &sum(all_requests));

        if let Some(bytes) = process::resident_bytes() {
            writer.start("nginx_process_resident_memory_bytes", "gauge", "Resident memory of the process.");
            writer.process_sample(&[], &bytes);
        }
        if let Some(seconds) = process::cpu_seconds() {
            writer.start("nginx_process_cpu_seconds_total", "counter", "CPU time of the process.");
            writer.process_sample(&[], &seconds);
        }
    }
}

/// The requests of a series, summed over the workers.
fn request_count(workers: &Sharded<Counters>) -> u64 {
    workers.iter().map(|counters| counters.requests.get()).sum()
}

/// All requests that a worker has finished, whether or not they were for an Ingress.
fn all_requests(worker: &WorkerMetrics) -> u64 {
    let versions = [Version::Http10, Version::Http11, Version::Http2, Version::Http3];
    versions.into_iter().map(|version| worker.versions(version)).sum()
}

/// Copies label names and values into `Labels`.
fn labels(pairs: &[(&'static str, &str)]) -> Labels {
    pairs.iter().map(|&(name, value)| (name, Arc::<str>::from(value))).collect()
}

/// Writes metrics one after the other, with the prefix and the `controller_*` labels of ingress-nginx.
struct Writer<'s> {
    page: Page,
    /// The full name of the current metric.
    name: String,
    /// The value of the label `controller_namespace`.
    namespace: String,
    /// The value of the label `controller_pod`.
    pod: String,
    /// The `controller_class` of the metrics that belong to no path.
    class: &'s str,
}

impl Writer<'_> {
    /// Writes the header of a metric. The samples that follow belong to it.
    fn start(&mut self, name: &str, kind: &str, help: &str) {
        self.name = format!("nginx_ingress_controller_{name}");
        self.page.header(&self.name, kind, help);
    }

    /// Writes one line of the current metric.
    fn sample(&mut self, labels: &Labels, value: &impl ToString) {
        self.page.set_labels(labels);
        self.page.sample(&self.name, "", &value.to_string());
    }

    /// Writes a sample that belongs to the whole process rather than to a path.
    fn process_sample(&mut self, extra_labels: &[(&'static str, &str)], value: &impl ToString) {
        let labels = self.with_controller(self.class, extra_labels);
        self.sample(&labels, value);
    }

    /// Writes a histogram metric, with the buckets, the sum and the count of each row.
    fn histograms(&mut self, metric: &HistogramMetric, rows: &[Row<'_>]) {
        self.start(metric.name, "histogram", metric.help);
        let Scale { bounds, divisor } = metric.scale;
        let [bucket_name, sum_name, count_name] =
            ["bucket", "sum", "count"].map(|suffix| format!("{}_{suffix}", self.name));
        let mut bound_labels: Vec<String> =
            bounds.iter().map(|bound| format!("le=\"{}\"", *bound as f64 / divisor)).collect();
        bound_labels.push("le=\"+Inf\"".to_owned());

        for (labels, workers) in rows {
            let histograms = || workers.iter().map(metric.select);
            self.page.set_labels(labels);

            let mut cumulative = 0;
            for (index, bound_label) in bound_labels.iter().enumerate() {
                let counters = histograms().filter_map(|histogram| histogram.buckets.get(index));
                cumulative += counters.map(Counter::get).sum::<u64>();
                self.page.sample(&bucket_name, bound_label, itoa::Buffer::new().format(cumulative));
            }

            let total: u64 = histograms().map(|histogram| histogram.sum.get()).sum();
            self.page.sample(&sum_name, "", &(total as f64 / divisor).to_string());
            self.page.sample(&count_name, "", itoa::Buffer::new().format(cumulative));
        }
    }

    /// The three `controller_*` labels, followed by `extra_labels`.
    fn with_controller(&self, class: &str, extra_labels: &[(&'static str, &str)]) -> Labels {
        let controller = [
            ("controller_class", class),
            ("controller_namespace", &*self.namespace),
            ("controller_pod", &*self.pod),
        ];
        labels(&[&controller[..], extra_labels].concat())
    }

    fn series_labels(&self, key: &NginxPathKey, request: RequestLabels) -> Labels {
        let status = request.status.to_string();
        let extra_labels = [
            ("namespace", &*key.ingress.namespace),
            ("ingress", &*key.ingress.name),
            ("host", &*key.host),
            ("path", &*key.path),
            ("service", &*key.service),
            ("canary", &*key.canary),
            ("method", request.method),
            ("status", &*status),
        ];
        self.with_controller(&key.controller_class, &extra_labels)
    }

    /// The labels of the overflow series for one status class.
    fn overflow_labels(&self, status_class: u8) -> Labels {
        let status = format!("{status_class}xx");
        let placeholders =
            ["namespace", "ingress", "host", "path", "service", "method"].map(|name| (name, "overflow"));
        self.with_controller(self.class, &[&placeholders[..], &[("status", &*status)]].concat())
    }
}
