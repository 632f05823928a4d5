//! The page of Ingress annotations.

/// The text of `ingress-annotations.md`.
pub(super) fn page() -> String {
    let [annotations, keys] = portcullis_resolve::ingress_reference();
    format!(
        "# Ingress annotations\n\n<!-- Generated from the source by `cargo xtask docs`. -->\n\n\
         What each engine does with the settings of ingress-nginx. *500* means that the setting may protect, so the paths of its\n\
         [Ingress](ingress.md) fail closed, unless its value is `false`, `off` or `0`. A *warning* or *note* has no effect.\n\n\
         ## Annotations\n\nTheir prefix is `nginx.ingress.kubernetes.io/`.\n\n{annotations}\n\
         ## ConfigMap keys\n\nHere *500* covers all Ingresses of the class. Any other key is a warning.\n\n{keys}"
    )
}
