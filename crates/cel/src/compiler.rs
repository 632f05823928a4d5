//! Compiles a CEL expression into a condition that the `cel` crate can evaluate safely.
//!
//! That crate's evaluator recurses without a limit, and panics on some kinds of nodes. So the compiler limits the depth
//! of the tree, and rejects every kind of node that is not known to be safe.
//!
//! It also replaces each use of an attribute with a variable: `request.headers['a'] == 'b'` becomes `@0 == 'b'`. The
//! proxy then supplies only these values, and need not build a map of all headers for each request.

use std::thread;

use cel::IdedExpr;
use cel::common::ast::{CallExpr, Expr, LiteralValue, SelectExpr, operators};
use jiff::SignedDuration;

use crate::attribute::METADATA;
use crate::condition::{ENVIRONMENT, Usage, Variable};
use crate::pattern::Pattern;
use crate::{Attribute, Condition, ConditionError};

/// The maximum length of an expression.
pub(crate) const MAX_BYTES: usize = 2048;
/// The deepest syntax tree. The parser makes a balanced tree of a chain of `&&` or `||`, so long chains stay shallow.
pub(crate) const MAX_DEPTH: usize = 16;
/// The parser's recursion limit, which nested brackets and calls count against.
const MAX_NESTING: u16 = 12;
/// The stack to parse on. At [`MAX_NESTING`], an unoptimized parser needs up to 4 MiB, more than a thread has by
/// default.
const PARSER_STACK_BYTES: usize = 16 << 20;
/// The memory that a compiled regular expression (a pattern) may take, in bytes.
///
/// In an authorization rule, all patterns of the expression share this amount. A policy may have any number of rules,
/// so each rule must stay small.
const MAX_PATTERN_BYTES: usize = 1 << 20;

/// The operators and functions that are left to the `cel` crate's evaluator. The compiler itself handles `has`,
/// `matches` and `duration`.
pub(crate) const FUNCTIONS: &[&str] = &[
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

/// When a condition is evaluated, which decides the attributes that it can read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Before the request is forwarded.
    Request,
    /// When the request or connection is logged.
    Log,
}

/// Parses an expression and passes its tree to `convert`. Both run on a temporary thread, because the caller's stack
/// may be too small for the recursion: see `PARSER_STACK_BYTES`.
pub(crate) fn parse<T: Send>(
    source: &str,
    convert: impl FnOnce(IdedExpr) -> Result<T, ConditionError> + Send,
) -> Result<T, ConditionError> {
    if source.len() > MAX_BYTES {
        return Err(ConditionError::TooLong);
    }

    let outcome = thread::scope(|scope| {
        let builder = thread::Builder::new().name("cel-parser".to_owned()).stack_size(PARSER_STACK_BYTES);
        let parser = builder.spawn_scoped(scope, || parse_on_this_thread(source).and_then(convert)).ok()?;
        parser.join().ok()
    });
    outcome.unwrap_or(Err(ConditionError::ParserFailed))
}

fn parse_on_this_thread(source: &str) -> Result<IdedExpr, ConditionError> {
    let parser = ENVIRONMENT.parser().enable_optional_syntax(false).max_recursion_depth(MAX_NESTING);
    parser.parse(source).map_err(|failure| {
        let message = failure.errors.first().and_then(|error| error.msg.lines().next());
        ConditionError::Syntax(message.unwrap_or_default().to_owned())
    })
}

/// Turns a parsed expression into a condition that the native proxy can evaluate in this phase.
pub(crate) fn compile(mut expression: IdedExpr, phase: Phase) -> Result<Condition, ConditionError> {
    // The patterns of an authorization rule divide `MAX_PATTERN_BYTES` among them. In a log condition, each gets it all.
    let pattern_count = if phase == Phase::Request { patterns(&expression, 0).len().max(1) } else { 1 };
    let mut compiler =
        Compiler { phase, pattern_bytes: MAX_PATTERN_BYTES / pattern_count, variables: Vec::new() };
    compiler.rewrite(&mut expression, 0)?;
    Ok(Condition { expression, variables: compiler.variables })
}

/// Lists the literal patterns of the `matches` calls in a tree, as far as [`Compiler::rewrite`] would reach and compile
/// them. `depth` is the depth of `node`, 0 for the root.
pub(crate) fn patterns(node: &IdedExpr, depth: usize) -> Vec<&str> {
    if depth > MAX_DEPTH {
        return Vec::new();
    }

    let patterns_of = |child| patterns(child, depth + 1);
    match &node.expr {
        Expr::Call(call) if call.func_name == "matches" => {
            call.args.last().and_then(string_literal).into_iter().collect()
        }
        Expr::Call(call) => {
            call.target.as_deref().into_iter().chain(&call.args).flat_map(patterns_of).collect()
        }
        Expr::List(list) => list.elements.iter().flat_map(patterns_of).collect(),
        Expr::Select(select) => patterns_of(&select.operand),
        _ => Vec::new(),
    }
}

struct Compiler {
    phase: Phase,
    /// The memory that each compiled pattern may take, in bytes.
    pattern_bytes: usize,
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
        expand_has(node);

        // Selecting a field, as in `a.b`, needs a map. The only attribute whose value is a map is the dynamic metadata,
        // which is available only before the request is forwarded.
        let has_maps = self.phase == Phase::Request;
        let mut rewrite = |child: &mut IdedExpr| self.rewrite(child, depth + 1);
        match &mut node.expr {
            Expr::Literal(_) => Ok(()),
            Expr::List(list) => list.elements.iter_mut().try_for_each(rewrite),
            Expr::Select(select) if has_maps => rewrite(&mut select.operand),
            Expr::Call(call) if FUNCTIONS.contains(&call.func_name.as_str()) => {
                call.target.as_deref_mut().into_iter().chain(&mut call.args).try_for_each(rewrite)
            }
            Expr::Call(call) => Err(ConditionError::Function(call.func_name.clone())),
            _ => Err(ConditionError::Aggregate),
        }
    }

    /// The node that replaces this one: a variable for a use of an attribute, or a number for a duration. `None` for
    /// other nodes.
    fn replacement(&mut self, node: &IdedExpr) -> Result<Option<Expr>, ConditionError> {
        if let Some(attribute) = attribute(node, self.phase)? {
            return Ok(Some(self.declare_variable(attribute, Usage::Value)));
        }

        let Expr::Call(CallExpr { func_name, target, args }) = &node.expr else { return Ok(None) };
        let (attribute, usage) = match (func_name.as_str(), target.as_deref(), args.as_slice()) {
            // `duration('1s')`
            ("duration", None, [text]) => return string_literal(text).map(nanoseconds_literal).transpose(),
            // `has(request.headers.name)`
            ("has", None, [field]) => (attribute(field, self.phase)?, Usage::Presence),
            // `'name' in request.headers`
            (operators::IN, None, [name, map]) => (map_entry(map, name, self.phase), Usage::Presence),
            // `request.path.matches('^/a')` or `matches(request.path, '^/a')`
            ("matches", Some(subject), [pattern]) | ("matches", None, [subject, pattern]) => {
                let Some(pattern) = string_literal(pattern) else { return Ok(None) };
                let compiled = Pattern::new(pattern, self.pattern_bytes)
                    .ok_or_else(|| ConditionError::Pattern(pattern.to_owned()))?;
                (attribute(subject, self.phase)?, Usage::Matches(compiled))
            }
            _ => return Ok(None),
        };
        Ok(attribute.map(|attribute| self.declare_variable(attribute, usage)))
    }

    /// Declares a variable for one use of an attribute. Its name starts with `@`, which no CEL identifier can.
    fn declare_variable(&mut self, attribute: Attribute, usage: Usage) -> Expr {
        let name = format!("@{}", self.variables.len());
        self.variables.push(Variable { name: name.clone(), attribute, usage });
        Expr::Ident(name)
    }
}

/// Replaces the call `has(a.b)` with the node that tests whether `a` has the field `b`. CEL defines `has` as a macro, but
/// our parser runs without macros.
fn expand_has(node: &mut IdedExpr) {
    if let Expr::Call(CallExpr { func_name, target: None, args }) = &node.expr
        && let ("has", [IdedExpr { expr: Expr::Select(select), .. }]) = (func_name.as_str(), args.as_slice())
    {
        node.expr = Expr::Select(SelectExpr { test: true, ..select.clone() });
    }
}

/// Returns the attribute that a node names, as `request.path` and `request.headers['a']` do.
///
/// Returns `None` if the node is some other expression, whose children may still be attributes. Fails if the node is a
/// name, but not that of an attribute of this phase.
fn attribute(node: &IdedExpr, phase: Phase) -> Result<Option<Attribute>, ConditionError> {
    if let Expr::Call(call) = &node.expr
        && let (operators::INDEX, [map, key]) = (call.func_name.as_str(), call.args.as_slice())
    {
        return Ok(map_entry(map, key, phase));
    }

    let Some(name) = qualified_name(node) else { return Ok(None) };
    let as_entry = || name.rsplit_once('.').and_then(|(map, field)| Attribute::entry(map, field));
    let is_below_metadata = name.strip_prefix(METADATA).is_some_and(|rest| rest.starts_with('.'));
    match Attribute::named(&name).or_else(as_entry) {
        Some(attribute) if attribute.is_available(phase) => Ok(Some(attribute)),
        // A field inside a namespace of the metadata. The namespace is the attribute, and `rewrite` finds it when it
        // descends into this node.
        None if is_below_metadata && phase == Phase::Request => Ok(None),
        None if is_header_map(&name, phase) => Err(ConditionError::HeaderMap(name)),
        _ => Err(ConditionError::Attribute(name)),
    }
}

/// Whether `name` is `request.headers` or `response.headers`, and those headers are available in this phase.
fn is_header_map(name: &str, phase: Phase) -> bool {
    // Availability is the same for every header, so the empty header name stands for all of them.
    name != METADATA && Attribute::entry(name, "").is_some_and(|header| header.is_available(phase))
}

/// The attribute `map[key]`. `None` unless the key is a literal, and the attribute is available in this phase.
fn map_entry(map: &IdedExpr, key: &IdedExpr, phase: Phase) -> Option<Attribute> {
    Attribute::entry(&qualified_name(map)?, string_literal(key)?)
        .filter(|attribute| attribute.is_available(phase))
}

/// Returns the dotted name, such as `request.path`, if the node is one. `None` for any other node.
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

/// The text of a string literal.
fn string_literal(node: &IdedExpr) -> Option<&str> {
    match &node.expr {
        Expr::Literal(LiteralValue::String(text)) => Some(text.inner()),
        _ => None,
    }
}

/// Converts a duration such as `1s` to an integer literal of nanoseconds. The `cel` crate's own duration type is not
/// used, because enabling it would link a time zone database into the binary.
fn nanoseconds_literal(text: &str) -> Result<Expr, ConditionError> {
    let invalid = || ConditionError::Duration(text.to_owned());
    let duration: SignedDuration = text.parse().map_err(|_| invalid())?;
    let nanoseconds = i64::try_from(duration.as_nanos()).map_err(|_| invalid())?;
    Ok(Expr::Literal(LiteralValue::Int(nanoseconds.into())))
}
