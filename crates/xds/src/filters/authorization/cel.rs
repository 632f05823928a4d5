//! A rule's CEL expression as a predicate. Envoy's matcher takes it only as a syntax tree.

use envoy_types::pb::cel::expr::constant::ConstantKind;
use envoy_types::pb::cel::expr::expr::{Call, CreateList, ExprKind, Ident, Select};
use envoy_types::pb::cel::expr::{Constant, Expr, ParsedExpr};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use envoy_types::pb::xds::r#type::v3::CelExpression;
use portcullis_cel::SyntaxNode;
use portcullis_model::AuthorizationAction;

use super::predicate::{custom, negated_if};
use crate::values::encoded_as;

/// `xds.type.matcher.v3.CelMatcher`
#[derive(Clone, PartialEq, prost::Message)]
struct CelMatcher {
    #[prost(message, optional, tag = "1")]
    expr_match: Option<CelExpression>,
}

encoded_as!(CelMatcher, "xds.type.matcher.v3", "CelMatcher");

/// `xds.type.matcher.v3.HttpAttributesCelMatchInput`
#[derive(Clone, PartialEq, prost::Message)]
struct AttributesInput {}

encoded_as!(AttributesInput, "xds.type.matcher.v3", "HttpAttributesCelMatchInput");

/// The predicate for the CEL expression of a rule with this action.
///
/// An expression may fail to evaluate, for example on a missing header, and Envoy treats that as no match. A Deny rule
/// must fail closed, and so match in that case. So its predicate is `not(!expression)`: the inner negation is in CEL and
/// fails too, and the outer negation is in Envoy's matcher and turns the failure into a match.
pub(super) fn predicate(syntax: &SyntaxNode, action: AuthorizationAction) -> Predicate {
    let denies = action == AuthorizationAction::Deny;
    let mut last_id = 0;
    let expression =
        if denies { encode(&syntax.clone().negated(), &mut last_id) } else { encode(syntax, &mut last_id) };
    let cel_expr_parsed = Some(ParsedExpr { expr: Some(expression), source_info: None });
    let expr_match = Some(CelExpression { cel_expr_parsed, ..CelExpression::default() });
    negated_if(denies, custom(&AttributesInput {}, &CelMatcher { expr_match }))
}

/// Converts a syntax tree to CEL's protobuf form. Each node gets an ID of its own, counting on from `last_id`.
fn encode(node: &SyntaxNode, last_id: &mut i64) -> Expr {
    *last_id += 1;
    let id = *last_id;

    let constant = |kind| ExprKind::ConstExpr(Constant { constant_kind: Some(kind) });
    let mut encode_child = |node: &SyntaxNode| encode(node, last_id);
    let kind = match node {
        SyntaxNode::Null => constant(ConstantKind::NullValue(0)),
        SyntaxNode::Bool(value) => constant(ConstantKind::BoolValue(*value)),
        SyntaxNode::Int(value) => constant(ConstantKind::Int64Value(*value)),
        SyntaxNode::Uint(value) => constant(ConstantKind::Uint64Value(*value)),
        SyntaxNode::Double(value) => constant(ConstantKind::DoubleValue(*value)),
        SyntaxNode::String(value) => constant(ConstantKind::StringValue(value.clone())),
        SyntaxNode::Bytes(value) => constant(ConstantKind::BytesValue(value.clone())),
        SyntaxNode::Identifier(name) => ExprKind::IdentExpr(Ident { name: name.clone() }),
        SyntaxNode::List(items) => ExprKind::ListExpr(CreateList {
            elements: items.iter().map(encode_child).collect(),
            ..CreateList::default()
        }),
        SyntaxNode::Select { operand, field, test_only } => ExprKind::SelectExpr(Box::new(Select {
            operand: Some(Box::new(encode_child(operand))),
            field: field.clone(),
            test_only: *test_only,
        })),
        SyntaxNode::Call { function, target, arguments } => ExprKind::CallExpr(Box::new(Call {
            target: target.as_deref().map(&mut encode_child).map(Box::new),
            function: function.clone(),
            args: arguments.iter().map(encode_child).collect(),
        })),
    };
    Expr { id, expr_kind: Some(kind) }
}
