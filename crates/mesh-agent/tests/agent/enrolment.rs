//! Finding pods, refusing them, and leaving nothing behind.

use std::io::ErrorKind;

use crate::node::{Node, OTHER_PORT, WEB, WEB6, eventually};
use crate::proxy::{Event, Proxy, connect_directly, read_error, redirected};

#[test]
#[ignore = "needs root and nftables"]
fn a_pod_is_enrolled_when_its_first_process_starts_and_until_its_last_ends() {
    let Some(node) = Node::start() else { return };
    let (mut pod, other, _agent) = (node.sandbox(), node.pod(), node.agent("a"));
    let mut proxy = Proxy::start(&node, "a");
    proxy.set(&[&pod, &other], &[WEB]);
    assert_eq!(proxy.event(&other.uid), Event::Enrolled);
    let first = node.container(&pod, &pod.network);
    assert_eq!(proxy.event(&pod.uid), Event::Enrolled);

    pod.processes.push(node.container(&pod, &pod.network));
    drop(first);
    // The removal of the other pod shows that the agent has checked since.
    let other_uid = other.uid.clone();
    drop(other);
    assert_eq!(proxy.event(&other_uid), Event::Removed);
    assert_eq!(proxy.connect(&node, &pod, WEB).arrival, redirected(WEB));

    pod.processes.clear();
    assert_eq!(proxy.event(&pod.uid), Event::Removed);
}

#[test]
#[ignore = "needs root and nftables"]
fn a_new_sandbox_of_the_same_pod_is_enrolled() {
    let Some(node) = Node::start() else { return };
    let (mut pod, replacement, _agent) = (node.pod(), node.sandbox(), node.agent("a"));
    let mut proxy = Proxy::serving(&node, "a", &pod, &[WEB]);
    pod.processes = vec![node.container(&pod, &replacement.network)];
    assert_eq!([proxy.event(&pod.uid), proxy.event(&pod.uid)], [Event::Removed, Event::Enrolled]);
    assert_eq!(proxy.connect(&node, &replacement, WEB).arrival, redirected(WEB));
    assert_eq!(pod.ruleset(), "");
}

#[test]
#[ignore = "needs root and nftables"]
fn the_namespace_of_the_node_is_refused() {
    let Some(node) = Node::start() else { return };
    let (mut pod, _agent) = (node.sandbox(), node.agent("a"));
    pod.processes.push(node.container(&pod, &node.network));
    let mut proxy = Proxy::start(&node, "a");
    proxy.set(&[&pod], &[WEB]);
    let reason = "the pod uses the network namespace of the node or of the agent";
    assert_eq!(proxy.event(&pod.uid), Event::Failed(reason.into()));
    assert_eq!(proxy.socket(&pod.uid, false).unwrap_err().kind(), ErrorKind::NotFound);

    // Then the first process was the runtime's monitor.
    pod.processes.push(node.container(&pod, &pod.network));
    assert_eq!(proxy.event(&pod.uid), Event::Enrolled);
    assert_eq!(proxy.connect(&node, &pod, WEB).arrival, redirected(WEB));
    assert_eq!(node.network.shell("nft list ruleset"), "");
}

#[test]
#[ignore = "needs root and nftables"]
fn a_new_pods_earlier_connections_to_frontends_are_aborted() {
    let Some(node) = Node::start() else { return };
    let pod = node.pod();
    let _agent = node.agent("a");
    let unrouted = [WEB, WEB6, "[::ffff:10.96.0.1]:80"].map(|to| connect_directly(&node, &pod, to));
    let other = connect_directly(&node, &pod, OTHER_PORT);
    let _proxy = Proxy::serving(&node, "a", &pod, &[WEB, WEB6]);
    assert_eq!(unrouted.map(|connection| read_error(&connection.client)), [ErrorKind::ConnectionAborted; 3]);
    other.assert_open();
}

#[test]
#[ignore = "needs root and nftables"]
fn a_second_enrolment_aborts_no_connection() {
    let Some(node) = Node::start() else { return };
    let pod = node.pod();
    let _agent = node.agent("a");
    let mut proxy = Proxy::serving(&node, "a", &pod, &[WEB]);
    proxy.set(&[], &[WEB]);
    assert_eq!(proxy.event(&pod.uid), Event::Removed);
    let unrouted = connect_directly(&node, &pod, WEB);
    proxy.set(&[&pod], &[WEB]);
    assert_eq!(proxy.event(&pod.uid), Event::Enrolled);
    unrouted.assert_open();
}

/// To the agent's chain, an earlier DNAT looks like socket-level load balancing.
#[test]
#[ignore = "needs root and nftables"]
fn a_pod_fails_while_its_destinations_are_replaced_before_the_redirect() {
    let Some(node) = Node::start() else { return };
    let pod = node.pod();
    let _agent = node.agent("a");
    pod.network.shell(
        "nft 'add table ip cni; add chain ip cni out { type nat hook output priority -100; }
         add rule ip cni out ip daddr 10.96.0.1 dnat to 10.96.0.2'",
    );
    // Without a frontend there is nothing to test.
    let mut proxy = Proxy::serving(&node, "a", &pod, &[]);
    proxy.set(&[&pod], &[WEB]);
    assert_eq!(proxy.event(&pod.uid), Event::Removed);
    let reason = "a test connection to 10.96.0.1:80 was not redirected; the CNI may use socket-level load \
        balancing, or the pod has other NAT rules";
    assert_eq!(proxy.event(&pod.uid), Event::Failed(reason.into()));
    pod.network.shell("nft delete table ip cni");
    assert_eq!(proxy.event(&pod.uid), Event::Enrolled);
}

#[test]
#[ignore = "needs root and nftables"]
fn no_descriptor_or_namespace_outlives_the_pods() {
    let Some(node) = Node::start() else { return };
    let (remaining, agent) = (node.pod(), node.agent("a"));
    let mut proxy = Proxy::serving(&node, "a", &remaining, &[WEB]);
    let before = agent.descriptors();

    let pods: Vec<_> = (0..5).map(|_| node.pod()).collect();
    proxy.set(&pods.iter().chain([&remaining]).collect::<Vec<_>>(), &[WEB]);
    assert_eq!([(); 5].map(|()| proxy.next_event().1), [const { Event::Enrolled }; 5]);
    assert_eq!(agent.descriptors(), before + 5 * 4);
    for pod in &pods {
        proxy.socket(&pod.uid, false).unwrap();
    }

    drop(pods);
    assert_eq!([(); 5].map(|()| proxy.next_event().1), [const { Event::Removed }; 5]);
    eventually(|| agent.descriptors() == before); // it closes its copy of a socket after sending it
    eventually(|| node.pod_interfaces() == 1);
}
