//! Warns of annotations that are meant for other Ingress controllers and seem to restrict access.
//!
//! We ignore them, as ingress-nginx does. But their author may believe that the Ingress is protected.

use super::reader::{AnnotationReader, annotation_field, is_off};

/// The prefixes of other controllers' annotations.
const PREFIXES: [&str; 15] = [
    "alb.ingress.kubernetes.io",
    "appgw.ingress.kubernetes.io",
    "appprotect.f5.com",
    "haproxy-ingress.github.io",
    "haproxy.com",
    "haproxy.org",
    "haproxy.router.openshift.io",
    "higress.io",
    "ingress.pomerium.io",
    "k8s.apisix.apache.org",
    "konghq.com",
    "nginx.com",
    "nginx.org",
    "projectcontour.io",
    "traefik.ingress.kubernetes.io",
];

/// The words that occur in the names of other controllers' protective annotations.
const PROTECTING_WORDS: &str = "allow allowed allowlist auth blacklist blocklist cidrs deny denylist jwt limit \
    middlewares plugins policies policy protect snippet snippets waf wafv2 whitelist";

/// Whether `prefix`, the part of an annotation's key before the slash, belongs to another controller. If so, it is not a
/// misspelling of ingress-nginx's prefix.
pub(super) fn is_known_prefix(prefix: &str) -> bool {
    PREFIXES.contains(&prefix)
}

/// Warns of each annotation for another controller that seems to protect the Ingress.
pub(super) fn report_protections(reader: &mut AnnotationReader<'_>) {
    for (key, value) in reader.ingress.metadata.annotations.iter().flatten() {
        if is_protection(key) && !is_off(value.trim()) {
            let reason = "it is for another controller, so what it protects is served without it";
            reader.validator.ignored(&annotation_field(key), reason);
        }
    }
}

/// Whether an annotation's key is another controller's, and its name suggests that it restricts requests.
fn is_protection(key: &str) -> bool {
    let Some((prefix, name)) = key.split_once('/') else { return false };
    // Annotations about CORS and TLS also contain words such as `allow` and `policy`, so they are excluded.
    is_known_prefix(prefix)
        && PROTECTING_WORDS.split_whitespace().any(|word| has_word(name, word))
        && !has_word(name, "cors")
        && !has_word(name, "ssl")
}

fn has_word(name: &str, word: &str) -> bool {
    name.split(['-', '_', '.']).any(|part| part == word)
}
