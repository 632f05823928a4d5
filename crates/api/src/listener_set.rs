//! [`ListenerSet`].

use serde_json::json;

use crate::{
    cel::listeners,
    listener::{Listener, ListenerStatus, MAX_LISTENERS},
    references::ParentGatewayRef,
    resource::resource,
    schema::{RequiredField, object},
    status::{Condition, MAX_CONDITIONS, pending_conditions},
};

resource! {
    /// Additional listeners for a Gateway, possibly from another namespace.
    pub struct ListenerSet: ListenerSet {
        spec: ListenerSetSpec,
        status: ListenerSetStatus = json!({"conditions": pending_conditions(&["Accepted", "Programmed"])}),
    }
}

object! {
    /// The spec of a ListenerSet.
    #[derive(Eq)]
    pub struct ListenerSetSpec {
        /// The Gateway.
        pub parent_ref as "parentRef": ParentGatewayRef => parents,
        /// The listeners that are added to the Gateway.
        pub listeners: Vec<Listener> [
            .items(1, MAX_LISTENERS)
            .unique_by(&["name"])
            .rules(listeners::SET_LISTENERS)
        ] = RequiredField,
    }
}

object! {
    /// The status of a ListenerSet.
    #[derive(Eq, Default)]
    pub struct ListenerSetStatus {
        /// The ListenerSet's conditions.
        pub conditions: Vec<Condition> [
            .max_items(MAX_CONDITIONS)
            .unique_by(&["type"])

        ] = pending_conditions(&["Accepted", "Programmed"]),
        /// The status of each listener.
        pub listeners: Vec<ListenerStatus> [.max_items(MAX_LISTENERS).unique_by(&["name"])],
    }
}
