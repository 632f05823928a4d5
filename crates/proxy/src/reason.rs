//! Reason codes, which say in logs and metrics why a request or connection has ended. They are defined in
//! `portcullis-model`, because filters and telemetry use them too.

pub use portcullis_model::Reason;
