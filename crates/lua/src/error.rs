//! Why a script failed.

use std::time::Duration;

use crate::limits::MAX_MESSAGE_BYTES;

/// Why a script failed. The text is meant for its author.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScriptError {
    /// The script is not Lua source code.
    #[error("{0}")]
    Syntax(String),
    /// The script has no function to call.
    #[error("the script defines neither envoy_on_request nor envoy_on_response")]
    NoEntryPoint,
    /// The script raised an error, or gave a function an invalid argument.
    #[error("{0}")]
    Runtime(String),
    /// The script called a function that the sandbox does not have. The text names the function.
    #[error("{0}")]
    Unavailable(String),
    /// The script called a function that the sandbox has only on Envoy. The text names the function.
    #[error("{0}")]
    EnvoyOnly(String),
    /// The script exceeded [`Limits::steps`](crate::Limits::steps).
    #[error("the script exceeded its limit of {0} steps")]
    Steps(u64),
    /// The script exceeded [`Limits::time`](crate::Limits::time).
    #[error("the script exceeded its time limit of {0:?}")]
    Time(Duration),
    /// The script exceeded [`Limits::memory_bytes`](crate::Limits::memory_bytes).
    #[error("the script exceeded its memory limit")]
    Memory,
    /// The script recursed too deeply through library functions.
    #[error("the script exceeded its stack limit")]
    Stack,
}

impl ScriptError {
    pub(crate) fn is_limit(&self) -> bool {
        matches!(self, Self::Steps(_) | Self::Time(_) | Self::Memory | Self::Stack)
    }
}

impl From<mlua::Error> for ScriptError {
    fn from(error: mlua::Error) -> ScriptError {
        match error {
            mlua::Error::CallbackError { cause, .. } => (*cause).clone().into(),
            mlua::Error::MemoryError(_) => ScriptError::Memory,
            mlua::Error::SyntaxError { message, .. } => ScriptError::Syntax(printable(message.as_bytes())),
            mlua::Error::RuntimeError(message) => ScriptError::Runtime(printable(message.as_bytes())),
            error => match error.downcast_ref::<ScriptError>() {
                Some(error) => error.clone(),
                None => ScriptError::Runtime(error.to_string()),
            },
        }
    }
}

/// Makes text from a script safe for a log or a status message: one line, of limited length.
pub(crate) fn printable(text: &[u8]) -> String {
    String::from_utf8_lossy(text.get(..MAX_MESSAGE_BYTES).unwrap_or(text)).replace(char::is_control, " ")
}
