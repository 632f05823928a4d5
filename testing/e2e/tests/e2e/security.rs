//! SecurityPolicy, from manifests to responses, on both engines.

mod api_key_auth;
mod attachment;
mod authorization;
mod basic_auth;
mod cors;
mod csrf;
mod ext_auth;
mod forged_credentials;
mod jwt;
mod oidc;
