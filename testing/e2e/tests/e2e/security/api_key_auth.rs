//! API key authentication.
