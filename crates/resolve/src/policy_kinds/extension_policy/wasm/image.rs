//! References to OCI images: `[oci://][REGISTRY/]REPOSITORY[:TAG][@sha256:DIGEST]`.
//!
//! Source: the grammar of `github.com/distribution/reference`, and its defaults for Docker Hub.

use portcullis_store::ImageReference;

/// The tag of a reference that has neither tag nor digest.
pub(super) const DEFAULT_TAG: &str = "latest";

/// The host that serves Docker Hub's API.
const DOCKER_HUB: &str = "registry-1.docker.io";

/// Parses a reference, or returns `None` if it is malformed.
///
/// The parts of the result contain no character that would change the meaning of a URL, so they can be put into one
/// without escaping.
pub(super) fn parse(text: &str) -> Option<ImageReference> {
    let text = text.strip_prefix("oci://").unwrap_or(text);
    let (name, digest) = match text.split_once('@') {
        Some((name, digest)) => (name, Some(digest)),
        None => (text, None),
    };
    let (registry, name) = match name.split_once('/') {
        Some((first, rest)) if is_registry_host(first) => (first, rest),
        _ => (DOCKER_HUB, name),
    };
    let (repository, tag) = name.split_once(':').unwrap_or((name, DEFAULT_TAG));

    let has_valid_registry = registry.chars().all(|c| c.is_ascii_alphanumeric() || ".-:[]".contains(c));
    let has_valid_name = repository.split('/').all(is_component) && is_component(tag);
    let has_valid_digest = digest.is_none_or(|digest| digest.strip_prefix("sha256:").is_some_and(is_sha256));
    if !(has_valid_registry && has_valid_name && has_valid_digest) {
        return None;
    }

    // Docker Hub keeps its official images, such as `nginx`, under `library/`.
    let registry = canonical_registry(registry);
    let prefix = if registry == DOCKER_HUB && !repository.contains('/') { "library/" } else { "" };
    Some(ImageReference {
        registry: registry.into(),
        repository: format!("{prefix}{repository}").into(),
        version: digest.unwrap_or(tag).into(),
    })
}

/// Whether the first segment of an image's name is a registry, and not the start of a repository on Docker Hub.
fn is_registry_host(segment: &str) -> bool {
    segment.contains(['.', ':']) || segment == "localhost"
}

/// The host that serves a registry's API. It differs from `host` only for the other names of Docker Hub.
pub(super) fn canonical_registry(host: &str) -> &str {
    if matches!(host, "docker.io" | "index.docker.io") { DOCKER_HUB } else { host }
}

/// Whether the text is a SHA-256 digest in lower-case hexadecimal.
pub(super) fn is_sha256(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Whether the text is valid as a tag, or as a segment of a repository.
fn is_component(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

#[cfg(test)]
mod tests {
    use portcullis_store::DownloadSource;
    use proptest::prelude::*;

    use super::*;

    fn normalized(text: &str) -> Option<String> {
        parse(text).map(|image| DownloadSource::WasmImage(image).to_string())
    }

    #[test]
    fn references_get_dockers_defaults() {
        let digest = format!("sha256:{}", "ab".repeat(32));
        for (text, expected) in [
            ("oci://a.test:5000/b/c:v1.0", "a.test:5000/b/c:v1.0"),
            ("localhost/b", "localhost/b:latest"),
            ("[::1]:5000/b", "[::1]:5000/b:latest"),
            ("b", "registry-1.docker.io/library/b:latest"),
            ("docker.io/b/c:v1", "registry-1.docker.io/b/c:v1"),
            (&format!("a.test/b:v1@{digest}"), &format!("a.test/b@{digest}")),
        ] {
            assert_eq!(normalized(text).as_deref(), Some(expected), "{text}");
        }
        for invalid in
            ["", "a.test/", "a.test/../b", "a.test/b?c", "a.test/b:", "a.test/b@md5:ab", "https://a.test/b"]
        {
            assert_eq!(normalized(invalid), None, "{invalid}");
        }
    }

    proptest! {
        #[test]
        fn normalizing_twice_changes_nothing(text in "[ab.:/@_#-]{0,12}") {
            if let Some(once) = normalized(&text) {
                prop_assert_eq!(normalized(&once), Some(once));
            }
        }
    }
}
