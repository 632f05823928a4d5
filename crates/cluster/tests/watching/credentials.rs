//! Token files and exec credential plugins, against an API server on loopback that echoes the credential.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use portcullis_cluster::{Client, ConnectError, ConnectOptions, connect};
use portcullis_testkit::{CertificateBuilder, TestCa, backend, wait_for_async};
use rustls::server::WebPkiClientVerifier;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use tempfile::TempDir;

/// Records its input, and prints the file `credential`.
const PLUGIN: &str = r#"echo "$KUBERNETES_EXEC_INFO" >> "$0/runs"; cat "$0/$FILE""#;

struct Setup {
    files: TempDir,
    server: String,
    ca: TestCa,
}

impl Setup {
    /// The server responds with the client's certificate or else its token, or with 401 if that is `revoked`.
    fn new() -> Setup {
        let (ca, provider) = (TestCa::default(), Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let identity = ca.issue(&["api.test"]);
        let clients = WebPkiClientVerifier::builder_with_provider(ca.roots(), Arc::clone(&provider));
        let config =
            ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let config = config.with_client_cert_verifier(clients.allow_unauthenticated().build().unwrap());
        let config =
            Arc::new(config.with_single_cert(vec![identity.der.clone()], identity.private_key()).unwrap());
        let address = backend::spawn(move |stream| {
            let mut stream =
                BufReader::new(StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), stream));
            while let Some(token) = read_token(&mut stream) {
                let certificate =
                    stream.get_ref().conn.peer_certificates().map(|chain| format!("{:?}", chain[0]));
                let body = certificate.unwrap_or(token);
                let status = if body == "revoked" { 401 } else { 200 };
                let _ = write!(
                    stream.get_mut(),
                    "HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
            }
        });
        Setup { files: tempfile::tempdir().unwrap(), server: format!("https://{address}"), ca }
    }

    fn write(&self, name: &str, content: &str) {
        fs::write(self.files.path().join(name), content).unwrap();
    }

    async fn connect(&self, user: Value) -> Result<Client, ConnectError> {
        let cluster =
            json!({"server": self.server, "certificate-authority": "ca.crt", "tls-server-name": "api.test"});
        let kubeconfig = json!({"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": cluster}], "users": [{"name": "u", "user": user}]});
        self.write("ca.crt", &self.ca.pem());
        self.write("kubeconfig", &kubeconfig.to_string());
        connect(&ConnectOptions { kubeconfig: Some(self.files.path().join("kubeconfig")), context: None })
            .await
    }

    fn plugin(&self) -> Value {
        json!({"exec": {"apiVersion": "client.authentication.k8s.io/v1beta1", "command": "sh",
            "args": ["-c", PLUGIN, self.files.path()], "env": [{"name": "FILE", "value": "credential"}],
            "interactiveMode": "Never", "provideClusterInfo": true}})
    }

    fn set_status(&self, status: &Value) {
        self.write(
            "credential",
            &json!({"kind": "ExecCredential", "spec": {}, "status": status}).to_string(),
        );
    }

    /// The plugin's input in each run.
    fn runs(&self) -> Vec<Value> {
        let runs = fs::read_to_string(self.files.path().join("runs")).unwrap();
        runs.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

/// Reads a request head. `None` at the end of the connection.
fn read_token(stream: &mut BufReader<impl Read>) -> Option<String> {
    let head: Vec<String> =
        stream.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let token = head.iter().find_map(|line| line.strip_prefix("authorization: Bearer "));
    (!head.is_empty()).then(|| token.unwrap_or_default().to_owned())
}

/// The credential that the server saw in a request, or the error.
async fn identity(client: &Client) -> String {
    let response = client.request_text(http::Request::get("/version").body(Vec::new()).unwrap()).await;
    response.unwrap_or_else(|error| error.to_string())
}

fn in_seconds(seconds: i64) -> String {
    (Timestamp::now() + SignedDuration::from_secs(seconds)).to_string()
}

#[tokio::test]
async fn a_plugin_runs_once_for_a_token_that_lasts() {
    let setup = Setup::new();
    setup.set_status(&json!({"token": "k8s-aws-v1.one", "expirationTimestamp": in_seconds(840)}));
    let client = setup.connect(setup.plugin()).await.unwrap();
    assert_eq!(futures::future::join_all([0; 5].map(|_| identity(&client))).await, ["k8s-aws-v1.one"; 5]);
    let [input] = &setup.runs()[..] else { panic!("{:?}", setup.runs()) };
    assert_eq!(
        [&input["apiVersion"], &input["kind"]],
        ["client.authentication.k8s.io/v1beta1", "ExecCredential"]
    );
    assert_eq!(input["spec"]["interactive"], false);
    assert_eq!(input["spec"]["cluster"]["server"], *setup.server);
}

#[tokio::test]
async fn a_plugin_runs_again_when_its_token_expires_or_is_rejected() {
    for first in [json!({"token": "one", "expirationTimestamp": in_seconds(2)}), json!({"token": "revoked"})]
    {
        let setup = Setup::new();
        setup.set_status(&first);
        let client = setup.connect(setup.plugin()).await.unwrap();
        setup.set_status(&json!({"token": "two"}));
        wait_for_async("the new token", async || identity(&client).await == "two").await;
        assert_eq!(setup.runs().len(), 2);
    }
}

#[tokio::test]
async fn a_plugin_that_fails_for_a_while_is_retried() {
    let setup = Setup::new();
    setup.set_status(&json!({"token": "one", "expirationTimestamp": in_seconds(0)}));
    let client = setup.connect(setup.plugin()).await.unwrap();
    fs::remove_file(setup.files.path().join("credential")).unwrap();
    let failure = "ServiceError: credential plugin sh: exit status: 1";
    wait_for_async("the failure", async || identity(&client).await == failure).await;
    setup.set_status(&json!({"token": "two"}));
    wait_for_async("the new token", async || identity(&client).await == "two").await;
}

#[tokio::test]
async fn a_renewed_client_certificate_is_used_on_new_connections() {
    let setup = Setup::new();
    let issue = || {
        let issued = CertificateBuilder::new(&["user"]).client_auth().signed_by(&setup.ca);
        setup.set_status(&json!({"clientCertificateData": issued.certificate, "clientKeyData": issued.key,
            "expirationTimestamp": in_seconds(2)}));
        format!("{:?}", issued.der)
    };
    let first = issue();
    let client = setup.connect(setup.plugin()).await.unwrap();
    assert_eq!(identity(&client).await, first);
    let second = issue();
    wait_for_async("the new certificate", async || identity(&client).await == second).await;
}

#[tokio::test]
async fn plugin_errors_name_the_cause_and_quote_no_output() {
    let setup = Setup::new();
    let error = async |user| setup.connect(user).await.err().unwrap().to_string();
    let missing =
        json!({"exec": {"command": "gke-absent-plugin", "installHint": "Install it\n  with gcloud."}});
    assert_eq!(
        error(missing).await,
        "credential plugin gke-absent-plugin: not found. Install it with gcloud."
    );
    for (output, cause) in [
        (r#"{"status": "secret"}"#, "its output is not an ExecCredential with a status"),
        (r#"{"status": {"token": ""}}"#, "it returned neither a token nor a certificate with its key"),
        ("status: {token: secret, expirationTimestamp: soon}", "expirationTimestamp is not an RFC 3339 time"),
    ] {
        setup.write("credential", output);
        assert_eq!(error(setup.plugin()).await, format!("credential plugin sh: {cause}"));
    }
}

#[tokio::test]
async fn a_token_file_is_read_again_after_a_401_and_every_minute() {
    let setup = Setup::new();
    setup.write("token", "revoked\n");
    let client = setup.connect(json!({"tokenFile": "token"})).await.unwrap();
    setup.write("token", "two\n");
    wait_for_async("the new token", async || identity(&client).await == "two").await;
    let a_minute_passes = async || {
        tokio::time::pause();
        tokio::time::advance(std::time::Duration::from_secs(60)).await;
        tokio::time::resume();
    };
    setup.write("token", "three");
    assert_eq!(identity(&client).await, "two");
    a_minute_passes().await;
    assert_eq!(identity(&client).await, "three");
    fs::remove_file(setup.files.path().join("token")).unwrap();
    a_minute_passes().await;
    assert_eq!(identity(&client).await, "three");
    let is_failing =
        || portcullis_io::failures().iter().any(|failure| failure.operation.label() == "read_token");
    assert!(is_failing());
    setup.write("token", "four");
    a_minute_passes().await;
    assert_eq!((&*identity(&client).await, is_failing()), ("four", false));
}
