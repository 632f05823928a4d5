//! Carries out the steps of a schedule.

use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::{
    authorization::v1::SubjectAccessReview,
    rbac::v1::{ClusterRole, PolicyRule},
};
use kube::{
    Api,
    api::{Patch, PatchParams, PostParams},
};
use portcullis_api::Kind;
use portcullis_cluster_testing::relay::Link;
use portcullis_testkit::wait_for_async;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{ACCOUNT, CONTROLLERS, ROLE, Testbed};
use crate::controller::faults::{
    schedule::{Fault, POLICIES, Restart, Step},
    world::Place,
};

/// How many revisions old a backup is: more than a schedule writes, so that resource versions stay lower after a restore.
const BACKUP_AGE: usize = 400;

/// A controller that has not reopened a watch by then is backing off from an earlier error.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a controller may take to act on an error that it has received.
const REACTION_TIME: Duration = Duration::from_secs(2);

impl Testbed {
    /// Carries out a step, and checks invariant 1.
    pub(in crate::controller::faults) async fn step(&mut self, step: Step) {
        self.judge().note(format_args!("{step:?}"));
        match step {
            Step::Edit(edit) => {
                let mut world = self.world.clone();
                world.edit(edit);
                self.write(world).await;
            }
            Step::Begin(fault) => self.begin_fault(fault).await,
            Step::End(fault) => self.end_fault(fault).await,
            Step::Restart(restart) => self.restart(restart).await,
            Step::Stall(process, milliseconds) => {
                self.fixture.cluster.pause(process);
                sleep(Duration::from_millis(milliseconds)).await;
                self.fixture.cluster.resume(process);
            }
            Step::Reconnect { pod, controller } => {
                self.xds_relay.reconnect(self.addresses[&Place::Pod(pod)], controller);
            }
            Step::CreateUndecodable => self.fixture.create_undecodable_objects(),
            Step::DeleteUndecodable => self.fixture.delete_undecodable_objects(),
            Step::Backup => {
                self.fixture.cluster.back_up_etcd().unwrap();
                self.fixture.cluster.advance_etcd(BACKUP_AGE).unwrap();
                self.backup = Some((self.world.clone(), self.written.clone()));
            }
            Step::Restore => self.restore().await,
            Step::Wait(milliseconds) => sleep(Duration::from_millis(milliseconds)).await,
        }
        self.check_objects().await;
    }

    /// Lets the kubelet see changes again after a restore.
    pub(in crate::controller::faults) fn catch_up_with_kubelet(&self) {
        self.fixture.cluster.advance_etcd(2 * BACKUP_AGE).unwrap();
    }

    async fn begin_fault(&mut self, fault: Fault) {
        self.faults.push(fault);
        match fault {
            Fault::Paused(index) => self.fixture.cluster.pause(CONTROLLERS[index]),
            Fault::Partitioned(index, link) => self.api_relays[index].set_link(link),
            Fault::ProxiesPartitioned(link) => self.xds_relay.set_link(link),
            Fault::Hidden(controllers, hidden) => {
                self.api_relays[controllers.indices()]
                    .iter()
                    .for_each(|relay| relay.set_hidden(Some(hidden)));
            }
            Fault::Unreadable(controllers, plural, fault) => {
                self.api_relays[controllers.indices()]
                    .iter()
                    .for_each(|relay| relay.set_fault(plural, Some(fault)));
            }
            Fault::Revoked(plural) => {
                self.write_role().await;
                self.await_denial(plural).await;
                // A watch is authorized only when it is opened.
                self.api_relays.iter().for_each(|relay| relay.end_watches(plural));
            }
            Fault::Throttled(seats) => self.fixture.throttle(ACCOUNT, seats),
        }
        if fault.rejects_policies() {
            let rejections = join_all(self.api_relays.iter().map(|relay| relay.await_rejection(POLICIES)));
            let _ = timeout(REOPEN_TIMEOUT, rejections).await;
            sleep(REACTION_TIME).await;
            self.judge().set_policies_stale(true);
        }
    }

    async fn end_fault(&mut self, fault: Fault) {
        self.faults.retain(|&active| active != fault);
        if fault.rejects_policies() {
            self.judge().set_policies_stale(false);
        }
        match fault {
            Fault::Paused(index) => self.fixture.cluster.resume(CONTROLLERS[index]),
            Fault::Partitioned(index, _) => self.api_relays[index].set_link(Link::Up),
            Fault::ProxiesPartitioned(_) => self.xds_relay.set_link(Link::Up),
            Fault::Hidden(..) => self.api_relays.iter().for_each(|relay| relay.set_hidden(None)),
            Fault::Unreadable(_, plural, _) => {
                self.api_relays.iter().for_each(|relay| relay.set_fault(plural, None));
            }
            Fault::Revoked(_) => self.write_role().await,
            Fault::Throttled(_) => self.fixture.end_throttling(),
        }
    }

    async fn restart(&mut self, restart: Restart) {
        let cluster = &mut self.fixture.cluster;
        let (processes, restarts_apiserver) = match restart {
            Restart::Gracefully(controllers) | Restart::Crashed(controllers) => {
                (CONTROLLERS[controllers.indices()].to_vec(), false)
            }
            Restart::ApiServer => (Vec::new(), true),
            Restart::Etcd => (vec!["etcd"], false),
            Restart::ControlPlane => (vec!["etcd", CONTROLLERS[0], CONTROLLERS[1]], true),
        };
        for name in &processes {
            if matches!(restart, Restart::Gracefully(_)) {
                cluster.terminate(name);
            } else {
                cluster.kill(name);
            }
        }
        if restarts_apiserver {
            cluster.kill_apiserver();
        }

        // The controllers do not wait for the API server, so they see it start.
        for name in processes {
            cluster.restart(name).unwrap();
        }
        if restarts_apiserver {
            cluster.restart_apiserver().await.unwrap();
        }
    }

    async fn restore(&mut self) {
        (self.world, self.written) = self.backup.take().unwrap();
        self.judge().expect(&self.world);
        self.fixture.cluster.restore_etcd().await.unwrap();
    }

    /// Writes the controllers' role without the revoked resources.
    async fn write_role(&self) {
        let is_revoked = |resource: &str| {
            self.faults.iter().any(|fault| matches!(fault, Fault::Revoked(plural) if *plural == resource))
        };
        let mut rules: Vec<PolicyRule> = self.rules.clone();
        rules.retain_mut(|rule| {
            let resources = rule.resources.get_or_insert_default();
            resources.retain(|resource| !is_revoked(resource));
            !resources.is_empty()
        });
        let roles = Api::<ClusterRole>::all(self.fixture.client.clone());
        let patch = Patch::Merge(json!({"rules": rules}));
        let params = PatchParams::default();
        wait_for_async("the role is written", async || roles.patch(ROLE, &params, &patch).await).await;
    }

    /// Waits until the API server's authorizer has seen that a resource is revoked.
    async fn await_denial(&self, plural: &str) {
        let group = Kind::ALL.iter().find(|kind| kind.plural() == plural).unwrap().group();
        let review = json!({"metadata": {}, "spec": {
            "user": "system:serviceaccount:portcullis:portcullis",
            "resourceAttributes": {"verb": "watch", "group": group, "resource": plural},
        }});
        let review: SubjectAccessReview = serde_json::from_value(review).unwrap();
        let reviews = Api::<SubjectAccessReview>::all(self.fixture.client.clone());
        wait_for_async("the right is revoked", async || {
            let verdict = reviews.create(&PostParams::default(), &review).await;
            verdict.is_ok_and(|verdict| verdict.status.is_some_and(|status| !status.allowed))
        })
        .await;
    }
}
