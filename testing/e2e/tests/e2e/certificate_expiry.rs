//! The log warns of a served certificate's expiry, also when nothing is edited.

use std::time::{Duration, SystemTime};

use portcullis_e2e::{Engine, Engines, manifests};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

/// A Gateway whose certificate, in the Secret `cert`, expires after this time.
pub(crate) fn expiring_site(port: u16, remaining: Duration) -> String {
    let mut params = CertificateParams::new(["a.test".to_owned()]).unwrap();
    params.not_after = date_time_ymd(1970, 1, 1) + SystemTime::UNIX_EPOCH.elapsed().unwrap() + remaining;
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap();
    let secret =
        manifests::secret("cert", &[("tls.crt", &certificate.pem()), ("tls.key", &key.serialize_pem())]);
    let listener =
        format!("{{name: a, protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{{name: cert}}]}}}}");
    manifests::gateway(&listener)
        + &secret.replace("kind: Secret\n", "kind: Secret\ntype: kubernetes.io/tls\n")
}

#[test]
fn a_certificate_is_logged_before_it_expires_and_when_it_does() {
    let site = |_, port| expiring_site(port, Duration::from_secs(10));
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), site) else { return };
    for engine in Engine::ALL {
        engines.wait_for_log(engine, "PC0710");
        let log = engines.log(engine);
        let warnings: Vec<&str> =
            log.lines().filter_map(|line| line.split_once(" object=Secret/")).map(|(_, rest)| rest).collect();
        assert_eq!(warnings, ["default/cert code=\"PC0711\"", "default/cert code=\"PC0710\""], "{log}");
    }
}
