//! Credential injection: puts a configured credential into a request header, for the backend.
//!
//! On a rule it runs as a filter of the chain. On a single backend it is applied with that backend's header modifiers, which
//! call `inject`.

use std::convert::Infallible;
use std::net::IpAddr;

use portcullis_http1::{Fields, RequestHead};
use portcullis_model::CredentialInjection;

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::{HeaderAction, HeaderEdits};
use crate::host::Host;

#[derive(Debug)]
pub(crate) struct CredentialFilter(CredentialInjection);

impl HttpFilter for CredentialFilter {
    type Config = CredentialInjection;
    type State = Infallible;

    fn compile(config: &CredentialInjection, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(CredentialFilter(config.clone()))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        inject(&self.0, &mut host.request().fields);
        Ok(Next::Continue)
    }

    fn try_on_request_head(&self, request: &mut RequestHead, _: IpAddr) -> bool {
        inject(&self.0, &mut request.fields);
        true
    }
}

/// Puts the credential into its header. A value that is already there is replaced only if `overwrite` is set.
pub(crate) fn inject(config: &CredentialInjection, headers: &mut Fields) {
    let action = if config.overwrite { HeaderAction::Set } else { HeaderAction::AddIfAbsent };
    action.apply(headers, config.header.as_str().as_bytes(), config.credential.expose().as_bytes());
}
