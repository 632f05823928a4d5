//! Reason codes. They are defined in the model, because filters and telemetry use them too.

pub use portcullis_model::Reason;
