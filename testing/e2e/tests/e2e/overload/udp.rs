//! UDP flows never close, so the idle ones make room.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use portcullis_e2e::{Portcullis, ports, program};

use super::{DESCRIPTORS, FEW_DESCRIPTORS};
use crate::takeover::{udp, udp_backend};

#[test]
fn queries_from_more_ports_than_there_are_descriptors_are_all_answered() {
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    let manifests = folder.path().join("udp.yaml");
    std::fs::write(&manifests, udp(port, udp_backend())).unwrap();
    let binary = program::binary().to_str().unwrap();
    let run =
        [FEW_DESCRIPTORS, binary, "run", manifests.to_str().unwrap(), "--bind=127.0.0.1", "--workers=2"];
    let mut process = Portcullis::begin_binary("prlimit".as_ref(), &folder.path().join("log"), run);
    process.wait_until_ready();

    for number in 0..4 * DESCRIPTORS {
        let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        client.send_to(b"query", (Ipv4Addr::LOCALHOST, port)).unwrap();
        assert!(client.recv(&mut [0; 64]).is_ok(), "query {number}");
    }
}
