//! A compiled condition, and its evaluation.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use cel::{Context, Env, IdedExpr, Value};
use regex_automata::nfa::thompson::NFA;
use serde_json::Value as Json;

use crate::compiler::{self, MAX_BYTES, MAX_DEPTH, Phase};
use crate::pattern::Pattern;
use crate::{Attribute, AttributeValue};

/// CEL's standard functions. The macros are left out, because most of them are loops, such as `all` and `map`.
pub(crate) static ENVIRONMENT: LazyLock<Arc<Env>> = LazyLock::new(|| Arc::new(Env::default().with_stdlib()));

/// Why an expression cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConditionError {
    /// The expression exceeds the size limit.
    #[error("the expression is longer than {MAX_BYTES} bytes")]
    TooLong,
    /// The expression's operators or calls exceed the depth limit.
    #[error("the expression is more than {MAX_DEPTH} operations deep")]
    TooDeep,
    /// The expression is not CEL, or its brackets are nested too deeply. Holds the parser's first message.
    #[error("the expression cannot be parsed: {0}")]
    Syntax(String),
    /// The parser's thread could not be started, or did not finish.
    #[error("the parser could not be run")]
    ParserFailed,
    /// The expression names an attribute that is not an [`Attribute`], or that is not available when it is evaluated.
    #[error("the attribute {0} is not supported")]
    Attribute(String),
    /// The expression calls an unknown function, or a known one in an unsupported form.
    #[error("this use of {0}() is not supported")]
    Function(String),
    /// The expression uses a header map other than to look up a literal name.
    #[error("{0} can only be used with a literal header name")]
    HeaderMap(String),
    /// The expression constructs or selects from a map or message.
    #[error("maps and messages are not supported")]
    Aggregate,
    /// A pattern is invalid or too large.
    #[error("the pattern {0:?} is invalid or too large")]
    Pattern(String),
    /// A duration is invalid or too large.
    #[error("the duration {0:?} is invalid")]
    Duration(String),
}

/// A CEL expression that is true or false for a request or connection.
#[derive(Debug)]
pub struct Condition {
    /// The expression, with a variable in place of each use of an attribute.
    pub(crate) expression: IdedExpr,
    pub(crate) variables: Vec<Variable>,
}

/// One use of an attribute.
#[derive(Debug)]
pub(crate) struct Variable {
    pub(crate) name: String,
    pub(crate) attribute: Attribute,
    pub(crate) usage: Usage,
}

/// What a variable holds.
#[derive(Debug)]
pub(crate) enum Usage {
    /// The attribute's value.
    Value,
    /// Whether the attribute has a value.
    Presence,
    /// Whether the attribute's value contains a match of this regular expression.
    Matches(Pattern),
}

impl Condition {
    /// Compiles an expression that is evaluated when a request or connection is logged.
    ///
    /// # Errors
    /// If it is invalid, exceeds a limit, or uses an attribute or function that is not supported.
    pub fn new(source: &str) -> Result<Condition, ConditionError> {
        compiler::parse(source, |tree| compiler::compile(tree, Phase::Log))
    }

    /// The attributes that the condition reads, possibly with repetitions.
    pub fn attributes(&self) -> impl Iterator<Item = &Attribute> {
        self.variables.iter().map(|variable| &variable.attribute)
    }

    /// Whether the condition is true. As in Envoy, a failed evaluation counts as false. It fails, for example, if it needs
    /// an attribute for which `value_of` returns `None`.
    pub fn holds(&self, value_of: impl Fn(&Attribute) -> Option<AttributeValue>) -> bool {
        self.evaluate(value_of) == Some(true)
    }

    /// The condition's value. `None` if its evaluation fails or does not give a boolean.
    pub fn evaluate(&self, value_of: impl FnMut(&Attribute) -> Option<AttributeValue>) -> Option<bool> {
        // The closure allows every regular expression search.
        self.evaluate_within(|_, _| true, value_of)
    }

    /// Like [`evaluate`](Self::evaluate), but lets the caller refuse regular expression searches that would take too long.
    /// `may_search` is asked before each search, with the pattern and the text. If it refuses, that `matches` call fails.
    pub fn evaluate_within(
        &self,
        may_search: fn(&NFA, &[u8]) -> bool,
        mut value_of: impl FnMut(&Attribute) -> Option<AttributeValue>,
    ) -> Option<bool> {
        let mut context = Context::with_env(Arc::clone(&ENVIRONMENT));
        for Variable { name, attribute, usage } in &self.variables {
            if let Some(value) = usage.apply(value_of(attribute), may_search) {
                context.add_variable_from_value(name, value);
            }
        }
        match context.resolve(&self.expression) {
            Ok(Value::Bool(value)) => Some(value),
            _ => None,
        }
    }
}

impl Usage {
    /// The value of a variable, given that of its attribute. `None` leaves the variable undefined, so that reading it
    /// is an error.
    fn apply(&self, value: Option<AttributeValue>, may_search: fn(&NFA, &[u8]) -> bool) -> Option<Value> {
        match (self, value) {
            (Usage::Presence, value) => Some(Value::Bool(value.is_some())),
            (Usage::Value, Some(AttributeValue::Text(text))) => Some(text.into()),
            (Usage::Value, Some(AttributeValue::Number(number))) => Some(Value::Int(number)),
            (Usage::Value, Some(AttributeValue::Duration(duration))) => {
                duration.as_nanos().try_into().ok().map(Value::Int)
            }
            (Usage::Value, Some(AttributeValue::Json(json))) => Some(from_json(json)),
            (Usage::Matches(pattern), Some(AttributeValue::Text(text))) => {
                pattern.search(&text, may_search).map(Value::Bool)
            }
            (Usage::Value, None) | (Usage::Matches(_), _) => None,
        }
    }
}

/// Converts JSON to a CEL value. As in a protobuf `Struct`, every number is a double.
fn from_json(json: Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Bool(value),
        Json::Number(number) => number.as_f64().map_or(Value::Null, Value::Float),
        Json::String(text) => text.into(),
        Json::Array(items) => Value::List(Arc::new(items.into_iter().map(from_json).collect())),
        Json::Object(fields) => {
            fields.into_iter().map(|(key, value)| (key, from_json(value))).collect::<HashMap<_, _>>().into()
        }
    }
}

#[cfg(test)]
mod tests;
