//! UDP listeners of both engines on a link with Ethernet's MTU.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use portcullis_e2e::{Portcullis, namespaces, ports};

use crate::takeover::{udp, udp_backend};

#[test]
fn a_reply_that_exceeds_the_mtu_is_fragmented() {
    // Before the namespaces, in which it cannot be downloaded.
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    if !namespaces::is_inside() {
        if namespaces::are_available() {
            return namespaces::rerun_test("ip link set lo mtu 1500");
        }
        return portcullis_workspace::skip::report("needs user namespaces and `ip`: run it as root");
    }

    for engine in [&[][..], &["--envoy".as_ref(), envoy.as_os_str()]] {
        let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
        std::fs::write(folder.path().join("udp.yaml"), udp(port, udp_backend())).unwrap();
        let _running = Portcullis::run(folder.path(), engine);

        let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        for length in [1472, 1473, 4000] {
            client.send_to(&vec![0; length], (Ipv4Addr::LOCALHOST, port)).unwrap();
            assert_eq!(client.recv(&mut [0; 4096]).ok(), Some(length), "{engine:?}");
        }
    }
}
