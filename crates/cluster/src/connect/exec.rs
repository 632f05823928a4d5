//! Runs an exec credential plugin, such as `aws eks get-token` or `gke-gcloud-auth-plugin`.
//!
//! Source: Kubernetes, "Authenticating", the section "client-go credential plugins".

use std::io::{self, IsTerminal};
use std::process::Stdio;

use jiff::Timestamp;
use kube::config::{ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::json;
use tokio::process::Command;
use tokio::time::timeout;

use super::credentials::{ClientCertificate, Credential, bearer};
use crate::limits::EXEC_PLUGIN_TIMEOUT;

#[derive(Deserialize)]
struct ExecCredential {
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    expiration_timestamp: Option<String>,
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

/// Runs the plugin and returns its credential. An error never quotes the plugin's standard output, which may hold a secret.
///
/// The errors of the functions below complete the sentence "credential plugin PROGRAM: …", so their "it" is the plugin.
pub(super) async fn run(config: &ExecConfig) -> Result<Credential, String> {
    let program = config.command.as_deref().ok_or("the credential plugin has no command")?;
    let credential = output(program, config).await.and_then(|output| parse(&output));
    credential.map_err(|cause| format!("credential plugin {program}: {cause}"))
}

/// Runs the plugin and returns its standard output. An interactive plugin has no timeout, since it may wait for a login.
async fn output(program: &str, config: &ExecConfig) -> Result<Vec<u8>, String> {
    let is_interactive = match (&config.interactive_mode, io::stdin().is_terminal()) {
        (Some(ExecInteractiveMode::Never), _) => false,
        (Some(ExecInteractiveMode::Always), false) => return Err("it needs a terminal".to_owned()),
        (_, is_terminal) => is_terminal,
    };
    let child =
        command(program, config, is_interactive).spawn().map_err(|error| spawn_failure(&error, config))?;

    let finished = if is_interactive {
        child.wait_with_output().await
    } else {
        let result_or_timeout = timeout(EXEC_PLUGIN_TIMEOUT, child.wait_with_output()).await;
        result_or_timeout.map_err(|_| format!("timed out after {} s", EXEC_PLUGIN_TIMEOUT.as_secs()))?
    };
    let output = finished.map_err(|error| error.to_string())?;
    if output.status.success() { Ok(output.stdout) } else { Err(output.status.to_string()) }
}

/// Why the plugin could not be started, with the kubeconfig's hint on installing it if it is missing.
fn spawn_failure(error: &io::Error, config: &ExecConfig) -> String {
    match &config.install_hint {
        Some(hint) if error.kind() == io::ErrorKind::NotFound => format!("not found. {}", one_line(hint)),
        _ => error.to_string(),
    }
}

/// The command that runs the plugin, which gets its input in `KUBERNETES_EXEC_INFO`.
///
/// The plugin shares our standard error, as with kubectl: that is where it explains a failure or asks for a login.
fn command(program: &str, config: &ExecConfig, is_interactive: bool) -> Command {
    let spec = match &config.cluster {
        Some(cluster) => json!({"interactive": is_interactive, "cluster": cluster}),
        None => json!({"interactive": is_interactive}),
    };
    let input = json!({"apiVersion": config.api_version, "kind": "ExecCredential", "spec": spec});

    let mut command = Command::new(program);
    command.args(config.args.iter().flatten());
    for variable in config.env.as_deref().unwrap_or_default() {
        if let (Some(name), Some(value)) = (variable.get("name"), variable.get("value")) {
            command.env(name, value);
        }
    }
    command.env("KUBERNETES_EXEC_INFO", input.to_string());
    command.stdin(if is_interactive { Stdio::inherit() } else { Stdio::null() });
    command.stdout(Stdio::piped()).stderr(Stdio::inherit()).kill_on_drop(true);
    command
}

/// Parses JSON, or YAML, which client-go also accepts.
fn parse(output: &[u8]) -> Result<Credential, String> {
    let parsed = serde_json::from_slice(output).ok().or_else(|| serde_saphyr::from_slice(output).ok());
    let ExecCredential { status } = parsed.ok_or("its output is not an ExecCredential with a status")?;

    let expiry = match status.expiration_timestamp {
        Some(time) => {
            Some(time.parse::<Timestamp>().map_err(|_| "expirationTimestamp is not an RFC 3339 time")?)
        }
        None => None,
    };
    let authorization = non_empty(status.token).map(|token| bearer(&token)).transpose()?;
    let certificate = match (non_empty(status.client_certificate_data), non_empty(status.client_key_data)) {
        (Some(chain), Some(key)) => Some(ClientCertificate { chain, key }),
        _ => None,
    };

    if authorization.is_none() && certificate.is_none() {
        return Err("it returned neither a token nor a certificate with its key".to_owned());
    }
    Ok(Credential { authorization, certificate, expiry })
}

fn non_empty(field: Option<String>) -> Option<String> {
    field.filter(|text| !text.is_empty())
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
