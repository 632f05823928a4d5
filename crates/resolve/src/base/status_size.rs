//! Truncation of condition messages, so that an API server never rejects a status for its size.

use std::sync::Arc;

use portcullis_api::listener::ListenerStatus;
use portcullis_api::status::Condition;

use crate::base::outcome::Status;

/// The longest message, in bytes. The API's `maxLength` for `Condition.message` is this many characters.
pub const MAX_MESSAGE_BYTES: usize = 32_768;

/// The limit for all messages of one status together, in bytes. etcd stores objects of up to 1.5 MiB, JSON escaping
/// can turn one byte into six, and the spec and other controllers' entries need space too.
pub const MAX_STATUS_MESSAGE_BYTES: usize = 128 << 10;

/// What a truncated message ends in.
const TRUNCATION_SUFFIX: &str = "... (truncated)";

/// Truncates the messages of a status so that they meet both limits above. All messages beyond a certain length are cut to
/// that length, and shorter ones stay whole.
pub(crate) fn truncate(status: &mut Arc<Status>) {
    // `MAX_MESSAGE_BYTES` is the smaller of the two limits. If all messages together fit within it, both are met.
    if message_bytes(status) <= MAX_MESSAGE_BYTES {
        return;
    }

    let status = Arc::make_mut(status);
    let mut lengths = Vec::new();
    for_each_message(status, |message| lengths.push(message.len()));
    let limit = limit(lengths);
    for_each_message(status, |message| truncate_message(message, limit));
}

/// The length of all messages together.
fn message_bytes(status: &Status) -> usize {
    match status {
        Status::GatewayClass(class) => bytes_in(&class.conditions),
        Status::Backend(backend) => bytes_in(&backend.conditions),
        Status::Ingress(_) => 0,
        Status::Gateway(gateway) => bytes_in(&gateway.conditions) + bytes_in_listeners(&gateway.listeners),
        Status::ListenerSet(set) => bytes_in(&set.conditions) + bytes_in_listeners(&set.listeners),
        Status::Route(route) => route.parents.iter().map(|parent| bytes_in(&parent.conditions)).sum(),
        Status::Policy(policy) => policy.ancestors.iter().map(|entry| bytes_in(&entry.conditions)).sum(),
        Status::EnvoyProxy(proxy) => proxy.ancestors.iter().map(|entry| bytes_in(&entry.conditions)).sum(),
    }
}

fn bytes_in(conditions: &[Condition]) -> usize {
    conditions.iter().map(|condition| condition.message.len()).sum()
}

fn bytes_in_listeners(listeners: &[ListenerStatus]) -> usize {
    listeners.iter().map(|listener| bytes_in(&listener.conditions)).sum()
}

/// The greatest length to which messages of these `lengths` can be cut so that they meet both limits.
fn limit(mut lengths: Vec<usize>) -> usize {
    // Shortest first: a message that needs less than an equal share leaves the rest to the longer ones.
    lengths.sort_unstable();
    let mut remaining = MAX_STATUS_MESSAGE_BYTES;
    for (index, length) in lengths.iter().enumerate() {
        let share = remaining / (lengths.len() - index);
        if *length > share {
            return share.min(MAX_MESSAGE_BYTES);
        }
        remaining -= length;
    }
    MAX_MESSAGE_BYTES
}

/// Cuts a message to at most `limit` bytes, including the suffix that says so.
fn truncate_message(message: &mut Arc<str>, limit: usize) {
    if message.len() <= limit {
        return;
    }
    let kept_bytes = message.floor_char_boundary(limit.saturating_sub(TRUNCATION_SUFFIX.len()));
    let kept = message.get(..kept_bytes).unwrap_or_default();
    *message = format!("{kept}{TRUNCATION_SUFFIX}").into();
}

fn for_each_message(status: &mut Status, mut visit: impl FnMut(&mut Arc<str>)) {
    let mut visit_all = |conditions: &mut [Condition]| {
        for condition in conditions {
            visit(&mut condition.message);
        }
    };
    match status {
        Status::GatewayClass(class) => visit_all(&mut class.conditions),
        Status::Backend(backend) => visit_all(&mut backend.conditions),
        Status::Ingress(_) => {}
        Status::Gateway(gateway) => {
            visit_all(&mut gateway.conditions);
            for listener in &mut gateway.listeners {
                visit_all(&mut listener.conditions);
            }
        }
        Status::ListenerSet(set) => {
            visit_all(&mut set.conditions);
            for listener in &mut set.listeners {
                visit_all(&mut listener.conditions);
            }
        }
        Status::Route(route) => {
            for parent in &mut route.parents {
                visit_all(&mut parent.conditions);
            }
        }
        Status::Policy(policy) => {
            for entry in &mut policy.ancestors {
                visit_all(&mut entry.conditions);
            }
        }
        Status::EnvoyProxy(proxy) => {
            for entry in &mut proxy.ancestors {
                visit_all(&mut entry.conditions);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_messages_get_the_space_that_short_ones_do_not_use() {
        for (lengths, expected) in [
            (vec![40_000], 32_768),
            (vec![10, 40_000, 40_000, 40_000], 32_768),
            (vec![32_768; 4], 32_768),
            (vec![40_000; 32], 4_096),
            ([vec![96; 32], vec![40_000; 32]].concat(), 4_000),
        ] {
            assert_eq!(limit(lengths), expected);
        }
    }

    #[test]
    fn a_message_is_cut_between_characters_with_a_notice() {
        let truncated = |text: &str, limit| {
            let mut message = Arc::from(text);
            truncate_message(&mut message, limit);
            message.to_string()
        };
        assert_eq!(truncated(&"é".repeat(10), 20), "é".repeat(10));
        assert_eq!(truncated(&"é".repeat(11), 20), "éé... (truncated)");
    }
}
