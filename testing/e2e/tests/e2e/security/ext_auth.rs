//! External authorization from a SecurityPolicy.
