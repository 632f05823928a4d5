//! OIDC authentication.
