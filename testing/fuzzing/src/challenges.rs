//! A registry's `WWW-Authenticate` header: a challenge that parses is the same after it is written out again.

use portcullis_downloads::Challenge;

pub(crate) fn run(input: &[u8]) {
    let Some(challenge) = std::str::from_utf8(input).ok().and_then(Challenge::parse) else { return };
    let Challenge::Bearer { realm, service } = &challenge else { return };
    let quoted = |value: &str| format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""));
    let service = service.as_deref().map(|service| format!(",service={}", quoted(service)));
    let written = format!("Bearer realm={}{}", quoted(realm), service.unwrap_or_default());
    assert_eq!(Challenge::parse(&written).as_ref(), Some(&challenge));
}
