//! Credential injection.

use portcullis_model::{Action, Credential, CredentialInjection, Filter};

use super::{filtered, gateway, name, request, value};
use crate::support::model::{forward, origin};
use crate::support::{Backend, Rules, TestProxy, header_values};

pub(super) fn credential(secret: &str, overwrite: bool) -> Filter {
    Filter::Credential(CredentialInjection {
        secret: origin("Secret", "secret"),
        header: name("authorization"),
        credential: Credential::new(value(secret)),
        overwrite,
    })
}

#[test]
fn the_clients_own_header_is_kept_unless_overwrite_is_set() {
    let web = Backend::named("web");
    for (overwrite, sent, expected) in [
        (false, "", "injected"),
        (false, "Authorization: own\r\n", "own"),
        (true, "Authorization: own\r\nAuthorization: second\r\n", "injected"),
    ] {
        request(&TestProxy::start(&filtered(vec![credential("injected", overwrite)], &web)), "GET /", sent);
        assert_eq!(header_values(&web.head(), "authorization"), [expected]);
    }
}

#[test]
fn a_backends_credential_goes_only_to_that_backend() {
    let (web, other) = (Backend::named("web"), Backend::named("other"));
    let Action::Forward(mut both) = forward(&[("web", 1), ("other", 1)]) else { unreachable!() };
    both.backends[0].filters = vec![credential("for web", false)];
    let gateway =
        gateway(Rules::new().rule("/", Action::Forward(both)), &web).backend("other", &[other.address]);
    let running = TestProxy::start(&gateway);
    assert_eq!([(); 2].map(|()| request(&running, "GET /", "").status), [200, 200]);
    assert_eq!(header_values(&web.head(), "authorization"), ["for web"]);
    assert_eq!(header_values(&other.head(), "authorization"), [""; 0]);
}
