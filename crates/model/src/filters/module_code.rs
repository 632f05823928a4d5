//! The downloaded code of a Wasm module or a dynamic module.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The code of a module. It is compared, printed and serialized by its digest alone.
#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ModuleCode {
    sha256: Arc<str>,
    /// Empty in a placeholder, and after deserialization.
    #[serde(skip)]
    bytes: Arc<[u8]>,
}

impl ModuleCode {
    /// Wraps downloaded code. `sha256` must be the digest of `bytes`, in lower-case hexadecimal.
    #[must_use]
    pub fn new(sha256: Arc<str>, bytes: Arc<[u8]>) -> ModuleCode {
        ModuleCode { sha256, bytes }
    }

    /// A placeholder, for commands that show a configuration without serving it.
    #[must_use]
    pub fn not_downloaded() -> ModuleCode {
        ModuleCode::new("not-downloaded".into(), Arc::default())
    }

    /// Whether the code is present. It is absent in a placeholder, and after deserialization.
    #[must_use]
    pub fn is_downloaded(&self) -> bool {
        !self.bytes.is_empty()
    }

    /// The code's SHA-256 digest, in lower-case hexadecimal.
    #[must_use]
    pub fn sha256(&self) -> &Arc<str> {
        &self.sha256
    }

    /// The code.
    #[must_use]
    pub fn bytes(&self) -> &Arc<[u8]> {
        &self.bytes
    }
}

impl PartialEq for ModuleCode {
    fn eq(&self, other: &ModuleCode) -> bool {
        self.sha256 == other.sha256
    }
}

impl Eq for ModuleCode {}

impl fmt::Debug for ModuleCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sha256:{}", self.sha256)
    }
}
