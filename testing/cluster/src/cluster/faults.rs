//! Fault injection for the control plane.

use super::{Cluster, start};
use crate::{Error, control_plane, programs};

impl Cluster {
    /// Kills the API server, as a crash would. Connections to it are reset.
    pub fn kill_apiserver(&mut self) {
        self.kill(start::API_SERVER);
    }

    /// Starts the API server after [`Self::kill_apiserver`] and waits until it is ready.
    ///
    /// # Errors
    /// If it does not become ready.
    pub async fn restart_apiserver(&mut self) -> Result<(), Error> {
        self.start_apiserver(&[]).await
    }

    /// Restarts the API server without streaming lists (WatchList), like Kubernetes before 1.32.
    ///
    /// # Errors
    /// If it does not become ready.
    pub async fn restart_apiserver_without_streamed_lists(&mut self) -> Result<(), Error> {
        self.kill_apiserver();
        self.start_apiserver(&["--feature-gates=WatchList=false"]).await
    }

    /// Compacts etcd's history. A watch that needs it (after a restart, any watch from an old resource version)
    /// then gets 410 Gone.
    ///
    /// # Errors
    /// If etcd returns an error.
    pub fn compact_etcd(&self) -> Result<(), Error> {
        let status = self.etcd_request("maintenance/status", &serde_json::json!({}))?;
        // etcd's JSON encodes 64-bit numbers as strings.
        let revision = status.pointer("/header/revision").cloned().unwrap_or_default();
        let compaction = serde_json::json!({"revision": revision, "physical": true});
        self.etcd_request("kv/compaction", &compaction).map(drop)
    }

    /// Calls etcd's JSON gateway, which is only reachable in the cluster's network namespace.
    fn etcd_request(&self, what: &str, request: &serde_json::Value) -> Result<serde_json::Value, Error> {
        let url = format!("{}/v3/{what}", control_plane::ETCD);
        let mut command = self.command("curl");
        command.args(["--silent", "--show-error", "--fail-with-body", "--data", &request.to_string(), &url]);
        let response = programs::output(&mut command)?;
        Ok(serde_json::from_str(&response).unwrap_or_default())
    }
}
