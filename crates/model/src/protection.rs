//! What protects a backend, and whether one protection is weaker than another. All other crates rely on this module
//! for these questions.
//!
//! A *protection* is anything that keeps some requests from a backend, such as authentication or a rate limit. The
//! table in `filters.rs` gives each filter a [`ProtectionCategory`], or none. Different callers need stricter or looser
//! senses of "this filter protects". Each row below is stricter than the row before it:
//!
//! | question about a filter | answered by | needed for |
//! |---|---|---|
//! | Is it a protection, even one that is turned off? | [`Filter::protection_category`] | listing changes |
//! | May it matter that a request skips it? | [`Rule::protections`] | the engines, which fail closed |
//! | Does it stop requests? | [`Filter::enforced_category`], [`Protections`] | finding what is lost |
//! | Does it decide who has access? | [`Filter::is_guard`], [`Protections::access`] | `protectedBy`, exposed backends |
//! | Does it hold even if its service fails? | [`Rule::guaranteed_categories`] | [`Requirements`] |
//!
//! A changed protection is *weaker* if it clearly lets a request pass that it used to stop, or lets a client choose a
//! header that the backend trusts: see [`ProtectionComparer`]. Routine changes do not count as weaker: adding a user, a
//! key or a CA, or raising a limit.
//!
//! [`Filter::protection_category`]: crate::Filter::protection_category
//! [`Filter::enforced_category`]: crate::Filter::enforced_category
//! [`Filter::is_guard`]: crate::Filter::is_guard
//! [`Rule::guaranteed_categories`]: crate::Rule::guaranteed_categories
//! [`Rule::protections`]: crate::Rule::protections

mod authentication_skip;
mod authorization;
mod backend_tls;
mod category;
mod client_address;
mod client_certificates;
mod comparison;
mod exemptions;
mod filters;
mod guarantees;
mod identity_headers;
mod rate_limits;
mod requirements;
mod revocation;
mod rules;
mod set;
mod settings;
mod snippets;

pub use authentication_skip::{AuthenticationSkip, SkippingClients};
pub use backend_tls::Encryption;
pub use category::ProtectionCategory;
pub use comparison::{ProtectionComparer, ProtectionLoss};
pub use exemptions::{Exemptions, list_items};
pub use guarantees::ListenerGuards;
pub use requirements::{Requirement, RequirementError, Requirements};
pub use revocation::OpenRequest;
pub use rules::{ConditionalProtection, Protection};
pub use set::{Access, Protections, Reach};
