//! The Secret with the key of OIDC sessions.

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::get,
    fixture::{CONTROLLER, Fixture},
    site::{BYSTANDER, SITE},
};

const NAME: &str = "portcullis-oidc";

/// Nothing is sent to the provider, because no login is completed.
fn policy() -> String {
    format!(
        "
apiVersion: v1
kind: Secret
metadata: {{namespace: {SITE}, name: client}}
stringData: {{client-secret: secret}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {{namespace: {SITE}, name: login}}
spec:
  targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: bystander}}]
  oidc:
    provider:
      issuer: https://provider.test
      authorizationEndpoint: https://provider.test/authorize
      tokenEndpoint: https://provider.test/token
      backendRefs: [{{name: echo, port: 80}}]
    clientID: gateway
    clientSecret: {{name: client}}
"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn the_key_is_created_when_needed_survives_a_restart_and_is_replaced_when_deleted() {
    let Some(mut fixture) = Fixture::start_dedicated("oidc-key").await else { return };
    fixture.install_policies();
    let address = fixture.serve_site().await;
    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), "portcullis");
    let key = async || secrets.get_opt(NAME).await.unwrap().map(|secret| secret.data);
    let redirects = async || get(&address, BYSTANDER, "/").await.ok().filter(|(status, _)| *status == 302);
    assert_eq!(key().await, None);

    fixture.cluster.apply(&policy()).unwrap();
    wait_for_async("a redirect to the provider", redirects).await;
    let first = key().await.unwrap();

    assert!(fixture.cluster.terminate(CONTROLLER), "the controller exited unexpectedly");
    fixture.start_controller();
    let responds = async || get(&address, BYSTANDER, "/").await.ok();
    assert_eq!(wait_for_async("the first response after the restart", responds).await.0, 302);
    assert_eq!(key().await.unwrap(), first);

    fixture.kubectl(&["delete", "secret", NAME, "--namespace=portcullis"]);
    assert_ne!(wait_for_async("a new key", key).await, first);
    wait_for_async("a redirect to the provider", redirects).await;
}
