//! The wildcard certificate and the pending TXT record that an earlier release stored.

use portcullis_e2e::{Engine, program};
use portcullis_testkit::wait_for;
use portcullis_workspace::releases;

use super::{Fixture, TSIG_SECRET, hook_call, write_recording_hook};

#[test]
#[ignore = "needs the binaries of earlier releases"]
fn the_wildcard_of_a_release_is_served_through_an_upgrade_and_a_rollback_without_a_new_order() {
    let Some(mut fixture) = Fixture::start(Engine::Native) else { return };
    let released = program::released(releases::FIFTH);
    fixture.sites.use_binary(&released);
    let provider = format!("--acme-dns rfc2136 --dns-server 127.0.0.1:{} --dns-key acme", fixture.port);
    fixture
        .sites
        .ok(&format!("echo {TSIG_SECRET} | {} {provider} --wildcard", fixture.add("a.example.test")));

    for program in [&released, program::binary(), &released] {
        fixture.sites.use_binary(program);
        let _gateway = fixture.sites.run("");
        fixture.sites.expect("https://a.example.test", 200, "hello");
        wait_for("the certificate is stored", || {
            fixture.sites.shell("ls state/acme/v1/*/certificates/*/*.pem").0 == 0
        });
    }
    assert_eq!(fixture.pebble.logged("Issued certificate serial"), 1);
}

#[test]
#[ignore = "needs the binaries of earlier releases"]
fn the_record_that_a_crashed_release_left_is_removed() {
    let Some(mut fixture) = Fixture::start(Engine::Native) else { return };
    fixture.sites.use_binary(&program::released(releases::FIFTH));
    write_recording_hook(&fixture.sites);
    let add = fixture.add("a.example.test");
    fixture.sites.ok(&format!("echo key | {add} --acme-dns program --dns-key api-key"));
    let crashing = fixture.sites.run("--acme-dns-program ./hook");
    let creation = hook_call(&fixture.sites, 0);
    drop(crashing);

    fixture.sites.use_binary(program::binary());
    let _gateway = fixture.sites.run("--acme-dns-program ./hook");
    assert_eq!(hook_call(&fixture.sites, 1), creation.replace("present ", "cleanup "));
}
