//! Items that this crate exported in 0.1.0 and that have moved.

#[doc(hidden)]
#[deprecated(note = "moved to `portcullis_ads::names`")]
pub use portcullis_ads::names::{address_of, listener as name_of};
#[doc(hidden)]
#[deprecated(note = "moved to `portcullis_ads`")]
pub use portcullis_ads::{
    Audience, Authoriser, Client, DroppedRule, Event, Generation, Held, JsonError, Node, Peer, REDACTED,
    RefusalReason, Resource, ResourceMap, ResourceType, ServeError, Server, Snapshot, Taker, Unreadable,
    Update, Versions, check_json,
};

#[doc(hidden)]
pub mod native {
    #[deprecated(note = "moved to `portcullis_ads`")]
    pub use portcullis_ads::{Received, Refused, refusal};
    #[deprecated(note = "moved to `portcullis_wire`")]
    pub use portcullis_wire::{Assembly, NativeTranslator};
}
