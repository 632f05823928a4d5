//! Fleets whose certificates somebody else issues.

use std::{collections::BTreeMap, fs, path::Path, time::SystemTime};

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{ListParams, Patch, PatchParams},
};
use portcullis_cluster_testing::controller::CLASS;
use portcullis_fleet::authority::Authority;
use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::get,
    pods_of_fleets::{gateway, proxy},
    site::{BYSTANDER, SITE, route, service},
    stage::{CONTROLLER, Stage, is_accepted},
};

/// The Secret of the fleet of the Gateway `web`.
fn name() -> String {
    format!("web-{CLASS}-xds")
}

/// Puts files in a folder, each whole at every moment.
fn write(folder: &Path, files: &BTreeMap<&'static str, String>) {
    for (name, text) in files {
        let new = folder.join(format!("{name}.new"));
        fs::write(&new, text).unwrap();
        fs::rename(new, folder.join(name)).unwrap();
    }
}

impl Stage {
    /// Gives the fleet of the Gateway `web` a certificate.
    async fn certify(&self, authority: &Authority) {
        let issued = authority.for_fleet(&format!("{SITE}/web"), None, SystemTime::now()).unwrap();
        let data = issued.data().into_iter().map(|(name, text)| (name.to_owned(), text)).collect();
        let metadata = kube::api::ObjectMeta { name: Some(name()), ..Default::default() };
        let secret = Secret { metadata, string_data: Some(data), ..Secret::default() };
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), SITE);
        secrets.patch(&name(), &PatchParams::apply("issuer"), &Patch::Apply(secret)).await.unwrap();
    }
}

/// With `--xds-certificates` the controller shows what is in the files, and that it has changed needs no restart; it
/// issues nothing, and what proxies show is whoever's who made the Secret of their fleet.
#[tokio::test(flavor = "multi_thread")]
async fn certificates_may_be_issued_by_somebody_else() {
    let Some(mut stage) = Stage::of_fleets("files", "native").await else { return };
    assert!(stage.cluster.terminate(CONTROLLER), "it has ended by itself");
    let (folder, now) = (tempfile::tempdir().unwrap(), SystemTime::now());
    let authority = Authority::new(now).unwrap();
    write(folder.path(), &authority.for_controller(None, now).unwrap().data());
    let mut command =
        stage.cluster.fleet_controller_command(CONTROLLER, "native", &stage.program, &stage.kubeconfig);
    command.arg("--xds-certificates").arg(folder.path());
    stage.cluster.run(CONTROLLER, &mut command).unwrap();
    let host = stage.cluster.network().address();
    let site = [proxy(1), gateway(CLASS, "web"), service("echo", host, 3000), route("bystander", BYSTANDER)];
    stage.cluster.apply(&site.join("---\n")).unwrap();
    stage.certify(&authority).await;

    let address = stage.address(SITE, "web").await;
    let asks = async |host: &str| get(&address, host, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", async || asks(BYSTANDER).await).await;
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), SITE);
    let all = secrets.list(&ListParams::default()).await.unwrap().items;
    assert_eq!(all.iter().filter_map(|secret| secret.metadata.name.clone()).collect::<Vec<_>>(), [name()]);

    // Another authority, by which pods and controller know each other from now on.
    let other = Authority::new(now).unwrap();
    write(folder.path(), &other.for_controller(None, now).unwrap().data());
    stage.certify(&other).await;
    stage.cluster.apply(&route("late", "late.example")).unwrap();
    stage.when("HTTPRoute", SITE, "late", "accepted", is_accepted).await;
    wait_for_async("the late route is served", async || asks("late.example").await).await;
    let before = stage.log(CONTROLLER).len();
    stage.kubectl(&["delete", "pods", "--all", "--namespace", SITE]);
    stage.rolled_out(&format!("web-{CLASS}"), 2).await;
    wait_for_async("new pods serve", async || asks("late.example").await).await;
    let since = stage.log(CONTROLLER).split_off(before);
    assert!(!since.contains("portcullis-xds"), "{since}");
}
