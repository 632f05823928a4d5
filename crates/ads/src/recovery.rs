//! Recovery from a NACK: what the server needs from the crate that built the rejected resource.
//!
//! After a NACK, Envoy keeps the version that it had. That is not always good enough:
//!
//! - The rejected version may add protection, such as client certificate validation. The old version would go on
//!   serving the same traffic unprotected. So the old version is replaced by one that refuses this traffic.
//! - One bad routing rule or access log would block every other change to its route table or listener. So the resource
//!   is sent again without that rule or log. A rule that is left out in this way is called *dropped*.
//!
//! The server decides when to send a replacement, but cannot build one: that takes the code that translates
//! Portcullis's model to Envoy resources, which is in another crate. That crate implements the traits here.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use envoy_types::pb::envoy::config::route::v3::route_match::PathSpecifier;
use envoy_types::pb::envoy::config::route::v3::{
    DirectResponseAction, Route, RouteConfiguration, RouteMatch, VirtualHost, route,
};

use crate::resource::Resource;
use crate::server::DroppedRule;

/// Rebuilds an Envoy listener that was rejected.
pub trait ListenerRecovery: Any + Send + Sync {
    /// The listener without the access logs that may have caused this NACK. `None` if it has no logs left to remove.
    fn without_logs(&self, nack_message: &str) -> Option<Arc<Resource>>;

    /// Chooses what Envoy should serve after it rejected this listener. `accepted` is the older version that Envoy still
    /// has, or `None` if Envoy received that version on an earlier stream.
    fn fallback(&self, accepted: Option<&Resource>) -> Fallback;
}

/// Rebuilds a route table that was rejected.
pub trait RouteTableRecovery: Any + Send + Sync {
    /// Creates the initial state of the search for faulty rules, for an Envoy that has rejected nothing yet.
    fn isolation(&self) -> Box<dyn RuleIsolation>;
}

/// Finds the rules for which one Envoy rejects one route table. The search sends that Envoy *variants* of the table,
/// which leave out some of the rules, and observes which variants Envoy accepts.
pub trait RuleIsolation: Send {
    /// The variant of `table` to send now. `accepted` is the version that Envoy has, if nothing was sent after it.
    fn variant(&mut self, table: &Arc<Resource>, accepted: Option<&Arc<str>>) -> Arc<Resource>;

    /// Handles the ACK of a version. Returns whether there is another variant to send.
    fn ack(&mut self, version: &str) -> bool;

    /// Handles the NACK of a variant.
    fn nack(&mut self, rejected: &Arc<Resource>, message: &str) -> NackOutcome;

    /// A table to replace the one that Envoy still has, after Envoy rejected a newer table as a whole. There is a
    /// replacement only if the rejected table protects traffic that the older table serves unprotected. The replacement
    /// refuses that traffic.
    fn fail_closed(&self) -> Option<Resource>;

    /// The dropped rules. `None` while the search is running, and if the dropped rules are the same as at the last call.
    fn take_report(&mut self) -> Option<DroppedRulesReport>;

    /// Whether any rule is dropped.
    fn has_dropped_rules(&self) -> bool;

    /// Restores the rules that were dropped for a [temporary](is_temporary) reason, so that Envoy gets them again. Returns
    /// whether there is another variant to send.
    fn retry(&mut self) -> bool;

    /// Continues on a new stream, on which Envoy reports that it has this version.
    fn resume(&mut self, accepted: Option<&str>);
}

/// Whether Envoy rejected a rule only because it is still fetching the rule's dynamic module.
#[must_use]
pub fn is_temporary(nack_message: &str) -> bool {
    nack_message.contains("Remote module not cached; background fetch in progress")
}

/// The result of a NACK of a route table.
#[derive(Debug, PartialEq)]
pub enum NackOutcome {
    /// There is another variant to send.
    Continue,
    /// No single rule is at fault: this table is rejected as a whole.
    TableRejected(Arc<Resource>),
}

/// The rules that are left out of a route table because one Envoy rejected them.
#[derive(Clone)]
pub struct DroppedRulesReport {
    /// The rules, each with Envoy's error message.
    pub rules: Vec<DroppedRule>,
    /// Creates the state of the search for a similar Envoy, which will probably reject the same rules. That Envoy first
    /// gets the table without these rules, and is then sent the rules to see whether it rejects them too.
    pub for_new_proxy: Arc<dyn Fn() -> Box<dyn RuleIsolation> + Send + Sync>,
}

impl PartialEq for DroppedRulesReport {
    fn eq(&self, other: &DroppedRulesReport) -> bool {
        self.rules == other.rules
    }
}

impl fmt::Debug for DroppedRulesReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rules.fmt(f)
    }
}

/// What is served instead of a rejected resource.
#[derive(Clone, Debug)]
pub enum Fallback {
    /// The last accepted version, if there is one.
    LastGood,
    /// The same listener without some access logs, and Envoy's error messages for them.
    WithoutLogs(Arc<Resource>, Arc<str>),
    /// The last accepted version, changed to refuse the traffic that the rejected version was meant to protect.
    Closed(Arc<Resource>),
    /// Nothing: the resource is removed, because its last accepted version is not safe to keep.
    Removed,
}

impl Fallback {
    /// The replacement resource, if one was built.
    pub(crate) fn resource(&self) -> Option<&Arc<Resource>> {
        match self {
            Fallback::WithoutLogs(resource, _) | Fallback::Closed(resource) => Some(resource),
            Fallback::LastGood | Fallback::Removed => None,
        }
    }
}

/// A route table that responds 421 (Misdirected Request) to every request, so that clients retry on a new connection.
/// Among other uses, it takes the place of a removed table, which Envoy goes on using while connections drain.
#[must_use]
pub fn misdirected_table(name: &str) -> RouteConfiguration {
    let response = DirectResponseAction { status: 421, ..DirectResponseAction::default() };
    let path_specifier = Some(PathSpecifier::Prefix(String::new()));
    let route = Route {
        r#match: Some(RouteMatch { path_specifier, ..RouteMatch::default() }),
        action: Some(route::Action::DirectResponse(response)),
        ..Route::default()
    };
    let host = VirtualHost {
        name: "misdirected".to_owned(),
        domains: vec!["*".to_owned()],
        routes: vec![route],
        ..VirtualHost::default()
    };
    RouteConfiguration { name: name.to_owned(), virtual_hosts: vec![host], ..RouteConfiguration::default() }
}
