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
    envoy_pods::{gateway, proxy},
    fixture::{CONTROLLER, Fixture, is_accepted},
    site::{BYSTANDER, SITE, route, service},
};

/// The Secret of the fleet of the Gateway `web`.
fn name() -> String {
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
    async fn certify(&self, authority: &CertificateAuthority) {
        let issued = authority.for_fleet(&format!("{SITE}/web"), None, SystemTime::now()).unwrap();
        let data = issued.data().into_iter().map(|(name, text)| (name.to_owned(), text)).collect();
        let metadata = kube::api::ObjectMeta { name: Some(name()), ..Default::default() };
        let secret = Secret { metadata, string_data: Some(data), ..Secret::default() };
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), SITE);
        secrets.patch(&name(), &PatchParams::apply("issuer"), &Patch::Apply(secret)).await.unwrap();
    }
}

/// With `--xds-certificates` the controller presents the certificate from the files and reloads it without a
/// restart. It issues none: the proxies use the Secret that someone else created for their fleet.
#[tokio::test(flavor = "multi_thread")]
async fn xds_certificates_can_be_issued_externally() {
    let Some(mut fixture) = Fixture::start_fleets("native").await else { return };
    assert!(fixture.cluster.terminate(CONTROLLER), "it has ended by itself");
    let (folder, now) = (tempfile::tempdir().unwrap(), SystemTime::now());
    let authority = CertificateAuthority::new(now).unwrap();
    write(folder.path(), &authority.for_controller(None, now).unwrap().data());
    let mut command =
        fixture.cluster.fleet_controller_command(CONTROLLER, "native", &fixture.program, &fixture.kubeconfig);
    command.arg("--xds-certificates").arg(folder.path());
    fixture.cluster.run(CONTROLLER, &mut command).unwrap();
    let host = fixture.cluster.network().address();
    let site = [proxy(1), gateway(CLASS, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
    fixture.cluster.apply(&site.join("---\n")).unwrap();
    fixture.certify(&authority).await;

    let address = fixture.address(SITE, "web").await;
    let asks = async |host: &str| get(&address, host, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", async || asks(BYSTANDER).await).await;
    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), SITE);
    let all = secrets.list(&ListParams::default()).await.unwrap().items;
    assert_eq!(all.iter().filter_map(|secret| secret.metadata.name.clone()).collect::<Vec<_>>(), [name()]);

    // Switch the pods and the controller to another CA.
    let other = CertificateAuthority::new(now).unwrap();
    write(folder.path(), &other.for_controller(None, now).unwrap().data());
    fixture.certify(&other).await;
    fixture.cluster.apply(&route("late", "late.example")).unwrap();
    fixture.wait_for_status("HTTPRoute", SITE, "late", "accepted", is_accepted).await;
    wait_for_async("the late route is served", async || asks("late.example").await).await;
    let before = fixture.log(CONTROLLER).len();
    fixture.kubectl(&["delete", "pods", "--all", "--namespace", SITE]);
    fixture.rolled_out(&format!("web-{CLASS}"), 2).await;
    wait_for_async("new pods serve", async || asks("late.example").await).await;
    let since = fixture.log(CONTROLLER).split_off(before);
    assert!(!since.contains("portcullis-xds"), "{since}");
}
