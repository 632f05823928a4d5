//! Items that this crate exported in 0.1.0 and that have moved.

use std::collections::BTreeMap;
use std::sync::Arc;

#[doc(hidden)]
#[deprecated(note = "moved to `portcullis_ads::names`")]
pub use portcullis_ads::names::{address_of, listener as name_of};
#[doc(hidden)]
#[deprecated(note = "moved to `portcullis_ads`")]
pub use portcullis_ads::{
    Audience, Client, DroppedRule, Event, Generation, JsonError, Node, Peer, REDACTED, Resource,
    ResourceType, ServeError, Server, Snapshot, Update, Versions, check_json,
};

#[doc(hidden)]
#[deprecated(note = "replaced by `portcullis_ads::ResourceMap`, which converts from it")]
pub type ResourceMap = BTreeMap<Arc<str>, Arc<Resource>>;

#[doc(hidden)]
#[deprecated(note = "renamed to `portcullis_ads::NodeAuthorizer`")]
pub type Authoriser = portcullis_ads::NodeAuthorizer;

#[doc(hidden)]
#[deprecated(note = "renamed to `portcullis_ads::UpdateHandler`")]
pub use portcullis_ads::UpdateHandler as Taker;

#[doc(hidden)]
#[deprecated(note = "renamed to `portcullis_ads::NackReason`")]
pub use portcullis_ads::NackReason as RefusalReason;

#[doc(hidden)]
#[deprecated(note = "renamed to `portcullis_ads::CacheFileError`")]
pub use portcullis_ads::CacheFileError as Unreadable;

#[doc(hidden)]
#[deprecated(note = "renamed to `portcullis_ads::ResourceCache`")]
pub type Held = portcullis_ads::ResourceCache;

#[doc(hidden)]
pub mod native {
    #[deprecated(note = "moved to `portcullis_wire`")]
    pub use portcullis_wire::NativeTranslator;

    #[deprecated(note = "renamed to `portcullis_ads::nack_message`")]
    pub use portcullis_ads::nack_message as refusal;

    #[deprecated(note = "renamed to `portcullis_ads::ReceivedResource`")]
    pub type Received = portcullis_ads::ReceivedResource;

    #[deprecated(note = "renamed to `portcullis_ads::RejectedResource`")]
    pub type Refused = portcullis_ads::RejectedResource;

    #[deprecated(note = "renamed to `portcullis_wire::ModelAssembler`")]
    pub type Assembly = portcullis_wire::ModelAssembler;
}
