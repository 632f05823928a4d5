//! The names of earlier releases, for code that still uses them.

use portcullis_controller_core::conditions::ObjectStatus;
use serde_json::Value;

use super::statuses::StatusList;
use crate::EffectivePolicies;
use crate::render::Paint;

#[doc(hidden)]
#[deprecated(note = "use `StatusList`")]
pub fn statuses_json(items: &[ObjectStatus]) -> Value {
    StatusList::new(items).json()
}

#[doc(hidden)]
#[deprecated(note = "use `StatusList`")]
pub fn statuses_json_with_policies(items: &[ObjectStatus], policies: &EffectivePolicies) -> Value {
    StatusList::new(items).policies(policies).json()
}

#[doc(hidden)]
#[deprecated(note = "use `StatusList`")]
pub fn statuses_text(items: &[ObjectStatus], paint: Paint) -> String {
    StatusList::new(items).text(paint)
}

#[doc(hidden)]
#[deprecated(note = "use `StatusList`")]
pub fn statuses_text_with_policies(
    items: &[ObjectStatus],
    policies: &EffectivePolicies,
    paint: Paint,
) -> String {
    StatusList::new(items).policies(policies).text(paint)
}
