//! The input as a `resolv.conf` and a hosts file, and as a DNS response.

use std::net::SocketAddr;

use hickory_proto::rr::{Name, RData, RecordType};
use portcullis_dns::{CnameChain, Resolver, Response, Settings, exchange};

pub(crate) fn run(input: &[u8]) {
    check_files(&String::from_utf8_lossy(input));
    check_response(input);
}

/// No text discards an earlier nameserver, or exceeds a limit.
fn check_files(text: &str) {
    let mut settings = Settings::from_resolv_conf(&format!("nameserver 127.0.0.9\n{text}"));
    assert_eq!(settings.nameservers[0], SocketAddr::from(([127, 0, 0, 9], 53)));
    assert!(settings.nameservers.len() <= 3);
    assert!(settings.ndots <= 15);

    text.clone_into(&mut settings.hosts);
    Resolver::new(&settings).unwrap();
}

/// Every address that is used belongs to a name that CNAME records lead to.
fn check_response(message: &[u8]) {
    let name = Name::from_ascii("db.test.").unwrap();
    let mut request = exchange::request(&name, RecordType::A);
    request.metadata.id = 0;
    let Ok(response) = Response::decode(&request, message) else { return };

    let mut reachable = vec![&name];
    let mut index = 0;
    while let Some(owner) = reachable.get(index).copied() {
        for record in response.answers.iter().filter(|record| record.name == *owner) {
            if let RData::CNAME(target) = &record.data
                && !reachable.contains(&&target.0)
            {
                reachable.push(&target.0);
            }
        }
        index += 1;
    }

    for record in CnameChain::new(&name, &response.answers).records(RecordType::A) {
        assert!(reachable.contains(&&record.name), "{record}");
    }
}
