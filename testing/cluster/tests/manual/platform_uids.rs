//! A platform that gives each namespace a range of user IDs and rejects all others, as OpenShift does.

use std::fs;

use portcullis_cluster_testing::{Additions, control_plane::Kubernetes, is_possible};
use portcullis_testkit::{wait_for, wait_within};

use crate::{
    installation::{CONTROLLERS, Engine, FLEETS, Installation, ROLLOUT_TIMEOUT},
    manual::INSTALL,
    traffic::{Request, Traffic},
};

/// `platform_uids.yaml` gives it to the controllers' namespace.
const CONTROLLERS_UID: u32 = 1_000_680_000;
const FLEETS_UID: u32 = 1_000_690_000;

/// The packaged Kubernetes has MutatingAdmissionPolicy only as a beta feature.
const BETA_ARGUMENTS: [&str; 2] = [
    "--feature-gates=MutatingAdmissionPolicy=true",
    "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
];

#[tokio::test(flavor = "multi_thread")]
async fn native_fleets_serve_and_roll_with_the_uids_of_their_namespace() {
    serve_and_roll_with_the_uids_of_the_namespace(Engine::Native).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_fleets_serve_and_roll_with_the_uids_of_their_namespace() {
    serve_and_roll_with_the_uids_of_the_namespace(Engine::Envoy).await;
}

async fn serve_and_roll_with_the_uids_of_the_namespace(engine: Engine) {
    let Some(installation) = start(engine).await else { return };
    installation.install_crds(&[]);
    installation.install_chart("");
    wait_for("the controllers are rejected with the chart's default UID", || {
        let events = installation
            .run("kubectl get events --namespace portcullis --field-selector reason=FailedCreate");
        events.contains("an ID is outside the namespace's range")
    });

    let option = "--set platformUIDs=true";
    assert!(INSTALL.0.contains(option));
    installation
        .run(&format!("helm upgrade portcullis deploy/helm --namespace portcullis --reuse-values {option}"));
    installation.apply(&INSTALL.block("kind: HTTPRoute"));
    let load_balancer = installation.await_gateway("default");
    installation.run("kubectl rollout status deployment/portcullis --namespace portcullis --timeout 120s");
    assert_eq!(ids(&installation, "portcullis", CONTROLLERS), [(CONTROLLERS_UID, 0); 2]);
    assert_eq!(ids(&installation, "default", FLEETS), [(FLEETS_UID, 0); 2]);

    // Envoy's preStop hook runs a binary that the init container wrote, and connects to a socket that Envoy made.
    let mut request = Request::new(&load_balancer, "any.example", "/", 200);
    request.await_status();
    let traffic = Traffic::start(vec![request]);
    installation.run(&format!("kubectl rollout restart deployment --selector {FLEETS}"));
    installation.await_gateway("default");
    wait_within(ROLLOUT_TIMEOUT, "the old pods are gone", || installation.pods("default", FLEETS).len() == 2);
    installation.assert_unharmed(&traffic, "the rollout");
}

/// A cluster that restricts the IDs of the controllers' and the Gateway's namespace.
async fn start(engine: Engine) -> Option<Installation> {
    if !is_possible() {
        return None;
    }
    let (version, apiserver_arguments) = match Kubernetes::default_release().unwrap() {
        Kubernetes::Built(_) => ("v1", &[][..]),
        Kubernetes::Installed(_) => ("v1beta1", &BETA_ARGUMENTS[..]),
    };
    let additions = Additions { apiserver_arguments, ..Additions::default() };
    let installation = Installation::start_with(engine, additions).await?;
    installation.apply(&include_str!("platform_uids.yaml").replace("$VERSION", version));
    installation.run(&format!("kubectl label namespace default first-uid={FLEETS_UID}"));
    wait_for("both admission policies apply", || {
        let probe = "kubectl run probe --image none --dry-run=server --output json";
        let with_own_uid = r#"--overrides '{"spec": {"securityContext": {"runAsUser": 1}}}'"#;
        let output = installation.run(&format!("{probe} 2>&1 || true; {probe} {with_own_uid} 2>&1 || true"));
        let applies = output.contains(&format!("\"fsGroup\": {FLEETS_UID}")) && output.contains("outside");
        if applies { Ok(()) } else { Err(output) }
    });
    Some(installation)
}

/// The real user and group ID of each pod's process.
fn ids(installation: &Installation, namespace: &str, selector: &str) -> Vec<(u32, u32)> {
    let read = |pod| {
        let status = fs::read_to_string(format!("/proc/{}/status", installation.process(pod))).unwrap();
        let id = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
            line.split_whitespace().next().unwrap().parse().unwrap()
        };
        (id("Uid:"), id("Gid:"))
    };
    installation.pods(namespace, selector).iter().map(read).collect()
}
