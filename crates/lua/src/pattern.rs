//! A matcher for Lua's string patterns that counts its steps and can be interrupted.
//!
//! It replaces LuaJIT's own matcher, which cannot be interrupted and can backtrack for hours on a pattern such as
//! `.-.-.-.-x` and a short text. As in Lua's manual, the *subject* is the text that is searched.
//!
//! Source: Lua 5.1 Reference Manual §5.4.1. A test compares the results with LuaJIT's.

use std::ops::{Range, RangeInclusive};

use crate::limits::PATTERN_CHECK_STEPS;

/// The most captures in a pattern, as in LuaJIT.
const MAX_CAPTURES: usize = 32;
/// The deepest recursion of the matcher, as in LuaJIT.
const MAX_DEPTH: usize = 200;

/// Why matching did not finish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternError {
    /// The pattern is malformed. The text is LuaJIT's message.
    Malformed(&'static str),
    /// No steps are left.
    OutOfSteps,
}

/// A match. Offsets count from 0.
pub struct Match {
    /// What the whole pattern matched.
    pub range: Range<usize>,
    /// The captures, in the order of their opening parentheses.
    pub captures: Vec<Capture>,
}

/// What a pair of parentheses captured.
pub enum Capture {
    /// A part of the subject.
    Text(Range<usize>),
    /// The offset at which `()` matched.
    Position(usize),
}

/// Where the match ends, if there is one.
type Outcome = Result<Option<usize>, PatternError>;

pub(crate) fn has_special_characters(pattern: &[u8]) -> bool {
    pattern.iter().any(|byte| b"^$*+?.([%-".contains(byte))
}

/// The first occurrence of a text from `start` on. It takes linear time.
pub(crate) fn find_plain(subject: &[u8], text: &[u8], start: usize) -> Option<Match> {
    let start = start + memchr::memmem::find(subject.get(start..)?, text)?;
    Some(Match { range: start..start + text.len(), captures: Vec::new() })
}

/// The first match from `start` on. Takes a step for each byte that it tries.
///
/// # Errors
/// When the search reaches a malformed part of the pattern, or has no steps left.
pub fn find(
    subject: &[u8],
    pattern: &[u8],
    start: usize,
    steps_left: &mut u64,
) -> Result<Option<Match>, PatternError> {
    find_with_checks(subject, pattern, start, steps_left, &mut || true)
}

/// Like [`find`]. It calls `check` every [`PATTERN_CHECK_STEPS`], and gives up if that returns false.
pub(crate) fn find_with_checks(
    subject: &[u8],
    pattern: &[u8],
    start: usize,
    steps_left: &mut u64,
    check: &mut dyn FnMut() -> bool,
) -> Result<Option<Match>, PatternError> {
    // An anchored pattern is tried only at `start`.
    let (pattern, last_start) = match pattern.strip_prefix(b"^") {
        Some(rest) => (rest, start),
        None => (pattern, subject.len()),
    };
    let mut matcher =
        Matcher { subject, captures: Vec::new(), open: Vec::new(), depth: 0, steps_left, check };
    for start in start..=last_start {
        if let Some(end) = matcher.descend(start, pattern)? {
            if !matcher.open.is_empty() {
                return Err(PatternError::Malformed("unfinished capture"));
            }
            return Ok(Some(Match { range: start..end, captures: matcher.captures }));
        }
    }
    Ok(None)
}

/// A backtracking matcher. Most of its methods take an offset `at` in the subject, and go on to match the `rest` of the
/// pattern.
struct Matcher<'m> {
    subject: &'m [u8],
    captures: Vec<Capture>,
    /// The indexes of the captures that have not been closed.
    open: Vec<usize>,
    depth: usize,
    steps_left: &'m mut u64,
    check: &'m mut dyn FnMut() -> bool,
}

impl Matcher<'_> {
    /// Takes steps, and calls `check` if that passes a multiple of `PATTERN_CHECK_STEPS`. Fails if no steps are left,
    /// or `check` says to give up.
    fn charge(&mut self, steps: usize) -> Result<(), PatternError> {
        let is_check_due = *self.steps_left % PATTERN_CHECK_STEPS < steps as u64;
        *self.steps_left = self.steps_left.saturating_sub(steps as u64);
        if *self.steps_left == 0 || (is_check_due && !(self.check)()) {
            Err(PatternError::OutOfSteps)
        } else {
            Ok(())
        }
    }

    /// Matches the rest of a pattern at an offset. The captures are unchanged if it does not match.
    fn descend(&mut self, at: usize, pattern: &[u8]) -> Outcome {
        self.charge(1)?;
        if self.depth == MAX_DEPTH {
            return Err(PatternError::Malformed("pattern too complex"));
        }
        self.depth += 1;
        let outcome = self.sequence(at, pattern);
        self.depth -= 1;
        outcome
    }

    /// Matches the items of a pattern in turn. An item that may have to backtrack matches the rest by recursion.
    fn sequence(&mut self, mut at: usize, mut pattern: &[u8]) -> Outcome {
        loop {
            let (end, rest) = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.subject.len()).then_some(at)),
                [b'(', b')', rest @ ..] => return self.open_capture(Capture::Position(at), at, rest),
                [b'(', rest @ ..] => return self.open_capture(Capture::Text(at..at), at, rest),
                [b')', rest @ ..] => return self.close_capture(at, rest),
                [b'%', b'b', open, close, rest @ ..] => (self.balanced(at, *open, *close)?, rest),
                [b'%', b'b', ..] => return Err(PatternError::Malformed("unbalanced pattern")),
                [b'%', b'f', rest @ ..] => self.frontier(at, rest)?,
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.back_reference(at, *digit)?, rest),
                _ => match split_class(pattern)? {
                    (class, [b'*', rest @ ..]) => return self.match_greedy(at, class, 0..=usize::MAX, rest),
                    (class, [b'+', rest @ ..]) => return self.match_greedy(at, class, 1..=usize::MAX, rest),
                    (class, [b'?', rest @ ..]) => return self.match_greedy(at, class, 0..=1, rest),
                    (class, [b'-', rest @ ..]) => return self.match_lazy(at, class, rest),
                    (class, rest) => (self.is_in_class(at, class)?.then_some(at + 1), rest),
                },
            };
            let Some(end) = end else { return Ok(None) };
            at = end;
            pattern = rest;
        }
    }

    /// Whether the subject has a byte of `class` at offset `at`. A long `[set]` takes longer to search, so the test costs
    /// a step for every 8 bytes of the class.
    fn is_in_class(&mut self, at: usize, class: &[u8]) -> Result<bool, PatternError> {
        self.charge(class.len().div_ceil(8))?;
        Ok(self.subject.get(at).is_some_and(|byte| class_contains(class, *byte)))
    }

    /// `*`, `+` and `?`: repeats a class as often as `counts` and the rest of the pattern allow.
    fn match_greedy(
        &mut self,
        at: usize,
        class: &[u8],
        counts: RangeInclusive<usize>,
        rest: &[u8],
    ) -> Outcome {
        let mut max_count = 0;
        while max_count < *counts.end() && self.is_in_class(at + max_count, class)? {
            max_count += 1;
        }
        for count in (*counts.start()..=max_count).rev() {
            if let Some(end) = self.descend(at + count, rest)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    /// `-`: repeats a class as few times as the rest of the pattern allows.
    fn match_lazy(&mut self, mut at: usize, class: &[u8], rest: &[u8]) -> Outcome {
        // `split_class` had to scan the class to find its end. That work is charged here, since `is_in_class` may never run.
        self.charge(class.len() / 8)?;
        loop {
            let end = self.descend(at, rest)?;
            if end.is_some() || !self.is_in_class(at, class)? {
                return Ok(end);
            }
            at += 1;
        }
    }

    /// `(` and `()`: starts a capture and matches the rest. Removes the capture again if the rest does not match.
    fn open_capture(&mut self, capture: Capture, at: usize, rest: &[u8]) -> Outcome {
        let index = self.captures.len();
        let open_before = self.open.len();
        if index == MAX_CAPTURES {
            return Err(PatternError::Malformed("too many captures"));
        }
        if matches!(capture, Capture::Text(_)) {
            self.open.push(index);
        }
        self.captures.push(capture);

        let end = self.descend(at, rest)?;
        if end.is_none() {
            self.captures.truncate(index);
            self.open.truncate(open_before);
        }
        Ok(end)
    }

    /// `)`: ends the innermost open capture and matches the rest. Reopens the capture if the rest does not match.
    fn close_capture(&mut self, at: usize, rest: &[u8]) -> Outcome {
        let index = self.open.pop().ok_or(PatternError::Malformed("invalid pattern capture"))?;
        if let Some(Capture::Text(range)) = self.captures.get_mut(index) {
            range.end = at;
        }

        let end = self.descend(at, rest)?;
        if end.is_none() {
            self.open.push(index);
        }
        Ok(end)
    }

    /// `%bxy`: matches from an `open` byte to the `close` byte that balances it.
    fn balanced(&mut self, at: usize, open: u8, close: u8) -> Outcome {
        if self.subject.get(at) != Some(&open) {
            return Ok(None);
        }
        let mut depth = 1usize;
        for (index, byte) in (at + 1..).zip(self.subject.get(at + 1..).unwrap_or_default()) {
            self.charge(1)?;
            if *byte == close {
                depth -= 1;
            } else if *byte == open {
                depth += 1;
            }
            if depth == 0 {
                return Ok(Some(index + 1));
            }
        }
        Ok(None)
    }

    /// `%f[set]`: matches the empty text between a byte that is not in the set and one that is. Also returns the
    /// pattern after the set.
    fn frontier<'p>(
        &mut self,
        at: usize,
        pattern: &'p [u8],
    ) -> Result<(Option<usize>, &'p [u8]), PatternError> {
        if !pattern.starts_with(b"[") {
            return Err(PatternError::Malformed("missing '[' after '%f' in pattern"));
        }
        let (set, rest) = split_class(pattern)?;
        self.charge(set.len())?;
        // Lua treats the positions before and after the subject as zero bytes. At offset 0, `wrapping_sub` gives an index
        // that is out of range, and so a zero too.
        let contains = |index| class_contains(set, self.subject.get(index).copied().unwrap_or(0));
        let is_frontier = !contains(at.wrapping_sub(1)) && contains(at);
        Ok((is_frontier.then_some(at), rest))
    }

    /// `%1` to `%9`: matches the text of an earlier capture again. That capture must be closed.
    fn back_reference(&mut self, at: usize, digit: u8) -> Outcome {
        // `%0` is invalid. It wraps around to an index that no capture has.
        let index = usize::from(digit).wrapping_sub(usize::from(b'1'));
        let closed_capture = if self.open.contains(&index) { None } else { self.captures.get(index) };
        let text = match closed_capture {
            Some(Capture::Text(range)) => self.subject.get(range.clone()).unwrap_or_default(),
            Some(Capture::Position(_)) => return Ok(None),
            None => return Err(PatternError::Malformed("invalid capture index")),
        };
        self.charge(1 + text.len() / 8)?;
        Ok(self.subject.get(at..).is_some_and(|rest| rest.starts_with(text)).then_some(at + text.len()))
    }
}

/// Splits a pattern after its first character class: a byte, `%x` or `[set]`.
fn split_class(pattern: &[u8]) -> Result<(&[u8], &[u8]), PatternError> {
    let length = match pattern {
        [b'%'] => return Err(PatternError::Malformed("malformed pattern (ends with '%')")),
        [b'%', ..] => 2,
        [b'[', ..] => {
            set_length(pattern).ok_or(PatternError::Malformed("malformed pattern (missing ']')"))?
        }
        _ => 1,
    };
    Ok(pattern.split_at_checked(length).unwrap_or((pattern, &[])))
}

/// The length of the `[set]` that a pattern starts with, or `None` if it is not closed. Its first member may be `]`.
fn set_length(pattern: &[u8]) -> Option<usize> {
    let mut index = if pattern.starts_with(b"[^") { 2 } else { 1 };
    loop {
        index += if *pattern.get(index)? == b'%' { 2 } else { 1 };
        if *pattern.get(index)? == b']' {
            return Some(index + 1);
        }
    }
}

fn class_contains(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => named_class_contains(*letter, byte),
        [b'[', b'^', members @ .., b']'] => !set_contains(members, byte),
        [b'[', members @ .., b']'] => set_contains(members, byte),
        literal => literal == [byte],
    }
}

fn set_contains(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (contains, rest) = match members {
            [] => return false,
            [b'%', letter, rest @ ..] => (named_class_contains(*letter, byte), rest),
            [first, b'-', last, rest @ ..] => ((*first..=*last).contains(&byte), rest),
            [member, rest @ ..] => (*member == byte, rest),
        };
        if contains {
            return true;
        }
        members = rest;
    }
}

/// Whether `byte` is in the class `%<letter>`, such as `%a` for letters. An upper-case letter, as in `%A`, means the
/// complement. A character that names no class stands for itself, as in `%.`.
fn named_class_contains(letter: u8, byte: u8) -> bool {
    let contains = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'g' => byte.is_ascii_graphic(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    contains != letter.is_ascii_uppercase()
}
