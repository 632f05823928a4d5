//! Basic authentication.
