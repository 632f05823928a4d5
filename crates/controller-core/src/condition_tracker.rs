//! Tracks conditions as a cluster would store them, with `lastTransitionTime`, and detects their transitions.

use std::collections::BTreeMap;

use jiff::{Timestamp, Unit};
use portcullis_api::ObjectKey;
use portcullis_api::status::{Condition, ConditionStatus};
use portcullis_cluster::PackedJson;
use portcullis_resolve::Status;
use serde_json::Value;

use crate::conditions::{ObjectStatus, is_healthy};

/// The current time as conditions store it, in whole seconds.
pub fn now() -> String {
    let now = Timestamp::now();
    now.round(Unit::Second).unwrap_or(now).to_string()
}

/// A status in the API's JSON form.
pub fn status_json(status: &Status) -> Value {
    let json = match status {
        Status::GatewayClass(status) => serde_json::to_value(status),
        Status::Gateway(status) => serde_json::to_value(status),
        Status::ListenerSet(status) => serde_json::to_value(status),
        Status::Route(status) => serde_json::to_value(status),
        Status::Policy(status) => serde_json::to_value(status),
        Status::Backend(status) => serde_json::to_value(status),
        Status::Ingress(status) => serde_json::to_value(status),
        Status::EnvoyProxy(status) => serde_json::to_value(status),
    };
    json.unwrap_or_default()
}

/// The status lists whose entries have their own conditions, each with the field that identifies an entry.
const STATUS_LISTS: [(&str, &str); 3] =
    [("listeners", "name"), ("parents", "parentRef"), ("ancestors", "ancestorRef")];

/// The latest status of each object. To save memory, `track` does not store healthy routes, ListenerSets, policies or
/// Ingresses, of which there can be thousands.
#[derive(Debug, Default)]
pub struct ConditionTracker {
    /// The statuses are stored in a compact form, because there can be thousands even if only unhealthy objects are stored.
    /// For example, one listener without a hostname gives every ListenerSet on its port an overlap condition.
    latest: BTreeMap<ObjectKey, PackedJson>,
    /// The last `True` or `False` of each condition that is now `Unknown`. The key is the object, the part of the object (as
    /// in `Transition::part`) and the condition's type.
    before_unknown: BTreeMap<(ObjectKey, String, String), String>,
}

/// A condition that is new, or whose status or reason changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    /// The object.
    pub object: ObjectKey,
    /// The part of the object, such as a listener's name; empty for the object itself.
    pub part: String,
    /// The condition's type.
    pub condition: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The condition's reason.
    pub reason: String,
    /// The condition's message.
    pub message: String,
    /// The condition's last status that was `True` or `False`. `None` if it has had none since it appeared.
    pub before: Option<String>,
}

impl ConditionTracker {
    /// Sets or removes an object's status, and returns its transitions. `lastTransitionTime` changes only when a
    /// condition's status does (KEP-1623).
    pub(crate) fn update(&mut self, object: &ObjectKey, status: Option<Value>, now: &str) -> Vec<Transition> {
        let Some(mut status) = status else {
            self.latest.remove(object);
            self.before_unknown.retain(|(tracked_object, ..), _| tracked_object != object);
            return Vec::new();
        };

        let before = self.latest.get(object).map_or(Value::Null, PackedJson::value);
        let mut transitions = Vec::new();
        let mut update_part = |part: String, before: Option<&Value>, after: &mut Value| {
            set_transition_times(before, after, now, |condition, previous| {
                transitions.push(transition(object, &part, condition, previous));
            });
        };

        // The object's own conditions, and then those of each listener, parent and ancestor.
        update_part(String::new(), Some(&before), &mut status);
        for (list, id_field) in STATUS_LISTS {
            let Some(entries) = status.get_mut(list).and_then(Value::as_array_mut) else { continue };
            for entry in entries {
                let previous_entry = find_entry(&before, list, id_field, entry.get(id_field));
                update_part(part_name(entry.get(id_field)), previous_entry, entry);
            }
        }

        self.latest.insert(object.clone(), PackedJson::new(&status));
        for transition in &mut transitions {
            self.skip_unknown(transition);
        }
        transitions
    }

    /// Sets or removes an object's status, for callers that only need failures and recoveries. Routes, ListenerSets and
    /// policies are numerous, so they are only stored while unhealthy.
    pub fn track(&mut self, object: &ObjectKey, status: Option<&Status>, now: &str) -> Vec<Transition> {
        let is_ok = |condition: &Condition| is_healthy(&condition.condition_type, condition.status.as_str());
        let is_ok_or_unknown =
            |condition: &Condition| is_ok(condition) || condition.status == ConditionStatus::Unknown;

        // An object that is not stored is new, or had no failure. If it has none now either, there is nothing to report.
        if !self.latest.contains_key(object) && is_numerous_kind_and_all(status, is_ok_or_unknown) {
            return Vec::new();
        }

        let transitions = self.update(object, status.map(status_json), now);

        // The object has recovered, and `transitions` says so. It need not be stored any longer.
        if is_numerous_kind_and_all(status, is_ok) {
            self.latest.remove(object);
        }
        transitions
    }

    /// Makes `transition.before` skip a period of `Unknown`, so that `True`, `Unknown`, `False` reads as a change from
    /// `True` to `False`.
    fn skip_unknown(&mut self, transition: &mut Transition) {
        let key = (transition.object.clone(), transition.part.clone(), transition.condition.clone());
        let before_unknown = self.before_unknown.remove(&key);
        if transition.before.as_deref() == Some("Unknown") {
            transition.before = before_unknown;
        }

        // Remembered for the transition that leaves `Unknown` again.
        if transition.status == "Unknown"
            && let Some(before) = &transition.before
        {
            self.before_unknown.insert(key, before.clone());
        }
    }

    /// All statuses, ordered by kind, namespace and name.
    pub(crate) fn items(&self) -> Vec<ObjectStatus> {
        self.latest
            .iter()
            .map(|(object, status)| ObjectStatus { object: object.clone(), status: status.value() })
            .collect()
    }
}

/// Whether `status` belongs to a kind with many objects, and all its conditions satisfy `predicate`.
///
/// Those kinds are routes, ListenerSets, policies and Ingresses. An Ingress has no conditions, so it always passes.
fn is_numerous_kind_and_all(status: Option<&Status>, predicate: impl Fn(&Condition) -> bool) -> bool {
    match status {
        Some(Status::Route(route)) => {
            route.parents.iter().flat_map(|parent| &parent.conditions).all(predicate)
        }
        Some(Status::ListenerSet(set)) => set
            .listeners
            .iter()
            .flat_map(|listener| &listener.conditions)
            .chain(&set.conditions)
            .all(predicate),
        Some(Status::Policy(policy)) => {
            policy.ancestors.iter().flat_map(|ancestor| &ancestor.conditions).all(predicate)
        }
        Some(Status::Ingress(_)) => true,
        _ => false,
    }
}

/// The first entry of the list `container[list]` whose field `id_field` equals `id`.
fn find_entry<'v>(container: &'v Value, list: &str, id_field: &str, id: Option<&Value>) -> Option<&'v Value> {
    let entries = container.get(list)?.as_array()?;
    entries.iter().find(|entry| entry.get(id_field) == id)
}

/// Sets `lastTransitionTime` on each condition of `after`: to that in `before` if the status is the same, else to `now`.
///
/// Calls `on_change` with each condition that is new or has another status or reason, and with its previous version.
fn set_transition_times(
    before: Option<&Value>,
    after: &mut Value,
    now: &str,
    mut on_change: impl FnMut(&Value, Option<&Value>),
) {
    let Some(conditions) = after.get_mut("conditions").and_then(Value::as_array_mut) else { return };
    for condition in conditions {
        let previous =
            before.and_then(|before| find_entry(before, "conditions", "type", condition.get("type")));
        let with_same_status = previous.filter(|previous| previous.get("status") == condition.get("status"));

        let previous_time =
            with_same_status.and_then(|previous| previous.get("lastTransitionTime")?.as_str());
        let transition_time = Value::from(previous_time.unwrap_or(now));
        if let Some(fields) = condition.as_object_mut() {
            fields.insert("lastTransitionTime".to_owned(), transition_time);
        }

        let is_unchanged =
            with_same_status.is_some_and(|previous| previous.get("reason") == condition.get("reason"));
        if !is_unchanged {
            on_change(condition, previous);
        }
    }
}

fn transition(object: &ObjectKey, part: &str, condition: &Value, before: Option<&Value>) -> Transition {
    let string = |field| condition.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
    let before = before.and_then(|condition| condition.get("status")?.as_str());
    Transition {
        object: object.clone(),
        part: part.to_owned(),
        condition: string("type"),
        status: string("status"),
        reason: string("reason"),
        message: string("message"),
        before: before.map(str::to_owned),
    }
}

/// The name of a listener, or `namespace/name/sectionName` of a parent or ancestor, without the fields that it lacks.
fn part_name(id: Option<&Value>) -> String {
    match id {
        Some(Value::String(name)) => name.clone(),
        Some(reference) => {
            let parts = ["namespace", "name", "sectionName"].map(|field| reference.get(field)?.as_str());
            parts.into_iter().flatten().collect::<Vec<_>>().join("/")
        }
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use portcullis_api::Kind;
    use serde_json::json;

    use super::*;

    fn status(accepted: &str, reason: &str) -> Value {
        let condition = json!({"type": "Accepted", "status": accepted, "reason": reason, "message": "m"});
        json!({"listeners": [{"name": "http", "conditions": [condition]}], "conditions": []})
    }

    fn time(statuses: &ConditionTracker) -> String {
        statuses.items()[0].status["listeners"][0]["conditions"][0]["lastTransitionTime"]
            .as_str()
            .unwrap()
            .into()
    }

    #[test]
    fn the_transition_time_changes_only_with_the_status() {
        let gateway = ObjectKey::new(Kind::Gateway, "edge", "web");
        let mut statuses = ConditionTracker::default();
        let transitions = statuses.update(&gateway, Some(status("True", "Accepted")), "1");
        assert_eq!(
            (transitions.len(), &transitions[0].before, transitions[0].part.as_str()),
            (1, &None, "http")
        );
        assert_eq!(statuses.update(&gateway, Some(status("True", "Accepted")), "2"), []);
        assert_eq!(time(&statuses), "1");
        let transitions = statuses.update(&gateway, Some(status("True", "Other")), "3");
        assert_eq!(
            (transitions[0].reason.as_str(), transitions[0].before.as_deref()),
            ("Other", Some("True"))
        );
        assert_eq!(time(&statuses), "1");
        statuses.update(&gateway, Some(status("False", "Other")), "4");
        assert_eq!(time(&statuses), "4");
        statuses.update(&gateway, None, "5");
        assert_eq!(statuses.items(), []);
    }

    #[test]
    fn a_route_is_stored_only_while_it_is_unhealthy() {
        let (route, mut statuses) =
            (ObjectKey::new(Kind::HttpRoute, "edge", "web"), ConditionTracker::default());
        let seen = ["True", "False", "False", "True", "True"].map(|accepted| {
            let conditions = json!([{"type": "Accepted", "status": accepted, "reason": "R", "message": "m"}]);
            let parent = json!({"group": "", "kind": "Gateway", "name": "g"});
            let parent = json!({"parentRef": parent, "controllerName": "a.test/b", "conditions": conditions});
            let status = Status::Route(serde_json::from_value(json!({"parents": [parent]})).unwrap());
            (statuses.track(&route, Some(&status), "1").len(), statuses.items().len())
        });
        assert_eq!(seen, [(0, 0), (1, 1), (0, 1), (1, 0), (0, 0)]);
    }

    #[test]
    fn a_policy_is_stored_only_while_it_is_unhealthy() {
        let (policy, mut statuses) =
            (ObjectKey::new(Kind::SecurityPolicy, "edge", "web"), ConditionTracker::default());
        let seen = ["True", "False", "False", "True", "True"].map(|accepted| {
            let conditions = json!([{"type": "Accepted", "status": accepted, "reason": "R", "message": "m"}]);
            let parent = json!({"group": "", "kind": "Gateway", "name": "g"});
            let entry =
                json!({"ancestorRef": parent, "controllerName": "a.test/b", "conditions": conditions});
            let status = Status::Policy(serde_json::from_value(json!({"ancestors": [entry]})).unwrap());
            (statuses.track(&policy, Some(&status), "1").len(), statuses.items().len())
        });
        assert_eq!(seen, [(0, 0), (1, 1), (0, 1), (1, 0), (0, 0)]);
    }

    /// A recovering listener is Unknown until its port is bound, and its recovery must still be logged.
    #[test]
    fn a_transition_from_unknown_reports_the_status_before_that() {
        let gateway = ObjectKey::new(Kind::Gateway, "edge", "web");
        let mut statuses = ConditionTracker::default();
        let mut before = |accepted, reason| {
            let transitions = statuses.update(&gateway, Some(status(accepted, reason)), "1");
            transitions[0].before.clone()
        };
        assert_eq!(before("Unknown", "Pending"), None);
        assert_eq!(before("False", "Invalid"), None);
        assert_eq!(before("Unknown", "Pending").as_deref(), Some("False"));
        assert_eq!(before("Unknown", "Waiting").as_deref(), Some("False"));
        assert_eq!(before("True", "Accepted").as_deref(), Some("False"));
        assert_eq!(before("False", "Invalid").as_deref(), Some("True"));
        assert_eq!(before("Unknown", "Pending").as_deref(), Some("False"));
        statuses.update(&gateway, None, "2");
        let transitions = statuses.update(&gateway, Some(status("True", "Accepted")), "3");
        assert_eq!(transitions[0].before, None);
    }
}
