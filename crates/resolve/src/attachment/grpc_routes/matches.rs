//! The matches of a GRPCRoute rule. A [`CallMatch`] matches the gRPC service and method, which make up the path.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::grpc_route::{GrpcMethodMatch, GrpcRouteMatch};
use portcullis_model::{CallMatch, Match, PathMatch};

use crate::attachment::http_routes::matches::{Header, read_headers, read_value};
use crate::base::causes::UNSUPPORTED_RULE_VALUE;
use crate::base::finding::Finding;
use crate::base::pattern_budget::PatternCompiler;

/// Resolves a match, or returns all of its errors.
pub(crate) fn read(
    source: &GrpcRouteMatch,
    path: &FieldPath,
    patterns: &PatternCompiler<'_>,
) -> Result<Match, Vec<Finding>> {
    let mut errors = Vec::new();
    let mut report =
        |path: FieldPath, error: String| errors.push(Finding::new(&UNSUPPORTED_RULE_VALUE, path, error));

    let call = match &source.method {
        Some(method) => read_method(method, patterns),
        None => Ok(CallMatch::default()),
    };
    let call = match call {
        Ok(call) => Some(call),
        Err(error) => {
            report(path.field("method"), error);
            None
        }
    };

    let headers = source.headers.iter().map(|header| Header {
        match_type: &header.match_type,
        name: header.name.as_str(),
        value: header.value.as_str(),
    });
    let headers = read_headers(headers, &path.field("headers"), patterns, &mut report);

    match call {
        Some(call) if errors.is_empty() => Ok(Match {
            path: PathMatch::Call(call),
            method: None,
            headers,
            query: Vec::new(),
            cookies: Vec::new(),
        }),
        _ => Err(errors),
    }
}

/// Resolves the match of the gRPC service and method names.
///
/// An empty name is the same as none, as the Gateway API documents for `GRPCMethodMatch`.
fn read_method(source: &GrpcMethodMatch, patterns: &PatternCompiler<'_>) -> Result<CallMatch, String> {
    let read_name = |name: &Option<Arc<str>>| match name.as_deref() {
        None | Some("") => Ok(None),
        Some(name) => read_value(&source.match_type, name, |text| patterns.compile(text)).map(Some),
    };
    Ok(CallMatch { service: read_name(&source.service)?, method: read_name(&source.method)? })
}
