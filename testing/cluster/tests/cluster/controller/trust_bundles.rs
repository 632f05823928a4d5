//! CAs from ClusterTrustBundles (GEP-5075), which the official suite does not test.

use portcullis_testkit::{CertAndKey, TestCa, wait_for_async};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::controller::{
    certificates::{Tls, secret, send_request},
    fixture::{Fixture, condition, status},
    site::{SITE, route},
};

/// A CA certificate in PEM, and a client certificate that it issued.
fn new_ca() -> (String, CertAndKey) {
    let ca = TestCa::default();
    (ca.pem(), ca.issue(&["client.example"]))
}

/// A ClusterTrustBundle without a signer name.
fn bundle(ca_pem: &str) -> String {
    let indented: String = ca_pem.lines().map(|line| format!("    {line}\n")).collect();
    format!(
        "apiVersion: certificates.k8s.io/v1
kind: ClusterTrustBundle
metadata: {{name: authorities}}
spec:
  trustBundle: |
{indented}"
    )
}

/// The condition of the listener `https` of the Gateway.
fn listener_condition<'s>(status: &'s Value, name: &str) -> Option<&'s Value> {
    let listeners = status["listeners"].as_array()?;
    condition(listeners.iter().find(|listener| listener["name"] == "https")?, name)
}

fn condition_is(condition: Option<&Value>, condition_status: &str, reason: &str) -> bool {
    condition
        .is_some_and(|condition| condition["status"] == condition_status && condition["reason"] == reason)
}

/// Waits until the listener and the policy report that the CA is present or missing.
async fn wait_for_status(fixture: &Fixture, has_ca: bool) {
    let (accepted, resolved) = if has_ca {
        (("True", "Accepted"), ("True", "ResolvedRefs"))
    } else {
        (("False", "NoValidCACertificate"), ("False", "InvalidCACertificateRef"))
    };
    let listener = |status: &Value| {
        condition_is(listener_condition(status, "Accepted"), accepted.0, accepted.1)
            && condition_is(listener_condition(status, "ResolvedRefs"), resolved.0, resolved.1)
    };
    fixture
        .wait_for_status("Gateway", SITE, "web", &format!("of a listener that is {accepted:?}"), listener)
        .await;
    let policy = |status: &Value| {
        let ancestor = &status["ancestors"][0];
        condition_is(condition(ancestor, "Accepted"), accepted.0, accepted.1)
            && condition_is(condition(ancestor, "ResolvedRefs"), resolved.0, resolved.1)
    };
    fixture.wait_for_status("BackendTLSPolicy", SITE, "to-guarded", &format!("{accepted:?}"), policy).await;
}

/// Whether a client is rejected. With TLS 1.3 the client only learns this when it reads the response.
async fn is_rejected(client: &Tls, address: &str) -> bool {
    let Ok(mut connection) = client.connect_tls(address).await else { return true };
    let written = connection.write_all(b"HEAD / HTTP/1.1\r\nHost: tls.example\r\n\r\n").await;
    written.is_err() || !matches!(connection.read(&mut [0]).await, Ok(1))
}

/// Clients of a bundle's CA are accepted only while the bundle exists. It is cluster-scoped and needs no
/// ReferenceGrant.
#[tokio::test(flavor = "multi_thread")]
async fn clients_are_accepted_only_while_their_trust_bundle_exists() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let class = fixture.objects("v1", "GatewayClass", "").get("portcullis").await.unwrap();
    let features = status(&class)["supportedFeatures"].as_array().unwrap();
    assert!(features.iter().any(|feature| feature["name"] == "ClusterTrustBundle"), "{features:?}");

    let address = fixture.serve_site().await;
    let tls = Tls::self_signed("tls.example");
    fixture.cluster.apply(&secret(SITE, "certificate", &tls)).unwrap();
    fixture.cluster.apply(&format!("{MANIFESTS}---\n{}", route("tls", "tls.example"))).unwrap();
    wait_for_status(&fixture, false).await;
    let (ca_pem, identity) = new_ca();
    let (with_certificate, without_certificate) = (tls.with_client(&identity), tls);
    assert!(with_certificate.connect_tls(&address).await.is_err(), "no CA trusts the client yet");

    fixture.cluster.apply(&bundle(&ca_pem)).unwrap();
    wait_for_status(&fixture, true).await;
    fixture.accepted(SITE, "tls").await;
    let mut connection =
        wait_for_async("the client is let in", async || with_certificate.connect_tls(&address).await.ok())
            .await;
    assert_eq!(send_request(&mut connection).await, "HTTP/1.1 200 OK");
    assert!(is_rejected(&without_certificate, &address).await, "a client without a certificate is rejected");

    fixture.kubectl(&["delete", "clustertrustbundle", "authorities"]);
    wait_for_status(&fixture, false).await;
    wait_for_async("all clients are rejected", async || with_certificate.connect_tls(&address).await.err())
        .await;
}

const MANIFESTS: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: site, name: web}
spec:
  gatewayClassName: portcullis
  tls:
    frontend:
      default:
        validation:
          caCertificateRefs:
          - {group: certificates.k8s.io, kind: ClusterTrustBundle, name: authorities}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: certificate}]}}
---
apiVersion: v1
kind: Service
metadata: {namespace: site, name: guarded}
spec: {ports: [{port: 443}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: site, name: to-guarded}
spec:
  targetRefs: [{group: '', kind: Service, name: guarded}]
  validation:
    hostname: guarded.example
    caCertificateRefs: [{group: certificates.k8s.io, kind: ClusterTrustBundle, name: authorities}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: site, name: guarded}
spec:
  parentRefs: [{name: web, sectionName: http}]
  hostnames: [guarded.example]
  rules: [{backendRefs: [{name: guarded, port: 443}]}]
";
