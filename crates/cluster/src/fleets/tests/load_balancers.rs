//! The errors of a fleet's load balancer.

use super::*;

/// The errors, given the Service's status and its events, oldest first, as `TYPE REASON COMPONENT UID`.
/// The fleet's Service has the uid `1`.
fn errors(status: &Value, events: &[&str]) -> Option<String> {
    let (mut observed, desired) = with_service(&json!({"type": "LoadBalancer"}), status);
    for (index, event) in events.iter().enumerate() {
        let [kind, reason, component, uid] = event.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{event}")
        };
        let event = json!({
            "metadata": {"namespace": "n", "name": reason, "resourceVersion": (index + 9).to_string()},
            "involvedObject": {"uid": uid}, "source": {"component": component},
            "type": kind, "reason": reason, "message": "two\n lines",
        });
        observed.handle_event(WatchTarget::Events.into(), Event::Applied(raw(&event)));
    }
    let status = fleet_status(&observed, &ObjectKey::new(Kind::Gateway, "n", "web"), &desired, None);
    let message = status.load_balancer_error?;
    Some(message.strip_prefix("the load balancer of Service n/web reports: ").unwrap().to_owned())
}

#[test]
fn port_errors_and_failing_conditions_are_reported_once() {
    let ports =
        json!([{"port": 53, "protocol": "TCP"}, {"port": 53, "protocol": "UDP", "error": "Unsupported"}]);
    let status = json!({
        "loadBalancer": {"ingress": [{"ip": "192.0.2.1", "ports": ports}, {"ip": "192.0.2.2", "ports": ports}]},
        "conditions": [
            {"type": "LoadBalancerPortsError", "status": "True", "reason": "Mixed"},
            {"type": "cilium.io/IPAMRequestSatisfied", "status": "False", "reason": "no_pool", "message": "none"},
            {"type": "OtherError", "status": "False", "reason": "Fine"},
            {"type": "Ready", "status": "True", "reason": "Fine"},
        ],
    });
    assert_eq!(errors(&status, &[]).unwrap(), "port 53/UDP: Unsupported; Mixed; no_pool: none");
}

#[test]
fn a_warning_counts_until_a_later_attempt_succeeds() {
    let failed = "Warning SyncLoadBalancerFailed service-controller 1";
    let (retrying, ensured) = (
        "Normal EnsuringLoadBalancer service-controller 1",
        "Normal EnsuredLoadBalancer service-controller 1",
    );
    let errors_after = |events: &[&str]| errors(&json!({}), events);
    let warning = Some("SyncLoadBalancerFailed: two lines".to_owned());
    assert_eq!(errors_after(&[failed, retrying]), warning);
    assert_eq!(errors_after(&[failed, retrying, ensured]), None);
    assert_eq!(errors_after(&[failed, ensured, failed]), warning);
    assert_eq!(
        errors_after(&[failed, "Normal TopologyAwareHintsEnabled endpoint-slice-controller 1"]),
        warning
    );
    assert_eq!(errors_after(&["Warning FailedToUpdateEndpoint endpoint-controller 1"]), None);
    assert_eq!(
        errors_after(&["Warning SyncLoadBalancerFailed service-controller 2"]),
        None,
        "another Service"
    );
}
