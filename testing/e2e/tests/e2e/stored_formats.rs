//! What releases stored or sent is still read, and written the same way. Each format version has a directory.
//!
//! The golden files must never be regenerated. The `--state-dir` is tested in `proxy`, and the controller-to-proxy
//! format beside its encoder.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Engine, program};
use portcullis_fleet::ca::CertificateAuthority;
use portcullis_proxy::{DrainingRelays, Identity};

use crate::acme::dns::{hook_call, write_recording_hook};

const DIRECTORY: &str = "testing/e2e/tests/e2e/stored_formats";

pub(crate) fn golden(name: &str) -> PathBuf {
    program::root().join(DIRECTORY).join("v1").join(name)
}

#[track_caller]
fn output_of(line: &str) -> String {
    let output = program::output(line.split(' '));
    assert_eq!(output.status.code(), Some(0), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The Secret is in the middle of a CA rotation: created on 2026-01-01, with a next key from 250 days later.
#[test]
fn the_xds_secret_opens_whole_and_its_rotation_completes() {
    let names = ["ca.crt", "next.crt", "next.key", "signer.crt", "signer.key"];
    let read = |name| fs::read_to_string(golden("xds-secret").join(name)).unwrap();
    let stored: BTreeMap<&str, String> = names.map(|name| (name, read(name))).into();
    let data = stored.iter().map(|(name, pem)| ((*name).to_owned(), pem.clone().into_bytes())).collect();
    let ca = CertificateAuthority::read(&data).unwrap();
    assert_eq!(ca.data(), stored);

    let day = Duration::from_secs(86_400);
    // 252 days after 2026-01-01, when the next key has been trusted for longer than the overlap of one day.
    let later = SystemTime::UNIX_EPOCH + Duration::from_secs(1_767_225_600) + day * 252;
    let rotated = ca.renewed(later, day).unwrap().unwrap().data();
    assert_eq!(rotated["signer.key"], stored["next.key"]);
}

#[test]
fn takeover_messages_are_read_and_written_unchanged() {
    let stored = fs::read(golden("takeover/identity.json")).unwrap();
    let identity: Identity = serde_json::from_slice(&stored).unwrap();
    assert_eq!(serde_json::to_vec(&identity).unwrap(), stored);

    let stored = fs::read(golden("takeover/relays.json")).unwrap();
    let one_per_worker = [(); 2].map(|()| OwnedFd::from(File::open("/dev/null").unwrap()));
    let relays = DrainingRelays::from_parts(&stored, one_per_worker.into()).unwrap();
    assert_eq!(relays.into_parts().unwrap().0, stored);
}

/// The binaries of 0.3.0 and 0.4.0 each wrote a folder and its listing, and pass its test file. The folder of version 5 has
/// every option of `site`.
#[test]
fn the_sites_of_each_format_version_keep_their_settings_and_protections() {
    for (version, expected) in [
        ("v4", "8 cases: 8 passed, 0 failed; 7 of 7 rules reached"),
        ("v5", "15 cases: 15 passed, 0 failed; 11 of 17 rules reached"),
    ] {
        let listed = fs::read_to_string(program::root().join(format!("{DIRECTORY}/{version}/sites.txt")));
        let folder = format!("{DIRECTORY}/{version}/sites");
        assert_eq!(output_of(&format!("site list --dir {folder}")).replace(&folder, "."), listed.unwrap());

        let report = output_of(&format!("test {folder}.test.yaml --from {folder}"));
        assert_eq!(report.lines().last(), Some(expected), "{report}");
    }
}

#[test]
fn the_settings_of_format_version_5_can_be_unset_and_its_sites_removed() {
    let Some(sites) = Sites::new(Engine::Native) else { return };
    let golden = program::root().join(DIRECTORY).join("v5");
    sites.ok(&format!("cp -R {0}/sites gateway; cp {0}/cors.yaml .", golden.display()));

    sites.ok("site unset shop.example.com --password /admin --allow --www --path /api --health-check \
              --header X-Robots-Tag --header Server --security-headers --upload-limit --rate-limit --timeout --compress \
              --error-pages --policy cors.yaml
              site unset wiki.example.com --oidc
              site unset mail.example.org --forward-auth
              site unset files.example.org --maintenance
              site unset nas.example.net --password
              site trusted-proxies --none");
    // What is left are the applications, the certificates, and the other sites' timeouts, pages and health check.
    let left = sites.ok("site list | awk '/^ / { print $1 }' | sort -u | xargs");
    assert_eq!(left, "acme-dns error-pages health-check timeout to wildcard\n");

    sites.ok("for host in $(site list | cut -d ' ' -f 1); do site remove $host; done");
    assert_eq!(sites.ok("ls gateway"), "class.yaml\n");
}

/// The binary of 0.4.0 got the wildcard, which is valid until 2051, and was killed while it waited for another site's record.
/// Its CA no longer exists.
#[test]
fn the_wildcard_of_format_version_5_is_served_and_its_pending_record_removed() {
    for sites in Sites::each() {
        sites.ok(&format!("cp -R {}/v5/dns-01/. .", program::root().join(DIRECTORY).display()));
        write_recording_hook(&sites);
        let _gateway = sites.run("--acme-dns-program ./hook");

        sites.expect("https://a.example.test", 503, "Down for maintenance");
        let record = "_acme-challenge.b.pending.example.test. cRuHaxVFaDETNKKUStlh1PQSQ_dfma3Nhdd-2HkZWyY";
        assert_eq!(hook_call(&sites, 0), format!("cleanup {record} example.test. key"));
    }
}

/// The binary of 0.3.0 passes the test file.
#[test]
fn a_list_of_host_owners_of_format_version_4_keeps_its_meaning() {
    let summary = output_of(&format!("test {DIRECTORY}/v4/host-owners/owners.test.yaml"));
    assert_eq!(summary, "14 cases: 14 passed, 0 failed; 5 of 5 rules reached\n");
}
