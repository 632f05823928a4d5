//! The proxies' log levels.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::json;

use crate::schema::{object, open_enum};

object! {
    /// The proxies' log levels.
    #[derive(Eq)]
    pub struct Logging {
        /// The level of each component. `default` applies to those that are not listed.
        pub level: BTreeMap<Arc<str>, LogLevel> = json!({"default": "warn"}),
    }
}

open_enum! {
    /// Log levels.
    pub enum LogLevel {
        /// Everything.
        Trace = "trace",
        /// Debugging details.
        Debug = "debug",
        /// Normal events.
        Info = "info",
        /// Warnings.
        Warn = "warn",
        /// Errors.
        Error = "error",
        /// Fatal errors.
        Critical = "critical",
        /// Nothing.
        Off = "off",
    }
}
