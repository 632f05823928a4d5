//! Replaces texts in a response's body while it streams, as nginx's `sub_filter` does.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use aho_corasick::{AhoCorasick, AhoCorasickKind, MatchKind};
use bytes::{Buf, Bytes};
use portcullis_http1::{Fields, Known, RequestHead};
use portcullis_model::BodyRewrite;

use crate::body::{BodyFilter, BodySource};
use crate::budget::CpuShare;
use crate::filter::{BodyChunk, Response, Stop};
use crate::limits::MAX_REWRITE_STEP_BYTES;
use crate::variables::Variables;

#[derive(Debug)]
pub(super) struct CompiledBodyRewrite {
    config: BodyRewrite,
    /// Finds the texts that are to be replaced.
    searcher: AhoCorasick,
}

impl CompiledBodyRewrite {
    pub(super) fn new(config: &BodyRewrite) -> Result<CompiledBodyRewrite, aho_corasick::BuildError> {
        let searcher = AhoCorasick::builder()
            .ascii_case_insensitive(true)
            .match_kind(MatchKind::LeftmostLongest)
            .kind(Some(AhoCorasickKind::ContiguousNFA))
            .build(config.replacements.iter().map(|(text, _)| text.as_bytes()))?;
        Ok(CompiledBodyRewrite { config: config.clone(), searcher })
    }

    /// Passes a response's body through the replacements, if its media type is listed. A partial or compressed body is
    /// left alone.
    pub(super) fn apply(
        self: Arc<Self>,
        response: &mut Response<'_>,
        variables: &Variables,
        request: &RequestHead,
        cpu: CpuShare,
    ) -> Result<(), Stop> {
        let headers = &mut response.head.fields;
        let is_partial = headers.get(b"content-range").is_some();
        if is_partial || headers.has(Known::ContentEncoding) || !self.has_listed_type(headers) {
            return Ok(());
        }

        // These headers describe the original bytes.
        for name in ["accept-ranges", "content-length", "etag", "last-modified"] {
            headers.remove(name.as_bytes());
        }

        let expanded = self.config.replacements.iter().map(|(_, to)| variables.expand(to, request).map(Some));
        let replacer = Replacer { replacements: expanded.collect::<Result<_, _>>()?, rewrite: self };
        response.stream_body(Box::new(RewrittenBody { replacer, cpu, input: BodyChunk::default() }));
        Ok(())
    }

    /// Whether a response's media type is among those to rewrite.
    fn has_listed_type(&self, headers: &Fields) -> bool {
        let content_type = headers.known_value(Known::ContentType).unwrap_or_default();
        let media_type = content_type.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
        self.config
            .media_types
            .iter()
            .any(|listed| &**listed == "*" || listed.as_bytes().eq_ignore_ascii_case(media_type))
    }
}

/// The replacements for one response, with their variables expanded.
struct Replacer {
    rewrite: Arc<CompiledBodyRewrite>,
    /// The replacement of each text. `None` once that text may not be replaced again.
    replacements: Vec<Option<Vec<u8>>>,
}

impl Replacer {
    /// How many bytes at the end of the input must be held back. They may be the start of a text to replace, whose rest is in
    /// the next chunk.
    fn held_back_len(&self, is_last: bool) -> usize {
        let is_done = is_last || self.replacements.iter().all(Option::is_none);
        if is_done { 0 } else { self.rewrite.searcher.max_pattern_len().saturating_sub(1) }
    }

    /// Takes from the input, and returns that part with its texts replaced. Stops when it has read or written about
    /// [`MAX_REWRITE_STEP_BYTES`].
    fn step(&mut self, input: &mut Bytes, is_last: bool) -> Bytes {
        let decided_len = input.len().saturating_sub(self.held_back_len(is_last));
        if self.replacements.iter().all(Option::is_none) {
            return input.split_to(decided_len);
        }

        // Only matches that start in the first `decided_len` bytes are replaced in this step. Such a match may end beyond
        // them, so search a longer window.
        let searcher = &self.rewrite.searcher;
        let decided_len = decided_len.min(MAX_REWRITE_STEP_BYTES);
        let window = input.slice(..input.len().min(decided_len + searcher.max_pattern_len()));

        let mut output = Vec::new();
        let mut taken = 0;
        for occurrence in
            searcher.find_iter(&window).take_while(|occurrence| occurrence.start() < decided_len)
        {
            let Some(replacement) = self.replacements.get_mut(occurrence.pattern().as_usize()) else {
                continue;
            };
            let original = window.get(occurrence.range()).unwrap_or_default();
            output.extend_from_slice(window.get(taken..occurrence.start()).unwrap_or_default());
            output.extend_from_slice(replacement.as_deref().unwrap_or(original));
            if self.rewrite.config.once {
                *replacement = None;
            }

            taken = occurrence.end();
            if output.len() >= MAX_REWRITE_STEP_BYTES {
                input.advance(taken);
                return output.into();
            }
        }

        output.extend_from_slice(window.get(taken..decided_len).unwrap_or_default());
        input.advance(taken.max(decided_len));
        output.into()
    }
}

struct RewrittenBody {
    replacer: Replacer,
    cpu: CpuShare,
    /// What has been read and not yet replaced.
    input: BodyChunk,
}

impl BodyFilter for RewrittenBody {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        let RewrittenBody { replacer, cpu, input } = self;

        // Read until the input has more than the bytes that must be held back.
        while !input.is_last && input.data.len() <= replacer.held_back_len(input.is_last) {
            let next = ready!(source.poll_chunk(cx))?;
            let data =
                if input.data.is_empty() { next.data } else { [&*input.data, &next.data].concat().into() };
            *input = BodyChunk { data, ..next };
        }

        ready!(cpu.poll_ready(cx));
        let data = cpu.run(|| replacer.step(&mut input.data, input.is_last));
        let is_last = input.is_last && input.data.is_empty();
        let trailers = if is_last { input.trailers.take() } else { None };
        Poll::Ready(Ok(BodyChunk { data, is_last, trailers }))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::task::Waker;

    use portcullis_model::Template;

    use super::*;
    use crate::budget::FilterBudgets;

    struct Chunks(VecDeque<Bytes>);

    impl BodySource for Chunks {
        fn poll_chunk(&mut self, _: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
            let data = self.0.pop_front().unwrap_or_default();
            Poll::Ready(Ok(BodyChunk { data, is_last: self.0.is_empty(), trailers: None }))
        }
    }

    fn rewritten(pairs: &[(&str, &str)], once: bool, body: &str, chunk_bytes: usize) -> Vec<Bytes> {
        let texts = pairs.iter().map(|(text, _)| ((*text).into(), Template::default())).collect();
        let rewrite =
            CompiledBodyRewrite::new(&BodyRewrite { replacements: texts, once, media_types: Vec::new() });
        let replacements = pairs.iter().map(|(_, to)| Some(to.as_bytes().to_vec())).collect();
        let replacer = Replacer { rewrite: Arc::new(rewrite.unwrap()), replacements };
        let cpu = FilterBudgets::unlimited().cpu.share("");
        let mut filter = RewrittenBody { replacer, cpu, input: BodyChunk::default() };
        let mut source = Chunks(body.as_bytes().chunks(chunk_bytes).map(Bytes::copy_from_slice).collect());
        let mut output = Vec::new();
        loop {
            let Poll::Ready(Ok(chunk)) =
                filter.poll_chunk(&mut Context::from_waker(Waker::noop()), &mut source)
            else {
                panic!("the source never waits or fails");
            };
            output.push(chunk.data);
            if chunk.is_last {
                return output;
            }
        }
    }

    #[test]
    fn the_result_does_not_depend_on_where_chunks_end() {
        let (pairs, body) =
            ([("</head>", "<x></head>"), ("aab", ""), ("ab", "1")], "aaab</HEAD>ab</head>aabab</hea");
        for (once, expected) in
            [(true, "a<x></head>1</head>aabab</hea"), (false, "a<x></head>1<x></head>1</hea")]
        {
            for chunk_bytes in 1..=body.len() {
                assert_eq!(
                    rewritten(&pairs, once, body, chunk_bytes).concat(),
                    expected.as_bytes(),
                    "{chunk_bytes}"
                );
            }
        }
    }

    #[test]
    fn a_body_that_grows_a_thousandfold_leaves_in_small_chunks() {
        let chunks = rewritten(&[("a", &"b".repeat(1024))], false, &"a".repeat(1024), 1024);
        assert_eq!(chunks.concat().len(), 1024 * 1024);
        assert_eq!(chunks.iter().map(Bytes::len).max(), Some(MAX_REWRITE_STEP_BYTES));
    }
}
