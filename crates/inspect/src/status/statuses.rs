//! Renders the Kubernetes statuses of objects in full, as text or JSON, for `portcullis status`.

use std::fmt::Write;

use portcullis_controller_core::conditions::{ObjectStatus, is_healthy, is_problem};
use portcullis_telemetry::escape;
use serde_json::{Value, json};

use crate::EffectivePolicies;
use crate::render::Paint;

/// The statuses of objects, for rendering.
#[derive(Clone, Copy)]
pub struct StatusList<'a> {
    items: &'a [ObjectStatus],
    policies: Option<&'a EffectivePolicies>,
}

impl<'a> StatusList<'a> {
    /// These statuses alone.
    #[must_use]
    pub fn new(items: &'a [ObjectStatus]) -> StatusList<'a> {
        StatusList { items, policies: None }
    }

    /// Also shows the policies that are in effect on each object.
    #[must_use]
    pub fn policies(self, policies: &'a EffectivePolicies) -> StatusList<'a> {
        StatusList { policies: Some(policies), ..self }
    }

    /// A JSON object whose `items` list the objects. An object with policies has `effectivePolicies` as well as `status`.
    #[must_use]
    pub fn json(self) -> Value {
        render_json(self.items, self.policies.unwrap_or(&EffectivePolicies::default()))
    }

    /// Text with a block for each object and a line for each condition. An unhealthy condition has its message.
    #[must_use]
    pub fn text(self, paint: Paint) -> String {
        render_text(self.items, self.policies.unwrap_or(&EffectivePolicies::default()), paint)
    }
}

fn render_json(items: &[ObjectStatus], policies: &EffectivePolicies) -> Value {
    let items: Vec<Value> = items.iter().map(|item| item_json(item, policies)).collect();
    json!({ "items": items })
}

fn item_json(ObjectStatus { object, status }: &ObjectStatus, policies: &EffectivePolicies) -> Value {
    let metadata = if object.namespace.is_empty() {
        json!({"name": object.name})
    } else {
        json!({"namespace": object.namespace, "name": object.name})
    };
    let mut item = json!({
        "apiVersion": object.kind.api_version(),
        "kind": object.kind.as_str(),
        "metadata": metadata,
        "status": status,
    });

    let scopes = policies.on(object);
    if !scopes.is_empty()
        && let Some(fields) = item.as_object_mut()
    {
        fields.insert("effectivePolicies".to_owned(), json!(scopes));
    }
    item
}

fn render_text(items: &[ObjectStatus], policies: &EffectivePolicies, paint: Paint) -> String {
    let mut text = String::new();
    for ObjectStatus { object, status } in items {
        let _ = writeln!(text, "{}", paint.strong(object));
        if let Some(addresses) = addresses(status) {
            let _ = writeln!(text, "  {} {}", paint.faint("addresses"), escape::line(&addresses));
        }
        write_conditions(&mut text, status, "  ", paint);

        for listener in list(status, "listeners") {
            write_listener(&mut text, listener, paint);
        }
        for (list_field, reference_field) in [("parents", "parentRef"), ("ancestors", "ancestorRef")] {
            for entry in list(status, list_field) {
                let parent = entry.get(reference_field).map_or_default(reference_text);
                let _ = writeln!(text, "  {} {}", paint.faint("under"), escape::line(&parent));
                write_conditions(&mut text, entry, "    ", paint);
            }
        }

        for scope in policies.on(object) {
            let _ = writeln!(text, "  {} {}", paint.faint("policy"), escape::line(&scope.place()));
            for line in scope.policy.lines() {
                let _ = writeln!(text, "    {}", escape::line(&line));
            }
        }
    }
    text
}

fn write_listener(text: &mut String, listener: &Value, paint: Paint) {
    let routes = listener.get("attachedRoutes").and_then(Value::as_i64).unwrap_or_default();
    let plural = if routes == 1 { "route" } else { "routes" };
    let name = escape::line(string(listener, "name"));
    let _ = writeln!(text, "  {} {name} ({routes} {plural})", paint.faint("listener"));
    write_conditions(text, listener, "    ", paint);
}

/// Writes a line for each condition of `owner`, which is a status, or a listener or parent in one.
fn write_conditions(text: &mut String, owner: &Value, indent: &str, paint: Paint) {
    for condition in list(owner, "conditions") {
        let kind = string(condition, "type");
        let status = string(condition, "status");
        let reason = string(condition, "reason");
        let painted = if is_problem(kind, status) { paint.error(status) } else { paint.good(status) };
        let _ = write!(text, "{indent}{kind:<22} {painted:<8} {reason}");

        let message = string(condition, "message");

        // The message of a healthy condition only restates it, so it is left out. `Overridden`, `Merged` and `Warning` are
        // exceptions: their messages say how a policy is overridden or merged, or give the warning.
        let is_message_of_interest =
            !is_healthy(kind, status) || matches!(kind, "Overridden" | "Merged" | "Warning");
        if is_message_of_interest && !message.is_empty() {
            let _ = write!(text, ": {}", escape::line(message));
        }
        text.push('\n');
    }
}

/// A reference to a parent as text, such as `Gateway/edge/web`, with its section and port if it names them.
pub(super) fn reference_text(reference: &Value) -> String {
    let kind = reference.get("kind").and_then(Value::as_str).unwrap_or("Gateway");
    let mut text = kind.to_owned();
    for field in ["namespace", "name"] {
        if let Some(part) = reference.get(field).and_then(Value::as_str) {
            let _ = write!(text, "/{part}");
        }
    }
    if let Some(section) = reference.get("sectionName").and_then(Value::as_str) {
        let _ = write!(text, " section {section}");
    }
    if let Some(port) = reference.get("port").and_then(Value::as_i64) {
        let _ = write!(text, " port {port}");
    }
    text
}

/// The addresses in the status of a Gateway or an Ingress, separated by commas. `None` if it has none.
pub(super) fn addresses(status: &Value) -> Option<String> {
    let mut addresses: Vec<&str> =
        list(status, "addresses").map(|address| string(address, "value")).collect();
    if let Some(balancer) = status.get("loadBalancer") {
        for entry in list(balancer, "ingress") {
            addresses.extend(entry.get("ip").or_else(|| entry.get("hostname")).and_then(Value::as_str));
        }
    }
    if addresses.is_empty() { None } else { Some(addresses.join(", ")) }
}

/// The items of a list in a JSON object. Empty if the field is missing.
pub(super) fn list<'a>(holder: &'a Value, field: &str) -> impl Iterator<Item = &'a Value> {
    holder.get(field).and_then(Value::as_array).into_iter().flatten()
}

/// The text of a field in a JSON object. Empty if the field is missing.
pub(super) fn string<'a>(holder: &'a Value, field: &str) -> &'a str {
    holder.get(field).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use portcullis_api::{Kind, ObjectKey};

    use super::*;

    fn condition(kind: &str, status: &str, reason: &str) -> Value {
        json!({"type": kind, "status": status, "reason": reason, "message": "because"})
    }

    fn items() -> Vec<ObjectStatus> {
        let gateway = json!({
            "addresses": [{"type": "IPAddress", "value": "192.0.2.1"}],
            "conditions": [condition("Accepted", "True", "Accepted")],
            "listeners": [{
                "name": "http", "attachedRoutes": 1,
                "conditions": [condition("Conflicted", "True", "HostnameConflict")],
            }],
        });
        let route = json!({"parents": [{
            "parentRef": {"name": "web", "namespace": "edge", "sectionName": "http"},
            "conditions": [condition("Accepted", "False", "NotAllowedByListeners")],
        }]});
        vec![
            ObjectStatus { object: ObjectKey::new(Kind::GatewayClass, "", "c"), status: json!({}) },
            ObjectStatus { object: ObjectKey::new(Kind::Gateway, "edge", "web"), status: gateway },
            ObjectStatus { object: ObjectKey::new(Kind::Gateway, "edge", "r"), status: route },
        ]
    }

    #[test]
    fn text_shows_messages_of_unhealthy_conditions() {
        assert_eq!(
            StatusList::new(&items()).text(Paint::PLAIN),
            "GatewayClass/c\n\
             Gateway/edge/web\n  addresses 192.0.2.1\n  Accepted               True     Accepted\n  \
             listener http (1 route)\n    Conflicted             True     HostnameConflict: because\n\
             Gateway/edge/r\n  under Gateway/edge/web section http\n    \
             Accepted               False    NotAllowedByListeners: because\n"
        );
    }

    #[test]
    fn json_is_a_list_of_objects_with_their_status() {
        assert_eq!(
            StatusList::new(&items()[..1]).json(),
            json!({"items": [{
                "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
                "metadata": {"name": "c"}, "status": {},
            }]})
        );
    }
}
