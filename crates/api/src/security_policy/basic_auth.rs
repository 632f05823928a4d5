//! HTTP Basic authentication.

use std::sync::Arc;

use crate::{references::SecretObjectRef, schema::object};

object! {
    /// HTTP Basic authentication.
    #[derive(Eq)]
    pub struct BasicAuth {
        /// A Secret with an htpasswd file under the key `.htpasswd`.
        pub users: SecretObjectRef,
        /// A header that tells the backend the user name.
        pub forward_username_header as "forwardUsernameHeader": Option<Arc<str>>,
    }
}
