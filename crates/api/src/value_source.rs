//! [`ValueSource`]: whether a text is written in a policy or in a ConfigMap.

use crate::schema::open_enum;

open_enum! {
    /// Where a text, such as a script or a key set, comes from.
    pub enum ValueSource {
        /// The field `inline`.
        Inline = "Inline",
        /// The ConfigMap that `valueRef` names.
        ValueRef = "ValueRef",
    }
}
