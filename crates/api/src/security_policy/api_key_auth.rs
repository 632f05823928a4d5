//! Authentication by API key.

use std::sync::Arc;

use crate::{
    cel::security as rules,
    references::SecretObjectRef,
    schema::{RequiredField, object},
};

object! {
    /// Authentication by API key.
    #[derive(Eq)]
    pub struct ApiKeyAuth {
        /// Secrets whose keys are client IDs and whose values are their API keys.
        pub credential_refs as "credentialRefs": Vec<SecretObjectRef> = RequiredField,
        /// Where requests carry the API key. The first source with a value counts.
        pub extract_from as "extractFrom": Vec<ExtractFrom> [.min_items(1)] = RequiredField,
        /// A header that tells the backend the client ID.
        pub forward_client_id_header as "forwardClientIDHeader": Option<Arc<str>>,
        /// Whether the API key is removed from the request.
        pub sanitize: Option<bool>,
    }
}

object! {
    /// Sources of an API key. Exactly one of the lists has entries.
    #[derive(Eq)]
    pub struct ExtractFrom {
        /// Header names.
        pub headers: Vec<Arc<str>> [.min_items(1).min_length(1)],
        /// Query parameter names.
        pub params: Vec<Arc<str>> [.min_items(1).min_length(1)],
        /// Cookie names.
        pub cookies: Vec<Arc<str>> [.min_items(1).min_length(1)],
    }
    rules &[&rules::ONE_KEY_SOURCE]
}
