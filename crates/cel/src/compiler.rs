//! Parses an expression, rejects what is not supported, and replaces attributes with variables.
//!
//! The `cel` crate's evaluator recurses without a limit, and panics on some kinds of nodes. Only the kinds that are
//! accepted here reach it.

use std::thread;

use cel::IdedExpr;
use cel::common::ast::{CallExpr, Expr, LiteralValue, operators};
use jiff::SignedDuration;
use regex::RegexBuilder;

use crate::condition::{ENVIRONMENT, Usage, Variable};
use crate::{Attribute, Condition, ConditionError};

/// The longest expression.
pub(crate) const MAX_BYTES: usize = 2048;
/// The deepest syntax tree. Chains of `&&` or `||` are balanced, so they add little.
pub(crate) const MAX_DEPTH: usize = 16;
/// The parser's recursion limit, which nested brackets and calls count against.
const MAX_NESTING: u16 = 12;
/// The stack to parse on. At [`MAX_NESTING`], an unoptimized parser needs up to 4 MiB, more than a thread has by
/// default.
const PARSER_STACK_BYTES: usize = 16 << 20;
/// The largest compiled pattern.
const MAX_PATTERN_BYTES: usize = 1 << 20;

/// The operators and functions that the library evaluates.
const FUNCTIONS: &[&str] = &[
    operators::CONDITIONAL,
    operators::LOGICAL_AND,
    operators::LOGICAL_OR,
    operators::LOGICAL_NOT,
    operators::EQUALS,
    operators::NOT_EQUALS,
    operators::LESS,
    operators::LESS_EQUALS,
    operators::GREATER,
    operators::GREATER_EQUALS,
    operators::ADD,
    operators::SUBSTRACT,
    operators::MULTIPLY,
    operators::DIVIDE,
    operators::MODULO,
    operators::NEGATE,
    operators::INDEX,
    operators::IN,
    "contains",
    "startsWith",
    "endsWith",
    "size",
    "int",
    "uint",
    "double",
    "string",
];

pub(crate) fn compile(source: &str) -> Result<Condition, ConditionError> {
    if source.len() > MAX_BYTES {
        return Err(ConditionError::TooLong);
    }
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("cel-parser".to_owned()).stack_size(PARSER_STACK_BYTES);
        builder.spawn_scoped(scope, || parse_and_rewrite(source)).ok()?.join().ok()
    })
    .unwrap_or(Err(ConditionError::ParserFailed))
}

fn parse_and_rewrite(source: &str) -> Result<Condition, ConditionError> {
    let parser = ENVIRONMENT.parser().enable_optional_syntax(false).max_recursion_depth(MAX_NESTING);
    let mut expression = parser.parse(source).map_err(|failure| {
        let message = failure.errors.first().and_then(|error| error.msg.lines().next());
        ConditionError::Syntax(message.unwrap_or_default().to_owned())
    })?;
    let mut compiler = Compiler::default();
    compiler.rewrite(&mut expression, 0)?;
    Ok(Condition { expression, variables: compiler.variables })
}

#[derive(Default)]
struct Compiler {
    variables: Vec<Variable>,
}

impl Compiler {
    /// Replaces attributes in the tree with variables, and fails on any node that is not supported.
    fn rewrite(&mut self, node: &mut IdedExpr, depth: usize) -> Result<(), ConditionError> {
        if depth > MAX_DEPTH {
            return Err(ConditionError::TooDeep);
        }
        if let Some(replacement) = self.replacement(node)? {
            node.expr = replacement;
            return Ok(());
        }
        let rewrite = |child: &mut IdedExpr| self.rewrite(child, depth + 1);
        match &mut node.expr {
            Expr::Literal(_) => Ok(()),
            Expr::List(list) => list.elements.iter_mut().try_for_each(rewrite),
            Expr::Call(call) if FUNCTIONS.contains(&call.func_name.as_str()) => {
                call.target.as_deref_mut().into_iter().chain(&mut call.args).try_for_each(rewrite)
            }
            Expr::Call(call) => Err(ConditionError::Function(call.func_name.clone())),
            _ => Err(ConditionError::Aggregate),
        }
    }

    /// What replaces a use of an attribute, or a duration. `None` for other nodes.
    fn replacement(&mut self, node: &IdedExpr) -> Result<Option<Expr>, ConditionError> {
        if let Some(attribute) = attribute(node)? {
            return Ok(Some(self.variable(attribute, Usage::Value)));
        }
        let Expr::Call(CallExpr { func_name, target, args }) = &node.expr else { return Ok(None) };
        let (attribute, usage) = match (func_name.as_str(), target.as_deref(), args.as_slice()) {
            ("duration", None, [text]) => return literal(text).map(nanoseconds).transpose(),
            ("has", None, [field]) => (attribute(field)?, Usage::Presence),
            (operators::IN, None, [name, map]) => (header(map, name), Usage::Presence),
            ("matches", Some(subject), [pattern]) | ("matches", None, [subject, pattern]) => {
                let Some(pattern) = literal(pattern) else { return Ok(None) };
                let compiled = RegexBuilder::new(pattern).size_limit(MAX_PATTERN_BYTES).build();
                let compiled = compiled.map_err(|_| ConditionError::Pattern(pattern.to_owned()))?;
                (attribute(subject)?, Usage::Matches(compiled))
            }
            _ => return Ok(None),
        };
        Ok(attribute.map(|attribute| self.variable(attribute, usage)))
    }

    /// Declares a variable for one use of an attribute. Its name starts with `@`, which no CEL identifier can.
    fn variable(&mut self, attribute: Attribute, usage: Usage) -> Expr {
        let name = format!("@{}", self.variables.len());
        self.variables.push(Variable { name: name.clone(), attribute, usage });
        Expr::Ident(name)
    }
}

/// The attribute that a node names. `None` if it is neither a name nor a header lookup.
fn attribute(node: &IdedExpr) -> Result<Option<Attribute>, ConditionError> {
    if let Expr::Call(call) = &node.expr
        && let (operators::INDEX, [map, name]) = (call.func_name.as_str(), call.args.as_slice())
    {
        return Ok(header(map, name));
    }
    let Some(name) = qualified_name(node) else { return Ok(None) };
    let as_header = || name.rsplit_once('.').and_then(|(map, field)| Attribute::header(map, field));
    match Attribute::named(&name).or_else(as_header) {
        None if Attribute::header(&name, "").is_some() => Err(ConditionError::HeaderMap(name)),
        None => Err(ConditionError::Attribute(name)),
        found => Ok(found),
    }
}

fn header(map: &IdedExpr, name: &IdedExpr) -> Option<Attribute> {
    Attribute::header(&qualified_name(map)?, literal(name)?)
}

/// A name such as `request.path`.
fn qualified_name(mut node: &IdedExpr) -> Option<String> {
    let mut segments = Vec::new();
    while let Expr::Select(select) = &node.expr {
        segments.push(select.field.as_str());
        node = &select.operand;
    }
    let Expr::Ident(root) = &node.expr else { return None };
    segments.push(root);
    segments.reverse();
    Some(segments.join("."))
}

fn literal(node: &IdedExpr) -> Option<&str> {
    match &node.expr {
        Expr::Literal(LiteralValue::String(text)) => Some(text.inner()),
        _ => None,
    }
}

/// Durations are evaluated as nanoseconds, because the library's own type links a time zone database.
fn nanoseconds(text: &str) -> Result<Expr, ConditionError> {
    let duration = text.parse::<SignedDuration>().ok();
    let nanoseconds = duration.and_then(|duration| i64::try_from(duration.as_nanos()).ok());
    let nanoseconds = nanoseconds.ok_or_else(|| ConditionError::Duration(text.to_owned()))?;
    Ok(Expr::Literal(LiteralValue::Int(nanoseconds.into())))
}
