//! The real cert-manager obtains a certificate for an Ingress from Pebble.

use portcullis_cluster_testing::Networking;
use portcullis_cluster_testing::controller::CLASS;
use portcullis_testkit::wait_for_async;

use super::{OBJECTS, PARAMETERS};
use crate::controller::certificates::{Tls, secret};
use crate::controller::fixture::{CONTROLLER, Fixture};
use crate::controller::site::SITE;

/// That of a headless Service, whose endpoint is the Gateway.
const HOST: &str = "www.site.svc.cluster.local";

/// The Ingress redirects to HTTPS and asks for a password, from both of which the challenge has to be exempt.
fn objects(address: &str) -> String {
    format!(
        "apiVersion: v1
kind: Service
metadata: {{namespace: site, name: www}}
spec: {{clusterIP: None}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{namespace: site, name: www, labels: {{kubernetes.io/service-name: www}}}}
addressType: IPv4
endpoints: [{{addresses: [{address}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: site, name: web}}
spec:
  gatewayClassName: {CLASS}
  listeners:
    - {{name: http, protocol: HTTP, port: 80}}
    - {{name: https, protocol: HTTPS, port: 443, tls: {{certificateRefs: [{{name: default}}]}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: site
  name: www
  annotations:
    cert-manager.io/issuer: pebble
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
spec:
  ingressClassName: nginx
  tls: [{{hosts: [{HOST}], secretName: www}}]
  rules: [{{host: {HOST}, http: {{paths: [{{path: /, pathType: Prefix, backend: {{service: {{name: echo, port: {{number: 80}}}}}}}}]}}}}]
"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn cert_manager_obtains_the_certificate_of_a_protected_ingress() {
    let networking = Networking { dns: true, ..Networking::default() };
    let Some(mut fixture) = Fixture::with_networking("cert-manager", networking).await else { return };
    fixture.start_controller();
    fixture.cluster.await_class(CONTROLLER, CLASS).await.unwrap();
    let address = fixture.serve_site().await;
    let default_certificate = secret(SITE, "default", &Tls::self_signed("default.example"));
    fixture.cluster.apply(&[OBJECTS, &default_certificate, &objects(&address)].join("\n---\n")).unwrap();
    fixture.kubectl(&["patch", "ingressclass/nginx", "--type=merge", "--patch", PARAMETERS]);
    let root = fixture.cluster.start_cert_manager(SITE, "nginx").unwrap();

    let is_issued = ["create", "condition=Ready"]
        .iter()
        .try_for_each(|condition| fixture.cluster.wait(&["certificate/www", "--namespace", SITE], condition));
    assert!(is_issued.is_ok(), "{is_issued:?}\n{}\n{}", fixture.log("cert-manager"), fixture.log("pebble"));
    let status = |url: &str, options: &[&str]| {
        let mut curl = fixture.cluster.command("curl");
        curl.args([
            "--silent",
            "--noproxy",
            "*",
            "--output",
            "/dev/null",
            "--write-out",
            "%{http_code}",
            "--cacert",
        ]);
        String::from_utf8(curl.arg(&root).args(options).arg(url).output().unwrap().stdout).unwrap()
    };
    let (http, https) = (format!("http://{HOST}/"), format!("https://{HOST}/"));
    wait_for_async("the certificate is served", async || (status(&https, &[]) == "401").then_some(())).await;
    assert_eq!([status(&http, &[]), status(&https, &["--user", "ann:password"])], ["308", "200"]);
}
