//! The evaluation of directives for one request.

use std::ops::ControlFlow;

use portcullis_http1::{Fields, Known, RequestHead, percent_encode};
use portcullis_model::{Directive, Reason, ResponseEdit, RewriteFlag, Template, ValueTest};

use super::response_edits::ResponseEditor;
use crate::budget::CpuShare;
use crate::filter::{LocalReply, Stop};
use crate::request_values::{set_target, set_trusted_header};
use crate::variables::{Variables, normalized_path};

const CPU_LIMIT: Stop = Stop::Error { status: 400, reason: Reason::CpuLimit };

pub(crate) struct Evaluation {
    pub(crate) variables: Variables,
    /// Those of the blocks that were entered.
    pub(super) edits: Vec<ResponseEdit>,
    /// Whether the request has to be matched again.
    is_stale: bool,
}

impl Evaluation {
    pub(crate) fn new(variables: Variables) -> Evaluation {
        Evaluation { variables, edits: Vec::new(), is_stale: false }
    }

    /// Returns whether the request has to be matched again. A `return` is an error.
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
        outcome.map(|_| std::mem::take(&mut self.is_stale))
    }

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

    fn run_block(&mut self, block: &[Directive], request: &mut RequestHead) -> Result<ControlFlow<()>, Stop> {
        self.edits.extend(block.iter().filter_map(|directive| match directive {
            Directive::Response(edit) => Some(edit.clone()),
            _ => None,
        }));
        for directive in block {
            match directive {
                Directive::If { value, test, invert, block } => {
                    if self.passes(value, test, request)? != *invert
                        && self.run_block(block, request)?.is_break()
                    {
                        return Ok(ControlFlow::Break(()));
                    }
                }
                Directive::Set(name, value) => {
                    self.variables.set(name, &self.variables.expand(value, request)?)?;
                }
                Directive::RequestHeader(name, value) => {
                    let value = self.variables.expand(value, request)?;
                    set_trusted_header(
                        request,
                        name,
                        Some(value.trim_ascii()).filter(|value| !value.is_empty()),
                    );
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
                Directive::Response(_) | Directive::GeoIp(_) => {}
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn passes(&self, value: &Template, test: &ValueTest, request: &RequestHead) -> Result<bool, Stop> {
        let value = self.variables.expand(value, request)?;
        match test {
            ValueTest::IsTrue => Ok(!matches!(&*value, b"" | b"0")),
            ValueTest::Equals(other) => Ok(value == self.variables.expand(other, request)?),
            ValueTest::Matches(pattern) => self.variables.capture(pattern, &value),
        }
    }

    fn rewrite(
        &mut self,
        target: &Template,
        flag: RewriteFlag,
        request: &mut RequestHead,
    ) -> Result<(), Stop> {
        let mut text = self.variables.expand(target, request)?;
        let keeps_query = text.pop_if(|last| *last == b'?').is_none();
        if let Some(query) = request.query().filter(|query| keeps_query && !query.is_empty()) {
            text.push(if text.contains(&b'?') { b'&' } else { b'?' });
            text.extend_from_slice(query);
        }
        if let RewriteFlag::Redirect(status) = flag {
            return Err(reply(status, text));
        }
        let mut target = Vec::new();
        percent_encode(&mut target, &text, |byte| !byte.is_ascii_graphic() || byte == b'#');
        self.variables.keep_target(request)?;
        self.is_stale = flag != RewriteFlag::Break;
        set_target(request, &String::from_utf8_lossy(&target))
            .ok_or(Stop::Error { status: 400, reason: Reason::BadRequest })
    }
}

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
