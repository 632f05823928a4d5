use std::collections::BTreeMap;
use std::fmt::{Debug, Write};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use super::*;
use crate::limits::*;
use crate::{DesiredPods, Frontends};

fn frontend(number: usize) -> SocketAddr {
    (Ipv4Addr::from(number as u32), 80).into()
}

fn frontends(numbers: impl IntoIterator<Item = usize>) -> Frontends {
    Arc::new(numbers.into_iter().map(frontend).collect())
}

fn pods(pods: &[(&str, &Frontends)]) -> DesiredPods {
    pods.iter().map(|(pod, frontends)| ((*pod).into(), (*frontends).clone())).collect()
}

fn golden_lines<M: Message + Debug + PartialEq>(messages: &[M]) -> String {
    let mut lines = String::new();
    for message in messages {
        let packet = encode(message).unwrap();
        assert_eq!(decode::<M>(&packet).unwrap(), *message);
        let hex: String = packet.iter().map(|byte| format!("{byte:02x}")).collect();
        writeln!(lines, "{message:?}\n  {hex}").unwrap();
    }
    lines
}

/// If this fails, change the protocol's version.
#[test]
fn the_encoding_of_every_message_is_fixed() {
    let pod = || PodUid::from("a");
    let both = vec!["10.96.0.1:80".parse().unwrap(), "[fd00::1]:443".parse().unwrap()];
    let requests = golden_lines(&[
        Request::Edit(Edit::CreateSet { set: 1, base: None }),
        Request::Edit(Edit::CreateSet { set: 2, base: Some(1) }),
        Request::Edit(Edit::AddFrontends { set: 2, frontends: both }),
        Request::Edit(Edit::RemoveFrontends { set: 2, frontends: vec![] }),
        Request::Edit(Edit::SetPod { pod: pod(), set: 2 }),
        Request::Edit(Edit::RemovePod { pod: pod() }),
        Request::Commit,
        Request::Socket { pod: pod(), is_ipv6: true },
        Request::Release,
    ]);
    let responses = golden_lines(&[
        Response::Enrolled { pod: pod(), listeners: 2 },
        Response::HandedOver { pod: pod() },
        Response::Removed { pod: pod() },
        Response::Failed { pod: pod(), reason: "why".into() },
        Response::Socket,
        Response::SocketError { errno: 2 },
        Response::Released,
    ]);
    let handover = golden_lines(&[
        Handover::Pod { pod: pod(), pid: 7, is_verified: true, listeners: 2 },
        Handover::End,
        Handover::Accepted,
    ]);
    let actual = [requests, responses, handover].join("\n");
    assert!(actual == include_str!("golden.txt"), "golden.txt differs from:\n{actual}");
}

#[test]
fn another_version_and_malformed_packets_are_errors() {
    let error = |packet: &[u8]| decode::<Request>(packet).unwrap_err().to_string();
    assert_eq!(error(b"\x02\x66Commit"), "the peer uses protocol version 2, not 1");
    for packet in [&b"\x01"[..], b"\x01\x66Comm", b"\x01\x63New", b"\xff"] {
        assert_eq!(error(packet), "malformed message");
    }
}

#[test]
fn the_largest_message_fits_a_packet() {
    let frontends = vec![(Ipv6Addr::from(u128::MAX), u16::MAX).into(); FRONTENDS_PER_MESSAGE];
    let packet = encode(&Request::Edit(Edit::RemoveFrontends { set: SetId::MAX, frontends })).unwrap();
    assert!(packet.len() <= MAX_MESSAGE_BYTES, "{}", packet.len());
}

#[test]
fn a_shared_set_is_sent_once_and_then_only_its_differences() {
    let mut encoder = StateEncoder::default();
    let (old, new) = (frontends([1, 2]), frontends([2, 3]));
    let set_pod = |pod: &str, set| Edit::SetPod { pod: pod.into(), set };
    assert_eq!(
        encoder.update(&pods(&[("a", &old), ("b", &frontends([1, 2]))])).0,
        [
            Edit::CreateSet { set: 0, base: None },
            Edit::AddFrontends { set: 0, frontends: vec![frontend(1), frontend(2)] },
            set_pod("a", 0),
            set_pod("b", 0),
        ]
    );
    assert_eq!(encoder.update(&pods(&[("a", &old), ("b", &old)])).0, []);
    assert_eq!(
        encoder.update(&pods(&[("a", &new), ("c", &new)])).0,
        [
            Edit::RemovePod { pod: "b".into() },
            Edit::CreateSet { set: 1, base: Some(0) },
            Edit::RemoveFrontends { set: 1, frontends: vec![frontend(1)] },
            Edit::AddFrontends { set: 1, frontends: vec![frontend(3)] },
            set_pod("a", 1),
            set_pod("c", 1),
        ]
    );
}

#[test]
fn the_decoder_arrives_at_each_desired_state() {
    let sets = [frontends([]), frontends(0..3), frontends(2..700)];
    let (mut encoder, mut decoder) = (StateEncoder::default(), StateDecoder::default());
    // Every change between two states of two pods, each of which is absent or has one of the sets.
    for state in (0..16).flat_map(|from| (0..16).flat_map(move |to| [from, to])) {
        let choices = [("a", state % 4), ("b", state / 4)];
        let desired = choices.iter().filter_map(|&(pod, set)| Some((pod.into(), Arc::clone(sets.get(set)?))));
        let desired: DesiredPods = desired.collect();
        encoder.update(&desired).0.into_iter().try_for_each(|edit| decoder.apply(edit)).unwrap();
        assert_eq!(decoder.commit().unwrap(), desired);
    }
}

#[test]
fn the_encoder_leaves_out_pods_beyond_a_limit() {
    let (none, long) = (frontends([]), "x".repeat(MAX_UID_BYTES + 1));
    let desired = pods(&[("a", &frontends(0..=MAX_FRONTENDS)), ("b", &none), (&long, &none)]);
    let (edits, rejected) = StateEncoder::default().update(&desired);
    assert_eq!(edits, [Edit::CreateSet { set: 0, base: None }, Edit::SetPod { pod: "b".into(), set: 0 }]);
    assert_eq!(rejected, BTreeMap::from([("a".into(), Rejection::Frontends), (long.into(), Rejection::Uid)]));

    let many = (0..=MAX_PODS).map(|pod| (format!("{pod:05}").into(), none.clone())).collect();
    let rejected = StateEncoder::default().update(&many).1;
    assert_eq!(rejected, BTreeMap::from([(format!("{MAX_PODS:05}").into(), Rejection::Pods)]));
}

#[test]
fn the_decoder_refuses_edits_beyond_a_limit() {
    let error = |edits: Vec<Edit>| {
        let mut decoder = StateDecoder::default();
        decoder.apply(Edit::CreateSet { set: 0, base: None }).unwrap();
        edits.into_iter().try_for_each(|edit| decoder.apply(edit)).unwrap_err().to_string()
    };
    let add = |count| Edit::AddFrontends { set: 0, frontends: (0..count).map(frontend).collect() };
    let copies = |count| (1..=count).map(|set| Edit::CreateSet { set, base: Some(0) });
    assert_eq!(error(vec![Edit::SetPod { pod: "a".into(), set: 1 }]), "set 1 does not exist");
    for edits in [
        vec![add(MAX_FRONTENDS + 1)],
        vec![Edit::SetPod { pod: "x".repeat(MAX_UID_BYTES + 1).into(), set: 0 }],
        (0..=MAX_PODS).map(|pod| Edit::SetPod { pod: pod.to_string().into(), set: 0 }).collect(),
        copies(2 * MAX_PODS as u64).collect(),
        [add(MAX_FRONTENDS)].into_iter().chain(copies(33)).collect(),
    ] {
        assert_eq!(error(edits), "the desired state exceeds a limit");
    }
}
