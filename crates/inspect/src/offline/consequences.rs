//! Removes the diagnostics that are only consequences of another diagnostic, so that each mistake is reported once.
//!
//! One broken listener also causes errors on its Gateway and on its routes. Status conditions need all of those,
//! because each object's owner must learn its state. Someone who is fixing files only wants to see the place to fix.

use std::collections::BTreeSet;

use portcullis_api::field_path::Step;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_store::Store;

use super::parents::named_listeners;

/// Diagnostics that summarize those of the same object's listeners.
const LISTENER_SUMMARY_CODES: [&str; 4] = ["PC0312", "PC0313", "PC0314", "PC0343"];
/// Diagnostics on an object whose parent has its own error.
const PARENT_ERROR_CODES: [&str; 2] = ["PC0341", "PC0342"];
/// No listener allows the route's kind, which also happens if the listener's protocol is unknown.
const ROUTE_NOT_ALLOWED: &str = "PC0402";
/// The listener's protocol is not supported.
const UNSUPPORTED_PROTOCOL: &str = "PC0320";

/// Removes the diagnostics that are caused by others.
pub(crate) fn without_consequences(diagnostics: Vec<Diagnostic>, store: &Store) -> Vec<Diagnostic> {
    let causes = Causes::new(&diagnostics, store);
    diagnostics.into_iter().filter(|finding| !causes.is_consequence(finding)).collect()
}

/// The errors that can cause other diagnostics.
struct Causes<'a> {
    store: &'a Store,
    /// Objects with an error on a listener.
    with_listener_error: BTreeSet<ObjectKey>,
    /// Objects with an error.
    with_error: BTreeSet<ObjectKey>,
    /// Listeners with an unsupported protocol, by owner and index.
    unsupported_listeners: BTreeSet<(ObjectKey, usize)>,
}

impl<'a> Causes<'a> {
    fn new(diagnostics: &[Diagnostic], store: &'a Store) -> Self {
        let mut causes = Self {
            store,
            with_listener_error: BTreeSet::new(),
            with_error: BTreeSet::new(),
            unsupported_listeners: BTreeSet::new(),
        };
        for finding in diagnostics.iter().filter(|finding| finding.is_error()) {
            let Some(object) = finding.object.clone() else { continue };
            causes.with_error.insert(object.clone());

            let Some(index) = listener_index(&finding.path) else { continue };
            if finding.rule.code == UNSUPPORTED_PROTOCOL {
                causes.unsupported_listeners.insert((object.clone(), index));
            }
            causes.with_listener_error.insert(object);
        }
        causes
    }

    fn is_consequence(&self, finding: &Diagnostic) -> bool {
        let Some(object) = &finding.object else { return false };
        match finding.rule.code {
            code if LISTENER_SUMMARY_CODES.contains(&code) => self.with_listener_error.contains(object),
            code if PARENT_ERROR_CODES.contains(&code) => {
                self.parent_of_set(object).is_some_and(|parent| self.with_error.contains(&parent))
            }
            ROUTE_NOT_ALLOWED => self.names_only_unsupported_listeners(finding),
            _ => false,
        }
    }

    /// The Gateway that a ListenerSet attaches to. `None` for any other object.
    fn parent_of_set(&self, set: &ObjectKey) -> Option<ObjectKey> {
        let Object::ListenerSet(object) = self.store.get(set)? else { return None };
        let parent = &object.spec.parent_ref;
        let namespace = parent.namespace.as_ref().map_or(&*set.namespace, |namespace| namespace.as_str());
        Some(ObjectKey::new(Kind::Gateway, namespace, parent.name.as_str()))
    }

    /// Whether all listeners that a route's parentRef selects have an unsupported protocol.
    fn names_only_unsupported_listeners(&self, finding: &Diagnostic) -> bool {
        let Some((parent, listeners)) = named_listeners(self.store, finding) else { return false };
        !listeners.is_empty()
            && listeners
                .iter()
                .all(|(index, _)| self.unsupported_listeners.contains(&(parent.clone(), *index)))
    }
}

/// The index of the listener that a field path is in.
pub(crate) fn listener_index(path: &FieldPath) -> Option<usize> {
    match path.steps() {
        [Step::Field(spec), Step::Field(listeners), Step::Index(index), ..]
            if **spec == *"spec" && **listeners == *"listeners" =>
        {
            Some(*index)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::offline::{Offline, sample};

    /// Code, object and path of each error of a text, with its hint.
    fn errors(text: &str) -> Vec<String> {
        let (offline, _) = Offline::of(text);
        let found = offline.diagnostics().into_iter().filter(Diagnostic::is_error);
        found.map(|found| format!("{} {} ({})", found, found.path, found.hint())).collect()
    }

    const OBJECTS: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: more}
spec:
  parentRef: {name: web}
  listeners: [{name: b, protocol: HTTP, port: 81}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec: {parentRefs: [{name: web}]}
";

    /// The errors if the Gateway's listener has this protocol.
    fn errors_with(protocol: &str) -> Vec<String> {
        errors(&format!(
            "{}{OBJECTS}",
            sample::gateway(&format!("{{name: a, protocol: {protocol}, port: 80}}"))
        ))
    }

    #[test]
    fn a_misspelt_protocol_is_one_finding() {
        assert_eq!(errors_with("HTTP"), [""; 0]);
        for (written, meant) in [("http", "HTTP"), ("https", "HTTPS"), ("Tls", "TLS"), ("HTTP2", "HTTP")] {
            let expected = format!(
                "error[PC0320] Gateway/default/web spec.listeners[0].protocol: protocol {written} is not supported \
                 spec.listeners[0].protocol (did you mean {meant}?)"
            );
            assert_eq!(errors_with(written), [expected]);
        }
    }

    /// The route has its own error: it would be accepted if it were in another namespace.
    #[test]
    fn a_finding_with_another_cause_stays() {
        let text = (sample::gateway("{name: a, protocol: HTTP, port: 80}") + OBJECTS)
            .replace("metadata: {name: r}", "metadata: {name: r, namespace: other}")
            .replace("parentRefs: [{name: web}]", "parentRefs: [{name: web, namespace: default}]");
        let errors = errors(&text);
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert!(errors[0].starts_with("error[PC0402] HTTPRoute/other/r spec.parentRefs[0]: "), "{errors:?}");
    }
}
