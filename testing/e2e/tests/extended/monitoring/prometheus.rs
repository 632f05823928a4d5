//! A real Prometheus server and its HTTP API.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use portcullis_e2e::{http, ports};
use portcullis_testkit::wait_for;
use serde_json::{Value, json};

/// A running Prometheus, killed when dropped.
pub(super) struct Prometheus {
    process: Child,
    address: SocketAddr,
}

impl Prometheus {
    /// Starts one in `folder` that scrapes each job's target and evaluates `rules`, twice a second.
    pub(super) fn start(folder: &Path, jobs: &[(&str, SocketAddr)], rules: &Value) -> Prometheus {
        let job = |(name, target): &(&str, SocketAddr)| json!({"job_name": name, "static_configs": [{"targets": [target]}]});
        let configuration = json!({
            "global": {"scrape_interval": "500ms", "evaluation_interval": "500ms"},
            "rule_files": ["rules.json"],
            "scrape_configs": jobs.iter().map(job).collect::<Vec<_>>(),
        });
        fs::write(folder.join("prometheus.json"), configuration.to_string()).unwrap();
        fs::write(folder.join("rules.json"), rules.to_string()).unwrap();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free()));
        let process = Command::new("prometheus")
            .args(["--config.file=prometheus.json", "--storage.tsdb.path=data", "--log.level=warn"])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(folder)
            .stdin(Stdio::null())
            .spawn()
            .expect("prometheus is installed");
        let prometheus = Prometheus { process, address };
        wait_for("Prometheus is ready", || {
            http::get(address, "localhost", "/-/ready").is_ok_and(|it| it.status == 200)
        });
        prometheus
    }

    /// The data of a successful API call.
    pub(super) fn api(&self, path: &str) -> Value {
        let response = http::get(self.address, "localhost", &format!("/api/v1/{path}")).unwrap();
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        serde_json::from_str::<Value>(&response.text()).unwrap()["data"].take()
    }

    /// The samples of an instant query that are numbers. Panics if the query is invalid.
    pub(super) fn query(&self, query: &str) -> Vec<Value> {
        let query: String = form_urlencoded::byte_serialize(query.as_bytes()).collect();
        let data = self.api(&format!("query?query={query}"));
        data["result"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|sample| sample["value"][1] != "NaN")
            .cloned()
            .collect()
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
