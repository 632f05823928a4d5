//! Diagnostics: what is wrong, where, and what to do about it, as values.

mod capped;

pub use crate::deprecated::diagnostic::*;
pub use capped::{CappedDiagnostics, counter_with_separators, with_separators};

use std::{fmt, path::PathBuf, sync::Arc};

use crate::{field_path::FieldPath, names::ObjectKey, unsupported::Target};

/// The severity of a diagnostic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// Worth knowing; nothing needs to change.
    Info,
    /// Something has no effect, or may be surprising.
    Warning,
    /// Something is rejected or will not be served.
    Error,
}

impl Severity {
    /// `info`, `warning` or `error`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// One kind of diagnostic. Conditions, `check`, logs and `docs/reference/diagnostics.md` are all rendered from
/// these rules.
///
/// Codes are stable: `PC01xx` files and YAML, `PC02xx` admission, `PC03xx` Gateways and listeners,
/// `PC04xx` routes, `PC05xx` backends and grants, `PC06xx` TLS, `PC07xx` lint, `PC08xx` engines.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct Rule {
    /// The stable code, such as `PC0203`.
    pub code: &'static str,
    /// The severity of the rule's diagnostics.
    pub severity: Severity,
    /// A short, generic description of the problem.
    pub summary: &'static str,
    /// What to do about the problem.
    pub hint: &'static str,
}

/// The code of an expired certificate, which both the lint and the controller's log report.
pub const CERTIFICATE_EXPIRED_CODE: &str = "PC0710";

/// A position in the user's files.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The file, or `-` for standard input.
    pub file: Arc<PathBuf>,
    /// The line, from 1.
    pub line: u32,
    /// The column in characters, from 1.
    pub column: u32,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.file.display(), self.line, self.column)
    }
}

/// A document's identifying fields, when they do not make an [`ObjectKey`] because its kind is unknown or it has no
/// name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Document {
    /// `apiVersion`.
    pub api_version: Option<String>,
    /// `kind`.
    pub kind: Option<String>,
    /// `metadata.namespace`.
    pub namespace: Option<String>,
    /// `metadata.name`.
    pub name: Option<String>,
    /// The objects that the document targets as a policy would, limited to kinds that we serve. They let us warn that
    /// such a document has no effect on them.
    pub targets: Vec<Target>,
}

impl fmt::Display for Document {
    /// Formatted like an object's key, as far as possible: `HTTPRoutes/edge/web`, `Gateway`, or empty.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(kind) = &self.kind else { return Ok(()) };
        f.write_str(kind)?;
        let Some(name) = &self.name else { return Ok(()) };
        match &self.namespace {
            Some(namespace) => write!(f, "/{namespace}/{name}"),
            None => write!(f, "/{name}"),
        }
    }
}

/// One problem or note.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The rule that the diagnostic is an instance of.
    pub rule: &'static Rule,
    /// The object that the diagnostic is about, if that could be identified.
    pub object: Option<ObjectKey>,
    /// The document's identifying fields, if no object could be identified.
    pub document: Option<Box<Document>>,
    /// The field that the diagnostic is about; [`FieldPath::ROOT`] for the object itself.
    pub path: FieldPath,
    /// The details, in one line.
    pub message: String,
    /// A hint that is more specific than the rule's.
    pub hint: Option<String>,
    /// The position in a file, filled in by the file reader.
    pub position: Option<Position>,
    /// For the summary entry of a [`CappedDiagnostics`] list, the number of diagnostics that it stands for.
    /// Otherwise 0.
    pub omitted: usize,
}

impl Diagnostic {
    /// Creates a diagnostic for a field, without an object or position.
    pub fn new(rule: &'static Rule, path: FieldPath, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { rule, object: None, document: None, path, message, hint: None, position: None, omitted: 0 }
    }

    /// Sets the object.
    #[must_use]
    pub fn about(mut self, object: ObjectKey) -> Self {
        self.object = Some(object);
        self
    }

    /// Sets a hint that is more specific than the rule's.
    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the position.
    #[must_use]
    pub fn at(mut self, position: Position) -> Self {
        self.position = Some(position);
        self
    }

    /// The object's key, or else the document's identifying fields.
    pub fn subject(&self) -> Option<String> {
        let document = || self.document.as_ref().map(ToString::to_string).filter(|text| !text.is_empty());
        self.object.as_ref().map(ToString::to_string).or_else(document)
    }

    /// The rule's severity.
    pub const fn severity(&self) -> Severity {
        self.rule.severity
    }

    /// Whether the diagnostic is an error.
    pub fn is_error(&self) -> bool {
        self.rule.severity == Severity::Error
    }

    /// The specific hint, or else the rule's.
    pub fn hint(&self) -> &str {
        self.hint.as_deref().unwrap_or(self.rule.hint)
    }
}

impl fmt::Display for Diagnostic {
    /// `error[PC0203] Gateway/default/web spec.listeners: message`, in one line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}[{}]", self.rule.severity, self.rule.code)?;
        if let Some(subject) = self.subject() {
            write!(f, " {subject}")?;
        }
        if !self.path.is_root() {
            write!(f, " {}", self.path)?;
        }
        write!(f, ": {}", self.message)
    }
}
