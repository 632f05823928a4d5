//! Finds out which listener of a port gets the requests for a host.
//!
//! Only the listener with the most specific matching hostname gets a request. A route on a broader listener is then
//! unreachable for that host, which the lints must take into account.

use std::collections::BTreeMap;

use portcullis_model::{HostPattern, Listener, Port};
use portcullis_routing::Scheme;

/// The HTTP and HTTPS listeners of a port.
pub(super) struct ListenersByHost<'m>(BTreeMap<(Scheme, HostPattern), &'m Listener>);

impl<'m> ListenersByHost<'m> {
    pub(super) fn new(port: &'m Port) -> Self {
        let mut by_host = BTreeMap::new();
        for listener in &port.listeners {
            if let Some(scheme) = Scheme::of(&listener.protocol) {
                by_host.insert((scheme, listener.hostname.clone()), &**listener);
            }
        }
        ListenersByHost(by_host)
    }

    /// The more specific listener that gets all of these hosts in place of `listener`, if there is one.
    ///
    /// Source: the Gateway API's conformance test GatewayHTTPListenerIsolation.
    pub(super) fn more_specific_than(
        &self,
        listener: &Listener,
        hosts: &HostPattern,
    ) -> Option<&'m Listener> {
        let scheme = Scheme::of(&listener.protocol)?;

        // `covering` yields the patterns that match these hosts, most specific first. Stop on reaching `listener`'s
        // own.
        let mut more_specific = hosts.covering().take_while(|hostname| *hostname != listener.hostname);
        more_specific.find_map(|hostname| self.0.get(&(scheme, hostname)).copied())
    }
}
