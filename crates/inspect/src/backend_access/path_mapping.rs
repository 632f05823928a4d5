//! Infers how a route rule rewrites paths, from the path of a single request before and after the rewrite.
//!
//! The result can be applied in reverse, to find what a client must request so that the backend gets a given path.

/// A rule's replacement of one prefix by another. Neither ends in a slash.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PathMapping {
    client_prefix: String,
    backend_prefix: String,
}

impl PathMapping {
    /// Infers the mapping from the path of a request and the path that its backend gets. The trailing segments that
    /// both paths share are removed, and what remains are the prefixes: `/api/users` and `/v1/users` give `/api` and
    /// `/v1`.
    pub(crate) fn between(client_path: &str, backend_path: &str) -> PathMapping {
        let mut client = client_path.trim_end_matches('/');
        let mut backend = backend_path.trim_end_matches('/');
        while let Some((client_parent, client_last)) = client.rsplit_once('/')
            && let Some((backend_parent, backend_last)) = backend.rsplit_once('/')
            && client_last == backend_last
        {
            client = client_parent;
            backend = backend_parent;
        }
        PathMapping { client_prefix: client.to_owned(), backend_prefix: backend.to_owned() }
    }

    /// The path to request so that the backend gets `backend_path`. `None` if that is outside the backend's prefix.
    pub(crate) fn client_path(&self, backend_path: &str) -> Option<String> {
        let rest = backend_path.strip_prefix(&self.backend_prefix)?;

        // The prefix must end at a segment boundary: `/v1` is not a prefix of `/v10`.
        if !rest.is_empty() && !rest.starts_with('/') {
            return None;
        }
        let path = format!("{}{rest}", self.client_prefix);
        Some(if path.is_empty() { "/".to_owned() } else { path })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rewrite_of_one_request_is_reversed_for_another() {
        for (client, backend, wanted, expected) in [
            ("/a/b", "/a/b", "/admin", Some("/admin")),
            ("/pub", "/", "/admin", Some("/pub/admin")),
            ("/pub/any", "/v1/any", "/v1/admin", Some("/pub/admin")),
            ("/", "/v1", "/v1/admin", Some("/admin")),
            ("/", "/v1", "/v1", Some("/")),
            ("/", "/v1", "/v10", None),
        ] {
            assert_eq!(PathMapping::between(client, backend).client_path(wanted).as_deref(), expected);
        }
    }
}
