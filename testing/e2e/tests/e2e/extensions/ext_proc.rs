//! External processing.
