//! CORS from a SecurityPolicy.
