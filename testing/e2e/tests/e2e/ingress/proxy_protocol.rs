//! `use-proxy-protocol`, and the peers that `proxy-real-ip-cidr` lets name the client.

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{ingress, ingress_class, policy};
use portcullis_e2e::{Engine, Engines};

use super::CONFIGURE_GATEWAY;

/// The statuses for a peer on loopback that claims to be 192.0.2.7: of an Ingress that allows that address, and of one
/// that allows the peer's own. `None` if the connection is closed.
type Statuses = [Option<u16>; 2];

const CLAIM_TRUSTED: Statuses = [Some(200), Some(403)];
const OWN_ADDRESS: Statuses = [Some(403), Some(200)];
const CLOSED: Statuses = [None, None];

fn statuses(engines: &Engines, engine: Engine) -> Statuses {
    ["claimed.test", "own.test"].map(|host| {
        let mut connection = Connection::open(engines.address(engine)).unwrap();
        connection.send(b"PROXY TCP4 192.0.2.7 192.0.2.1 5555 80\r\n").unwrap();
        connection.get(host, "/").ok().map(|response| response.status)
    })
}

#[test]
fn only_the_listed_peers_can_claim_an_address() {
    let with_policy = policy("ClientTrafficPolicy", "Gateway", "web", "proxyProtocol: {}");
    for (networks, others, native, envoy) in [
        ("", "", CLAIM_TRUSTED, CLAIM_TRUSTED),
        ("10.0.0.0/8, 127.0.0.0/8", "", CLAIM_TRUSTED, CLAIM_TRUSTED),
        // The claimed address does not make its sender trusted.
        ("10.0.0.0/8, 192.0.2.0/24, ::/0", "", OWN_ADDRESS, CLOSED),
        ("10.0.0.0/8", &with_policy, OWN_ADDRESS, CLOSED),
        ("127.0.0.0/8, balancer", "", [Some(500); 2], CLOSED),
    ] {
        let config = [("use-proxy-protocol", "true"), ("proxy-real-ip-cidr", networks)];
        let yaml = ingress_class(&config).replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
            + &ingress("a", &[("allowlist-source-range", "192.0.2.0/24")], &["Prefix claimed.test/ app"])
            + &ingress("b", &[("allowlist-source-range", "127.0.0.0/8")], &["Prefix own.test/ app"])
            + others;
        let Some(engines) = Engines::start(&yaml) else { return };
        assert_eq!(statuses(&engines, Engine::Native), native, "{networks} {others}");
        assert_eq!(statuses(&engines, Engine::Envoy), envoy, "{networks} {others}");
    }
}
