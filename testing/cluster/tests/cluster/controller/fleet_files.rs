//! Fleets with externally issued xDS certificates.

use std::{collections::BTreeMap, fs, path::Path, time::SystemTime};

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{ListParams, Patch, PatchParams},
};
use portcullis_cluster_testing::controller::CLASS;
use portcullis_fleet::ca::CertificateAuthority;
use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::get,
    envoy_pods::{envoy_proxy, gateway},
    fixture::{CONTROLLER, Fixture, is_accepted},
    site::{BYSTANDER, SITE, route, service},
};

/// The Secret of the fleet of the Gateway `web`.
fn secret_name() -> String {
    format!("web-{CLASS}-xds")
}

/// Writes each file into a directory atomically.
fn write(folder: &Path, files: &BTreeMap<&'static str, String>) {
    for (name, text) in files {
        let new = folder.join(format!("{name}.new"));
        fs::write(&new, text).unwrap();
        fs::rename(new, folder.join(name)).unwrap();
    }
}

impl Fixture {
    /// Gives the fleet of the Gateway `web` a certificate.
    async fn issue_fleet_certificate(&self, ca: &CertificateAuthority) {
        let issued = ca.for_fleet(&format!("{SITE}/web"), None, SystemTime::now()).unwrap();
        let data = issued.data().into_iter().map(|(name, text)| (name.to_owned(), text)).collect();
        let metadata = kube::api::ObjectMeta { name: Some(secret_name()), ..Default::default() };
        let secret = Secret { metadata, string_data: Some(data), ..Secret::default() };
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), SITE);
        secrets.patch(&secret_name(), &PatchParams::apply("issuer"), &Patch::Apply(secret)).await.unwrap();
    }
}

/// With `--xds-certificates` the controller presents the certificate from the files and reloads it without a
/// restart. It issues none: the proxies use the Secret that someone else created for their fleet.
#[tokio::test(flavor = "multi_thread")]
async fn xds_certificates_can_be_issued_externally() {
    let Some(mut fixture) = Fixture::start_fleets("native").await else { return };
    assert!(fixture.cluster.terminate(CONTROLLER), "the controller exited unexpectedly");
    let (folder, now) = (tempfile::tempdir().unwrap(), SystemTime::now());
    let ca = CertificateAuthority::new(now).unwrap();
    write(folder.path(), &ca.for_controller(None, now).unwrap().data());
    let mut command =
        fixture.cluster.fleet_controller_command(CONTROLLER, "native", &fixture.program, &fixture.kubeconfig);
    command.arg("--xds-certificates").arg(folder.path());
    fixture.cluster.run(CONTROLLER, &mut command).unwrap();
    let host = fixture.cluster.network().address();
    let site =
        [envoy_proxy(1), gateway(CLASS, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
    fixture.cluster.apply(&site.join("---\n")).unwrap();
    fixture.issue_fleet_certificate(&ca).await;

    let address = fixture.address(SITE, "web").await;
    let fetch_ok =
        async |host: &str| get(&address, host, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", async || fetch_ok(BYSTANDER).await).await;
    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), SITE);
    let all = secrets.list(&ListParams::default()).await.unwrap().items;
    assert_eq!(
        all.iter().filter_map(|secret| secret.metadata.name.clone()).collect::<Vec<_>>(),
        [secret_name()]
    );

    // Switch the pods and the controller to another CA.
    let other_ca = CertificateAuthority::new(now).unwrap();
    write(folder.path(), &other_ca.for_controller(None, now).unwrap().data());
    fixture.issue_fleet_certificate(&other_ca).await;
    fixture.cluster.apply(&route("late", "late.example")).unwrap();
    fixture.wait_for_status("HTTPRoute", SITE, "late", "accepted", is_accepted).await;
    wait_for_async("the late route is served", async || fetch_ok("late.example").await).await;
    let before = fixture.log(CONTROLLER).len();
    fixture.kubectl(&["delete", "pods", "--all", "--namespace", SITE]);
    fixture.wait_for_rollout(&format!("web-{CLASS}"), 2).await;
    wait_for_async("new pods serve", async || fetch_ok("late.example").await).await;
    let new_log_lines = fixture.log(CONTROLLER).split_off(before);
    assert!(!new_log_lines.contains("portcullis-xds"), "{new_log_lines}");
}
