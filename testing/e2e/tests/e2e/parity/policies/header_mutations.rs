//! ClientTrafficPolicy: ordered changes to the headers of requests and responses.

use std::io::{BufReader, Write};

use portcullis_e2e::echo::response;
use portcullis_e2e::manifests;

use super::{TO_SERVICE_B, client_policy, spawn_backend};
use crate::parity::backend::read_head;
use crate::parity::{ENGINES, Engines, head};

/// Each case has a header of its own.
const MUTATIONS: &str = "mutations: [\
    {write: {header: {name: x-list, value: one}, action: Set}}, {write: {header: {name: x-list, value: two}}}, \
    {removeOnMatch: {type: Prefix, value: X-Gone-}}, {write: {header: {name: x-gone-back, value: new}, action: AddIfAbsent}}, \
    {write: {header: {name: x-kept, value: new}, action: AddIfAbsent}}, \
    {write: {header: {name: x-replaced, value: new}, action: SetIfExists}}, \
    {write: {header: {name: x-absent, value: new}, action: SetIfExists}}, \
    {write: {header: {name: x-copy, value: '%SOURCE(x-replaced)%'}}}, {remove: x-replaced}, \
    {write: {header: {name: x-empty, value: '%SOURCE(x-absent)%'}, keepEmptyValue: true}}, \
    {write: {header: {name: x-skipped, value: '%SOURCE(x-absent)%'}}}, \
    {write: {header: {name: x-last, value: first}}}], \
    set: [{name: x-last, value: last}]";

const BEFORE: &str =
    "x-list: old\r\nx-gone-back: old\r\nx-gone-too: old\r\nx-kept: old\r\nx-replaced: old\r\n";

const AFTER: [(&str, &[&str]); 10] = [
    ("x-list", &["one", "two"]),
    ("x-gone-back", &["new"]),
    ("x-gone-too", &[]),
    ("x-kept", &["old"]),
    ("x-replaced", &[]),
    ("x-absent", &[]),
    ("x-copy", &["new"]),
    ("x-empty", &[""]),
    ("x-skipped", &[]),
    ("x-last", &["last"]),
];

/// The values of a header in the text of a message's head.
fn values<'h>(head: &'h str, name: &str) -> Vec<&'h str> {
    let fields = head.lines().filter_map(|line| line.split_once(':'));
    fields.filter(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim()).collect()
}

#[test]
fn each_mutation_of_a_request_sees_those_before_it_and_the_lists_come_last() {
    let settings = format!("headers: {{earlyRequestHeaders: {{{}}}}}", MUTATIONS.replace("SOURCE", "REQ"));
    let Some(engines) = Engines::with_policies(&client_policy(&settings)) else { return };
    for engine in ENGINES {
        let received = engines.request(engine, "GET /", BEFORE).text();
        for (name, expected) in AFTER {
            assert_eq!(values(&received, name), expected, "{engine} {name}");
        }
    }
}

#[test]
fn each_mutation_of_a_response_sees_those_before_it_and_the_lists_come_last() {
    let settings = format!("headers: {{lateResponseHeaders: {{{}}}}}", MUTATIONS.replace("SOURCE", "RESP"));
    let backend = manifests::service("b", spawn_backend(|_| response(200, BEFORE, "")));
    let manifests = client_policy(&settings) + &backend;
    let Some(engines) = Engines::with_rules(&format!("{{{TO_SERVICE_B}}}"), &manifests) else { return };
    for engine in ENGINES {
        let mut stream = engines.connect(engine);
        stream.write_all(head("GET /", "").as_bytes()).unwrap();
        let received = read_head(&mut BufReader::new(stream)).unwrap();
        for (name, expected) in AFTER {
            assert_eq!(values(&received, name), expected, "{engine} {name}");
        }
    }
}

#[test]
fn a_forwarding_header_is_kept_only_if_mutations_make_it_a_constant() {
    let settings = "headers: {earlyRequestHeaders: {mutations: [\
        {remove: x-forwarded-port}, {write: {header: {name: x-forwarded-port, value: '443'}}}, \
        {write: {header: {name: forwarded, value: proto=https}}}]}}";
    let Some(engines) = Engines::with_policies(&client_policy(settings)) else { return };
    for engine in ENGINES {
        let received =
            engines.request(engine, "GET /", "x-forwarded-port: 1\r\nforwarded: for=forged\r\n").text();
        assert_eq!(values(&received, "x-forwarded-port"), ["443"], "{engine}");
        assert_eq!(values(&received, "forwarded"), [""; 0], "{engine}");
    }
}
