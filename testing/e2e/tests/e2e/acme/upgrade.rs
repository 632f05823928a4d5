//! The folder that an earlier release's `init` wrote, and the account and certificate that its `run` stored.

use std::fs;

use portcullis_e2e::{Engine, program};
use portcullis_testkit::wait_for;
use portcullis_workspace::releases;

use super::{LONG_LIFETIME, Pebble, Site};

#[test]
#[ignore = "needs the binaries of earlier releases"]
fn the_certificate_of_a_release_is_served_and_its_account_gets_the_next() {
    for commit in [releases::SECOND, releases::FOURTH, releases::FIFTH] {
        check_upgrade_from(commit);
    }
}

fn check_upgrade_from(commit: &str) {
    let released = program::released(commit);
    let start = |folder: &_| Pebble::start(folder, LONG_LIFETIME, None);
    let Some(site) = Site::written_by(&released, Engine::Native, "http-01", start) else { return };
    let old = site.run_binary(&released, "first.log", &[]);
    let certificate = wait_for("the first certificate", || site.connect()).1;
    wait_for("it is stored", || site.stored_certificate().exists());
    drop(old);

    let new = site.run("second.log", &[]);
    assert_eq!(site.fetch(), certificate);
    drop(new);

    fs::remove_file(site.stored_certificate()).unwrap();
    let _new = site.run("second.log", &[]);
    wait_for("the next certificate", || site.connect());
    assert_ne!(site.fetch(), certificate);
    assert_eq!(
        ["accounts in memory", "Issued certificate serial"].map(|line| site.pebble.logged(line)),
        [1, 2]
    );
}
