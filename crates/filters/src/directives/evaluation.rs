//! Evaluates the directives of an ingress-nginx snippet (`if`, `set`, `rewrite`, `return`) for one request.

use std::ops::ControlFlow;

use portcullis_http1::{Fields, Known, RequestHead, percent_encode};
use portcullis_model::{Directive, Reason, ResponseEdit, RewriteFlag, Template, ValueTest};

use super::response_edits::ResponseEditor;
use crate::budget::CpuShare;
use crate::filter::{LocalReply, Stop};
use crate::request_values::{set_target, set_trusted_header};
use crate::variables::{Variables, normalized_path};

const CPU_LIMIT: Stop = Stop::Error { status: 400, reason: Reason::CpuLimit };

/// The state of one request while nginx directives run for it.
pub(crate) struct Evaluation {
    pub(crate) variables: Variables,
    /// The response edits of the blocks that were entered.
    pub(super) edits: Vec<ResponseEdit>,
    /// Whether the request has to be matched against the rules again, because a rewrite has changed it.
    needs_rematch: bool,
}

impl Evaluation {
    pub(crate) fn new(variables: Variables) -> Evaluation {
        Evaluation { variables, edits: Vec::new(), needs_rematch: false }
    }

    /// Runs a block, and returns whether the request has to be matched again. A `return` or a redirect ends the request
    /// with `Stop::Reply`, which already has the response edits applied.
    pub(crate) fn run(
        &mut self,
        cpu: &CpuShare,
        block: &[Directive],
        request: &mut RequestHead,
    ) -> Result<bool, Stop> {
        let mut outcome = cpu.run_limited(|| self.run_block(block, request)).ok_or(CPU_LIMIT)?;
        if let Err(Stop::Reply(reply)) = &mut outcome {
            self.edit_response(cpu, request, &mut reply.headers)?;
        }
        // Only the error matters here. Whether a rewrite ended the block early makes no difference to the caller.
        let _ended_early = outcome?;
        Ok(std::mem::take(&mut self.needs_rematch))
    }

    /// Applies the collected edits to a response's headers, within the CPU limit.
    pub(super) fn edit_response(
        &self,
        cpu: &CpuShare,
        request: &RequestHead,
        headers: &mut Fields,
    ) -> Result<(), Stop> {
        let mut editor = ResponseEditor::new(&self.variables, request);
        cpu.run_limited(|| self.edits.iter().try_for_each(|edit| editor.apply(edit, headers)))
            .ok_or(CPU_LIMIT)?
    }

    /// Runs the directives of a block in order. Breaks if a rewrite ends the evaluation.
    fn run_block(&mut self, block: &[Directive], request: &mut RequestHead) -> Result<ControlFlow<()>, Stop> {
        // A block's response edits apply wherever they stand in it, even after a `return`.
        for directive in block {
            if let Directive::Response(edit) = directive {
                self.edits.push(edit.clone());
            }
        }
        for directive in block {
            match directive {
                Directive::If { value, test, invert, block } => {
                    let is_entered = self.passes(value, test, request)? != *invert;
                    if is_entered && self.run_block(block, request)?.is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                }
                Directive::Set(name, value) => {
                    self.variables.set(name, &self.variables.expand(value, request)?)?;
                }
                Directive::RequestHeader(name, value) => {
                    // An empty value removes the header.
                    let expanded = self.variables.expand(value, request)?;
                    let trimmed = expanded.trim_ascii();
                    set_trusted_header(request, name, if trimmed.is_empty() { None } else { Some(trimmed) });
                }
                Directive::Rewrite { pattern, target, flag } => {
                    if self.variables.capture(pattern, &normalized_path(request.path()))? {
                        self.rewrite(target, *flag, request)?;
                        if *flag != RewriteFlag::Continue {
                            return Ok(ControlFlow::Break(()));
                        }
                    }
                }
                Directive::Return(status, text) => {
                    return Err(reply(*status, self.variables.expand(text, request)?));
                }

                // Response edits were collected above, and GeoIP variables are set before any block runs.
                Directive::Response(_) | Directive::GeoIp(_) => {}
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Whether a value passes the test of an `if`. A pattern that matches also sets the capture variables.
    fn passes(&self, value: &Template, test: &ValueTest, request: &RequestHead) -> Result<bool, Stop> {
        let value = self.variables.expand(value, request)?;
        match test {
            ValueTest::IsTrue => Ok(!matches!(&*value, b"" | b"0")),
            ValueTest::Equals(other) => Ok(value == self.variables.expand(other, request)?),
            ValueTest::Matches(pattern) => self.variables.capture(pattern, &value),
        }
    }

    /// Replaces the request's path and query, or redirects the client there if `flag` says so.
    fn rewrite(
        &mut self,
        target: &Template,
        flag: RewriteFlag,
        request: &mut RequestHead,
    ) -> Result<(), Stop> {
        // As in nginx, the request's query is appended unless the target ends in `?`.
        let mut text = self.variables.expand(target, request)?;
        let keeps_query = text.last() != Some(&b'?');
        if !keeps_query {
            text.pop();
        }
        if keeps_query
            && let Some(query) = request.query()
            && !query.is_empty()
        {
            text.push(if text.contains(&b'?') { b'&' } else { b'?' });
            text.extend_from_slice(query);
        }

        if let RewriteFlag::Redirect(status) = flag {
            return Err(reply(status, text));
        }

        let mut target = Vec::new();
        percent_encode(&mut target, &text, |byte| !byte.is_ascii_graphic() || byte == b'#');
        self.variables.keep_target(request)?;
        // With the flag `break`, the request stays on its rule although its path has changed.
        self.needs_rematch = flag != RewriteFlag::Break;
        set_target(request, &String::from_utf8_lossy(&target))
            .ok_or(Stop::Error { status: 400, reason: Reason::BadRequest })
    }
}

/// The reply of a `return`. `text` is the location for a redirect status, and otherwise the body.
fn reply(status: u16, text: Vec<u8>) -> Stop {
    if Directive::REDIRECT_STATUSES.contains(&status) {
        return LocalReply::redirect(status, Reason::Redirect, &text).into();
    }

    let mut reply = LocalReply::new(status, Reason::DirectResponse);
    if !text.is_empty() {
        reply.headers.push_known(Known::ContentType, b"text/plain");
    }
    LocalReply { body: text.into(), ..reply }.into()
}
