//! Forged credentials, which both engines refuse.
