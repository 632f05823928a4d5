//! The evaluation of directives for one request.

use std::ops::ControlFlow;

use portcullis_http1::{Fields, Known, RequestHead, percent_encode};
use portcullis_model::{
    Directive, FormatString, Reason, ResponseEdit, RewriteFlag, Substitution, Template, ValueTest,
};

use super::response_edits;
use crate::budget::CpuShare;
use crate::filter::{LocalReply, Stop};
use crate::request_values::set_target;
use crate::variables::{Variables, normalized_path};

const GROUPS: [&str; 9] = ["1", "2", "3", "4", "5", "6", "7", "8", "9"];

pub(crate) struct Evaluation {
    pub(super) variables: Variables,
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
        let outcome = cpu.run_limited(|| self.run_block(block, request));
        let mut outcome = outcome.ok_or(Stop::Error { status: 400, reason: Reason::CpuLimit })?;
        if let Err(Stop::Reply(reply)) = &mut outcome {
            self.edit_response(request, &mut reply.headers)?;
        }
        outcome.map(|_| std::mem::take(&mut self.is_stale))
    }

    /// All edits together may add [`FormatString::MAX_EXPANSION_BYTES`].
    pub(super) fn edit_response(&self, request: &RequestHead, headers: &mut Fields) -> Result<(), Stop> {
        let mut left = FormatString::MAX_EXPANSION_BYTES;
        let mut expand = |template: &Template| {
            let text = self.variables.expand(template, request)?;
            left = left
                .checked_sub(text.len())
                .ok_or(Stop::Error { status: 500, reason: Reason::HeadTooLarge })?;
            Ok(text)
        };
        self.edits.iter().try_for_each(|edit| response_edits::apply(edit, headers, &mut expand))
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
                Directive::Rewrite { pattern, target, flag } => {
                    if self.matches(pattern, &normalized_path(request.path()))? {
                        self.rewrite(target, *flag, request)?;
                        if *flag != RewriteFlag::Continue {
                            return Ok(ControlFlow::Break(()));
                        }
                    }
                }
                Directive::Return(status, text) => {
                    return Err(reply(*status, self.variables.expand(text, request)?));
                }
                Directive::Response(_) => {}
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn passes(&self, value: &Template, test: &ValueTest, request: &RequestHead) -> Result<bool, Stop> {
        let value = self.variables.expand(value, request)?;
        match test {
            ValueTest::IsTrue => Ok(!matches!(&*value, b"" | b"0")),
            ValueTest::Equals(other) => Ok(value == self.variables.expand(other, request)?),
            ValueTest::Matches(pattern) => self.matches(pattern, &value),
        }
    }

    /// A match sets `$1` to `$9`.
    fn matches(&self, pattern: &Substitution, text: &[u8]) -> Result<bool, Stop> {
        let Some(groups) = pattern.groups(text) else { return Ok(false) };
        let mut values = GROUPS.into_iter().zip(groups.into_iter().chain(std::iter::repeat(&[][..])));
        values.try_for_each(|(name, value)| self.variables.set(name, value)).map(|()| true)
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
