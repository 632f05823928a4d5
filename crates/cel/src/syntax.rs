//! The syntax tree of an expression, for Envoy, whose CEL matcher takes no source text.

use cel::IdedExpr;
use cel::common::ast::{CallExpr, Expr, LiteralValue, operators};

use crate::ConditionError;
use crate::compiler::{FUNCTIONS, MAX_DEPTH};

/// The functions that Envoy evaluates, besides [`FUNCTIONS`].
const ENVOY_FUNCTIONS: [&str; 3] = ["matches", "duration", "timestamp"];

/// A node of the syntax tree. It mirrors the message `cel.expr.Expr`.
#[derive(Clone, Debug, PartialEq)]
pub enum SyntaxNode {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// An integer literal.
    Int(i64),
    /// An unsigned integer literal.
    Uint(u64),
    /// A floating point literal.
    Double(f64),
    /// A string literal.
    String(String),
    /// A bytes literal.
    Bytes(Vec<u8>),
    /// A name, such as `request`.
    Identifier(String),
    /// A list literal.
    List(Vec<SyntaxNode>),
    /// `operand.field`.
    Select {
        /// The map or message.
        operand: Box<SyntaxNode>,
        /// The name of the field.
        field: String,
        /// Whether only its presence is tested: `has(operand.field)`.
        test_only: bool,
    },
    /// A function call or an operator.
    Call {
        /// The name, such as `size` or `_==_`.
        function: String,
        /// The receiver of `target.function(arguments)`.
        target: Option<Box<SyntaxNode>>,
        /// The arguments or operands.
        arguments: Vec<SyntaxNode>,
    },
}

impl SyntaxNode {
    /// Converts the `cel` crate's tree, and fails on what Envoy would reject. `depth` is that of `node`, 0 for the root.
    pub(crate) fn new(node: &IdedExpr, depth: usize) -> Result<SyntaxNode, ConditionError> {
        if depth > MAX_DEPTH {
            return Err(ConditionError::TooDeep);
        }
        let child = |node: &IdedExpr| SyntaxNode::new(node, depth + 1);
        match &node.expr {
            Expr::Literal(value) => Ok(literal(value)),
            Expr::Ident(name) => Ok(SyntaxNode::Identifier(name.clone())),
            Expr::List(list) => {
                list.elements.iter().map(child).collect::<Result<_, _>>().map(SyntaxNode::List)
            }
            Expr::Select(select) => Ok(SyntaxNode::Select {
                operand: Box::new(child(&select.operand)?),
                field: select.field.clone(),
                test_only: select.test,
            }),
            Expr::Call(CallExpr { func_name, target, args }) => {
                let target = target.as_deref().map(child).transpose()?;
                let arguments = args.iter().map(child).collect::<Result<_, _>>()?;
                call_node(func_name, target, arguments)
            }
            _ => Err(ConditionError::Aggregate),
        }
    }

    /// `!self`.
    #[must_use]
    pub fn negated(self) -> SyntaxNode {
        SyntaxNode::Call { function: operators::LOGICAL_NOT.to_owned(), target: None, arguments: vec![self] }
    }

    /// Whether the node's value may depend on the request's path.
    pub(crate) fn reads_path(&self) -> bool {
        if let Some((operand, key)) = self.as_member_access() {
            if operand.is_request() {
                // The map of all headers includes `:path`.
                return matches!(key, "path" | "url_path" | "headers");
            }
            if operand.is_request_headers() {
                return key.eq_ignore_ascii_case(":path");
            }
        }

        match self {
            SyntaxNode::Select { operand, .. } => operand.reads_path(),
            SyntaxNode::List(items) => items.iter().any(SyntaxNode::reads_path),
            SyntaxNode::Call { function, target, arguments } => match arguments.as_slice() {
                // `name in request.headers` reads no header's value, so only the expression `name` can read the path.
                [name, map] if function == operators::IN && map.is_request_headers() => name.reads_path(),
                _ => target.as_deref().into_iter().chain(arguments).any(SyntaxNode::reads_path),
            },
            // The whole `request` includes the path.
            _ => self.is_request(),
        }
    }

    /// Whether the node or any below it is the top-level name `variable`, such as `source`.
    pub(crate) fn reads_variable(&self, variable: &str) -> bool {
        let reads = |node: &SyntaxNode| node.reads_variable(variable);
        match self {
            // CEL allows a leading dot on a top-level name: `.source` is `source`.
            SyntaxNode::Identifier(name) => name.trim_start_matches('.') == variable,
            SyntaxNode::Select { operand, .. } => reads(operand),
            SyntaxNode::List(items) => items.iter().any(reads),
            SyntaxNode::Call { target, arguments, .. } => {
                target.as_deref().into_iter().chain(arguments).any(reads)
            }
            _ => false,
        }
    }

    /// The operand and key of `operand.key` or `operand['key']`.
    fn as_member_access(&self) -> Option<(&SyntaxNode, &str)> {
        match self {
            SyntaxNode::Select { operand, field, .. } => Some((operand, field)),
            SyntaxNode::Call { function, arguments, .. } if function == operators::INDEX => {
                let [operand, SyntaxNode::String(key)] = arguments.as_slice() else { return None };
                Some((operand, key))
            }
            _ => None,
        }
    }

    /// Whether the node is the name `request`, which CEL also lets one write as `.request`.
    fn is_request(&self) -> bool {
        matches!(self, SyntaxNode::Identifier(name) if name.trim_start_matches('.') == "request")
    }

    fn is_request_headers(&self) -> bool {
        self.as_member_access().is_some_and(|(operand, key)| operand.is_request() && key == "headers")
    }
}

/// The node for a call. Fails for a function that Envoy does not have.
fn call_node(
    function: &str,
    target: Option<SyntaxNode>,
    arguments: Vec<SyntaxNode>,
) -> Result<SyntaxNode, ConditionError> {
    match (function, &target, arguments.as_slice()) {
        // `has` is a macro, which the parser has left unexpanded.
        ("has", None, [SyntaxNode::Select { operand, field, test_only: false }]) => {
            Ok(SyntaxNode::Select { operand: operand.clone(), field: field.clone(), test_only: true })
        }
        _ if FUNCTIONS.contains(&function) || ENVOY_FUNCTIONS.contains(&function) => {
            Ok(SyntaxNode::Call { function: function.to_owned(), target: target.map(Box::new), arguments })
        }
        _ => Err(ConditionError::Function(function.to_owned())),
    }
}

fn literal(value: &LiteralValue) -> SyntaxNode {
    match value {
        LiteralValue::Null => SyntaxNode::Null,
        LiteralValue::Boolean(value) => SyntaxNode::Bool(*value.inner()),
        LiteralValue::Int(value) => SyntaxNode::Int(*value.inner()),
        LiteralValue::UInt(value) => SyntaxNode::Uint(*value.inner()),
        LiteralValue::Double(value) => SyntaxNode::Double(*value.inner()),
        LiteralValue::String(value) => SyntaxNode::String(value.inner().to_owned()),
        LiteralValue::Bytes(value) => SyntaxNode::Bytes(value.inner().to_vec()),
    }
}
