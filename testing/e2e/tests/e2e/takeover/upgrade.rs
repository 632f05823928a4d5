//! Takeovers from the binaries of earlier releases, and back.

use std::fs;
use std::path::Path;

use portcullis_e2e::{Backend, Portcullis, manifests, ports, program};
use portcullis_workspace::releases;

use super::{Load, loopback};

#[test]
#[ignore = "needs the binaries of earlier releases"]
fn an_upgrade_and_a_rollback_under_load_fail_no_request() {
    for commit in releases::ALL {
        let (folder, backend) = (tempfile::tempdir().unwrap(), Backend::named("app"));
        let (port, admin) = (ports::free(), loopback(ports::free()));
        let (config, socket) = (folder.path().join("all.yaml"), folder.path().join("takeover.sock"));
        fs::write(&config, manifests::http(port) + &manifests::service("a", backend.address.port())).unwrap();
        let start = |program: &Path| {
            Portcullis::run_binary_at(
                program,
                admin,
                &config,
                ["--workers", "2", "--takeover", socket.to_str().unwrap()],
            )
        };
        let released = program::released(commit);
        let mut running = start(&released);
        let load = Load::start(loopback(port));
        for program in [program::binary(), &released, program::binary()] {
            load.wait_for_responses(200);
            let next = start(program);
            assert_eq!(running.wait(), Some(0), "{commit}: the old process drains and ends by itself");
            running = next;
            assert_eq!(running.admin_get("/readyz").map(|response| response.status), Some(200), "{commit}");
        }
        load.wait_for_responses(200);
        assert_eq!(load.end(), vec![Ok(()); 6], "{commit}");
    }
}
