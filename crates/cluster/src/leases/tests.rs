//! Leader election against a mock API server, in virtual time.

use serde_json::json;

use super::*;
use crate::mock::Cluster;

const PATH: &str = "/apis/coordination.k8s.io/v1/namespaces/portcullis/leases/controller";

fn candidate(identity: &str) -> Candidate {
    Candidate { namespace: "portcullis".into(), name: "controller".into(), identity: identity.into() }
}

fn start_election(cluster: &Cluster, identity: &str) -> LeaderElection {
    LeaderElection::join(cluster.client(), ElectionOptions::new(candidate(identity)))
}

fn spec(cluster: &Cluster, field: &str) -> serde_json::Value {
    cluster.object(PATH).unwrap()["spec"][field].clone()
}

/// Returns how long it took to become the leader.
async fn wait_for_leadership(election: &LeaderElection) -> Duration {
    let start = Instant::now();
    election.leading().wait_for(|leading| *leading).await.unwrap();
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn the_first_leads_and_renews_and_the_second_waits() {
    let cluster = Cluster::default();
    let first = start_election(&cluster, "a");
    wait_for_leadership(&first).await;
    let second = start_election(&cluster, "b");
    sleep(Duration::from_secs(60)).await;
    assert!(*first.leading().borrow() && !*second.leading().borrow());
    assert_eq!(
        (spec(&cluster, "holderIdentity"), spec(&cluster, "leaseTransitions")),
        (json!("a"), json!(0))
    );
    let writes = cluster.writes().len();
    assert!((29..=32).contains(&writes), "one write every 2 s: {writes}");
}

#[tokio::test(start_paused = true)]
async fn a_released_lease_is_acquired_immediately() {
    let cluster = Cluster::default();
    let first = start_election(&cluster, "a");
    wait_for_leadership(&first).await;
    let second = start_election(&cluster, "b");
    sleep(Duration::from_secs(10)).await;
    let leading = first.leading();
    first.end().await;
    assert!(!*leading.borrow());
    assert!(wait_for_leadership(&second).await <= 2 * RETRY_PERIOD);
    assert_eq!(
        (spec(&cluster, "holderIdentity"), spec(&cluster, "leaseTransitions")),
        (json!("b"), json!(1))
    );
}

/// Only the leader is cut off from the API server.
#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_renew_steps_down_before_another_takes_over() {
    let (cluster, cut_off) = (Cluster::default(), Cluster::default());
    let first = start_election(&cut_off, "a");
    wait_for_leadership(&first).await;
    sleep(Duration::from_secs(5)).await;
    // The Lease as both saw it last; from here on the first one is cut off.
    let lease = cut_off.object(PATH).unwrap();
    cluster.put(PATH, lease);
    cut_off.hang(true);
    let second = start_election(&cluster, "b");
    let start = Instant::now();
    first.leading().wait_for(|leading| !*leading).await.unwrap();
    assert!(start.elapsed() <= RENEW_DEADLINE, "{:?}", start.elapsed());
    assert!(!*second.leading().borrow());
    wait_for_leadership(&second).await;
    let waited = start.elapsed();
    assert!(waited >= LEASE_DURATION && waited <= LEASE_DURATION + 2 * RETRY_PERIOD, "{waited:?}");
}

/// Only changes to the Lease count, not the holder's timestamps.
#[tokio::test(start_paused = true)]
async fn a_dead_holder_is_replaced_and_a_living_one_with_a_wrong_clock_is_not() {
    let cluster = Cluster::default();
    let renewed = |time: &str| {
        json!({"metadata": {"name": "controller"}, "spec": {
            "holderIdentity": "other", "leaseDurationSeconds": 15, "renewTime": time, "leaseTransitions": 4,
        }})
    };
    cluster.put(PATH, renewed("2001-01-01T00:00:00.000000Z"));
    let election = start_election(&cluster, "a");
    for second in 0..20 {
        sleep(Duration::from_secs(5)).await;
        cluster.put(PATH, renewed(&format!("2001-01-01T00:00:{second:02}.000000Z")));
    }
    assert!(!*election.leading().borrow());
    let waited = wait_for_leadership(&election).await;
    assert!(
        waited >= LEASE_DURATION - 2 * RETRY_PERIOD && waited <= LEASE_DURATION + 4 * RETRY_PERIOD,
        "{waited:?}"
    );
    assert_eq!(spec(&cluster, "leaseTransitions"), 5);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_finds_another_holder_steps_down_immediately() {
    let cluster = Cluster::default();
    let election = start_election(&cluster, "a");
    wait_for_leadership(&election).await;
    cluster.interfere(PATH, |lease| lease["spec"]["holderIdentity"] = "b".into());
    let start = Instant::now();
    election.leading().wait_for(|leading| !*leading).await.unwrap();
    assert!(start.elapsed() <= RETRY_PERIOD, "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn transient_errors_keep_the_leader_and_denials_only_delay_it() {
    let cluster = Cluster::default();
    cluster.fail_with(&[403, 403, 403]);
    let election = start_election(&cluster, "a");
    wait_for_leadership(&election).await;
    cluster.fail_with(&[500, 500, 500]);
    sleep(Duration::from_secs(30)).await;
    assert!(*election.leading().borrow());
}

#[tokio::test(start_paused = true)]
async fn a_deleted_lease_is_recreated() {
    let cluster = Cluster::default();
    let election = start_election(&cluster, "a");
    wait_for_leadership(&election).await;
    cluster.remove(PATH);
    sleep(Duration::from_secs(30)).await;
    assert!(*election.leading().borrow());
    assert_eq!(spec(&cluster, "holderIdentity"), "a");
}

#[tokio::test(start_paused = true)]
async fn the_lease_is_acquired_only_after_a_probe_has_got_a_response_and_the_watches_have_reconnected() {
    let (cluster, freshness) = (Cluster::default(), Freshness::default());
    let watch = freshness.register();
    watch.watching();
    let election = LeaderElection::join(
        cluster.client(),
        ElectionOptions::new(candidate("a")).while_fresh(freshness.clone()),
    );
    sleep(Duration::from_secs(15)).await;
    assert_eq!(cluster.writes().len(), 0, "no probe has got a response");

    watch.reconnecting();
    tokio::spawn(freshness.probe_connection(Cluster::default().client()));
    sleep(Duration::from_secs(15)).await;
    assert_eq!(cluster.writes().len(), 0, "a watch has no connection");

    watch.watching();
    assert!(wait_for_leadership(&election).await <= 2 * RETRY_PERIOD);
}

#[tokio::test(start_paused = true)]
async fn a_leader_with_disconnected_watches_releases_the_lease() {
    let (cluster, freshness) = (Cluster::default(), Freshness::default());
    let watch = freshness.register();
    tokio::spawn(freshness.clone().probe_connection(Cluster::default().client()));
    let election =
        LeaderElection::join(cluster.client(), ElectionOptions::new(candidate("a")).while_fresh(freshness));
    wait_for_leadership(&election).await;
    watch.failed(&crate::message::ReadError::without_response(""));
    sleep(Duration::from_secs(39)).await;
    assert!(*election.leading().borrow());
    sleep(Duration::from_secs(60)).await;
    assert_eq!((*election.leading().borrow(), spec(&cluster, "holderIdentity")), (false, json!("")));
}
