//! Warns about a tool's output in which only some objects have a namespace.
//!
//! `helm template -n shop` writes `namespace: shop` only where the chart's template asks for it. `helm install` would
//! put the other objects into `shop` too, but we would read them into `default`. A route there would then lack the
//! policies of its real namespace.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use portcullis_api::{Diagnostic, FieldPath, ObjectKey, Position};

use crate::rules::NAMESPACE_MISSING;

/// How the objects of one file name their namespaces.
#[derive(Clone, Debug, Default)]
pub(crate) struct NamespaceUse {
    /// The first object that is in `default` because nothing names its namespace.
    pub(crate) defaulted: Option<(ObjectKey, Position)>,
    /// The first namespace other than `default` that an object names.
    pub(crate) named: Option<String>,
}

/// How each file names its namespaces, by the file's path.
#[derive(Default)]
pub(crate) struct NamespaceUses(BTreeMap<PathBuf, NamespaceUse>);

impl NamespaceUses {
    /// Replaces what is recorded for a file.
    pub(crate) fn set(&mut self, file: &Path, namespace_use: NamespaceUse) {
        if namespace_use.defaulted.is_none() && namespace_use.named.is_none() {
            self.0.remove(file);
        } else {
            self.0.insert(file.to_owned(), namespace_use);
        }
    }

    /// One warning for each file that has an object without a namespace, provided that some file names a namespace
    /// other than `default`.
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        let Some(named_in_any_file) = self.0.values().find_map(|namespace_use| namespace_use.named.as_ref())
        else {
            return Vec::new();
        };

        let mut warnings = Vec::new();
        for namespace_use in self.0.values() {
            let Some((key, position)) = namespace_use.defaulted.clone() else { continue };
            let named = namespace_use.named.as_ref().unwrap_or(named_in_any_file);
            let message =
                format!("it has no namespace and is read into default, while other objects are in {named}");
            warnings
                .push(Diagnostic::new(&NAMESPACE_MISSING, FieldPath::ROOT, message).about(key).at(position));
        }
        warnings
    }
}

/// Whether a file has the comment that `helm template` writes above each document.
pub(crate) fn is_helm_output(bytes: &[u8]) -> bool {
    let Some(text) = crate::decode_text(bytes) else { return false };
    text.lines().any(|line| line.starts_with("# Source: ") && line.contains("/templates/"))
}

#[cfg(test)]
mod tests {
    use portcullis_api::Kind;

    use crate::{LoadResult, Loader};

    const HELM: &str = "# Source: shop/templates/service.yaml\n";

    fn service(metadata: &str) -> String {
        format!(
            "---\n{{apiVersion: v1, kind: Service, metadata: {{{metadata}}}, spec: {{ports: [{{port: 80}}]}}}}\n"
        )
    }

    fn codes(loaded: &LoadResult) -> Vec<&'static str> {
        loaded.diagnostics.iter().map(|found| found.rule.code).collect()
    }

    #[test]
    fn only_a_tools_output_with_another_namespace_gets_the_warning() {
        for (comment, other, is_for_cluster, expected) in [
            ("", "name: b, namespace: shop", true, &["PC0131"][..]),
            (HELM, "name: b, namespace: shop", false, &["PC0131"]),
            ("", "name: b, namespace: shop", false, &[]),
            (HELM, "name: b, namespace: default", true, &[]),
            (HELM, "name: b", true, &[]),
        ] {
            let text = comment.to_owned() + &service("name: a") + &service(other);
            let loaded = Loader::default().read_output("-".as_ref(), text.as_bytes(), is_for_cluster);
            assert_eq!(codes(&loaded), expected, "{text}");
        }
    }

    #[test]
    fn the_loaders_namespace_is_for_objects_without_one() {
        for (metadata, expected) in [
            ("name: a", "shop"),
            ("name: a, namespace: null", "shop"),
            ("name: a, namespace: ''", "shop"),
            ("name: a, namespace: default", "default"),
        ] {
            let text = service(metadata) + &service("name: b, namespace: other");
            let loaded = Loader::in_namespace("shop").read_output("-".as_ref(), text.as_bytes(), true);
            let mut keys = loaded.objects.iter().map(portcullis_api::Object::key);
            let key = keys.find(|key| key.kind == Kind::Service && &*key.name == "a").unwrap();
            assert_eq!((&*key.namespace, codes(&loaded)), (expected, vec![]), "{metadata}");
        }
    }
}
