//! Finds the rejected resources in a NACK's error message.
//!
//! An xDS NACK refers to a whole response. Only the text of its message may say which resources were at fault.

use std::sync::Arc;

use super::event::NackReason;
use crate::received;
use crate::resource::Resource;

/// The forms in which a message lists rejected resources, each as (text before the list, separator of the entries).
/// They are written by Envoy's CDS, by Envoy's LDS, and by native proxies (Portcullis's own proxy).
const LIST_FORMATS: [(&str, &str); 3] = [
    ("Error adding/updating cluster(s) ", ", "),
    ("Error adding/updating listener(s) ", "\n"),
    (received::PARTIAL_NACK_PREFIX, "\n"),
];

/// A rejected resource.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Nack {
    pub(crate) resource: Arc<Resource>,
    pub(crate) reason: NackReason,
    pub(crate) message: Arc<str>,
}

impl Nack {
    pub(crate) fn new(resource: Arc<Resource>, message: &str) -> Nack {
        let reason =
            if message.contains("cannot bind") { NackReason::CannotBind } else { NackReason::Invalid };
        Nack { resource, reason, message: message.into() }
    }

    /// Whether Envoy could not open the file of an access log.
    pub(crate) fn is_about_log_file(&self) -> bool {
        self.message.contains("unable to open file")
    }
}

/// Whether the NACK rejects only the resources that it names, and accepts the rest of the response.
pub(crate) fn is_partial(message: &str) -> bool {
    message.starts_with(received::PARTIAL_NACK_PREFIX)
}

/// The `resources` that the message names, each with its own error. Envoy names listeners and clusters if it could
/// parse the response. For other types, and for proto validation errors, it names none.
pub(crate) fn parse_rejected(message: &str, resources: &[Arc<Resource>]) -> Vec<Nack> {
    let Some((list, separator)) = find_list(message) else {
        return Vec::new();
    };

    let mut entries: Vec<(usize, &Arc<Resource>)> = resources
        .iter()
        .filter_map(|resource| Some((entry_offset(list, separator, &resource.name)?, resource)))
        .collect();
    entries.sort_by_key(|(start, _)| *start);

    // An entry is `NAME: ERROR`. The error may contain the separator, so it ends only where the next entry starts.
    let mut nacks = Vec::with_capacity(entries.len());
    for (index, (start, resource)) in entries.iter().enumerate() {
        let error_start = start + resource.name.len() + ": ".len();
        let error_end = entries.get(index + 1).map_or(list.len(), |(next_start, _)| *next_start);
        let error_text = list.get(error_start..error_end).unwrap_or_default();
        let trimmed = error_text.trim_matches(|c: char| c.is_whitespace() || c == ',');
        nacks.push(Nack::new(Arc::clone(resource), trimmed));
    }
    nacks
}

/// The list of rejected resources in a NACK's message, and the separator of its entries. `None` if there is no list.
fn find_list(message: &str) -> Option<(&str, &'static str)> {
    for (prefix, separator) in LIST_FORMATS {
        if let Some((_, list)) = message.split_once(prefix) {
            return Some((list, separator));
        }
    }
    None
}

/// The offset of a name's entry in the list. The name may also occur within another name or an error text. So an
/// occurrence counts only if it is at the start of the list or follows a separator, and is followed by `: `.
fn entry_offset(list: &str, separator: &str, name: &str) -> Option<usize> {
    list.match_indices(name).map(|(offset, _)| offset).find(|&offset| {
        let starts_entry =
            offset == 0 || list.get(..offset).is_some_and(|before| before.ends_with(separator));
        starts_entry && list.get(offset + name.len()..).is_some_and(|rest| rest.starts_with(": "))
    })
}

#[cfg(test)]
mod tests {
    use envoy_types::pb::envoy::config::listener::v3::Listener;

    use super::*;

    fn resource(name: &str) -> Arc<Resource> {
        let listener = Listener { name: name.to_owned(), ..Listener::default() };
        Arc::new(Resource::new(name.into(), &listener, Vec::new()))
    }

    fn parsed(message: &str, names: &[&str]) -> Vec<(String, NackReason, String)> {
        let resources: Vec<_> = names.iter().map(|name| resource(name)).collect();
        let nacks = parse_rejected(message, &resources).into_iter();
        nacks.map(|r| (r.resource.name.to_string(), r.reason, r.message.to_string())).collect()
    }

    /// The messages are Envoy 1.40's. A name that is part of another name does not count.
    #[test]
    fn named_resources_are_found_with_their_errors() {
        let bind =
            "Error adding/updating listener(s) b: cannot bind '127.0.0.1:80': Address already in use\n";
        let reason_text = "cannot bind '127.0.0.1:80': Address already in use".to_owned();
        assert_eq!(parsed(bind, &["a", "b", "b2"]), [("b".to_owned(), NackReason::CannotBind, reason_text)]);

        let two = "Error adding/updating listener(s) x: no filter, or b: none\ny: no address\n";
        let invalid =
            |name: &str, reason_text: &str| (name.to_owned(), NackReason::Invalid, reason_text.to_owned());
        let both = [invalid("x", "no filter, or b: none"), invalid("y", "no address")];
        assert_eq!(parsed(two, &["y", "x", "z"]), both);

        let clusters = "Error adding/updating cluster(s) x: no type, y: no hosts";
        assert_eq!(parsed(clusters, &["x", "y"]), [invalid("x", "no type"), invalid("y", "no hosts")]);
    }

    #[test]
    fn a_message_without_names_finds_nothing() {
        assert_eq!(parsed("Proto constraint validation failed (x: value is required)", &["x"]), []);
    }
}
