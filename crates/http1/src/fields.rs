//! The fields of a head or trailer section: one text buffer, and the spans of each name and value in it.

use crate::known::{Known, KnownSet};

/// A range in a head's text buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) end: u32,
}

impl Span {
    /// Offsets are bounded by the head limit, which is below 2³²; beyond that a span is empty, never wrong.
    pub(crate) fn new(start: usize, end: usize) -> Self {
        match (u32::try_from(start), u32::try_from(end)) {
            (Ok(start), Ok(end)) => Self { start, end },
            _ => Self::default(),
        }
    }

    pub(crate) fn slice(self, text: &[u8]) -> &[u8] {
        text.get(self.start as usize..self.end as usize).unwrap_or_default()
    }

    pub(crate) fn is_empty(self) -> bool {
        self.start == self.end
    }
}

/// One field line: `text[name.start..line_end]` is the whole line with its CRLF.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) name: Span,
    pub(crate) value: Span,
    pub(crate) line_end: u32,
    pub(crate) known: Option<Known>,
}

/// What [`Fields`] needs to know about a name. Whoever adds the same name often can keep it.
#[derive(Debug, Clone, Copy)]
pub struct NameClass {
    known: Option<Known>,
    has_underscore: bool,
}

impl NameClass {
    /// The class of a valid name.
    #[must_use]
    pub fn of(name: &[u8]) -> NameClass {
        NameClass { known: Known::from_name(name), has_underscore: name.contains(&b'_') }
    }

    /// `None` unless the name is valid in HTTP/2 and 3: a token without upper-case letters (RFC 9113 §8.2.1).
    #[must_use]
    pub fn of_multiplexed(name: &[u8]) -> Option<NameClass> {
        let class = || {
            let known = Known::from_token(name);
            NameClass { known, has_underscore: known.is_none() && name.contains(&b'_') }
        };
        crate::syntax::is_lower_case_token(name).then(class)
    }
}

/// Field lines in order, with names in their original case.
///
/// Names compare without regard to case (RFC 9110 §5.1) and lookups do not allocate. [`Fields::clear`] keeps the
/// memory, so a connection that reuses its heads stops allocating after a few requests.
///
/// Added names and values must be valid (RFC 9110 §5.5). Anything accepted by this crate's parsers or by the `http`
/// crate is.
#[derive(Debug, Clone, Default)]
pub struct Fields {
    pub(crate) text: Vec<u8>,
    pub(crate) entries: Vec<Entry>,
    pub(crate) known: KnownSet,
    /// False if no name has an underscore.
    pub(crate) may_have_underscore: bool,
}

impl Fields {
    /// No fields.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Removes all fields and keeps the buffers.
    pub fn clear(&mut self) {
        self.text.clear();
        self.entries.clear();
        self.known = KnownSet::EMPTY;
        self.may_have_underscore = false;
    }

    /// The bytes of text that it holds. In a head, that includes the start line.
    #[inline]
    #[must_use]
    pub fn text_len(&self) -> usize {
        self.text.len()
    }

    /// The number of field lines.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is no field line.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The known names that occur.
    #[must_use]
    pub fn known(&self) -> KnownSet {
        self.known
    }

    /// Whether a field of this known name occurs.
    #[must_use]
    pub fn has(&self, known: Known) -> bool {
        self.known.contains(known)
    }

    /// The value of the first line of a known name.
    #[must_use]
    pub fn known_value(&self, known: Known) -> Option<&[u8]> {
        self.known_values(known).next()
    }

    /// The values of a known name, in order.
    pub fn known_values(&self, known: Known) -> impl Iterator<Item = &[u8]> {
        let entries = if self.has(known) { self.entries.as_slice() } else { &[] };
        entries.iter().filter(move |e| e.known == Some(known)).map(|e| e.value.slice(&self.text))
    }

    /// The value of the first line of this name.
    #[must_use]
    pub fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.get_all(name).next()
    }

    /// The values of this name, in order.
    pub fn get_all<'a, 'n>(&'a self, name: &'n [u8]) -> impl Iterator<Item = &'a [u8]> + use<'a, 'n> {
        let matcher = NameMatcher::new(name);
        let entries = if matcher.may_be_in(self.known) { self.entries.as_slice() } else { &[] };
        entries.iter().filter(move |e| matcher.matches(e, &self.text)).map(|e| e.value.slice(&self.text))
    }

    /// Name, value and known name of each line, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8], Option<Known>)> {
        self.entries.iter().map(|e| (e.name.slice(&self.text), e.value.slice(&self.text), e.known))
    }

    /// Adds a line at the end.
    #[inline]
    pub fn push(&mut self, name: &[u8], value: &[u8]) {
        let entry = self.append_line(name, value, Known::from_name(name));
        self.entries.push(entry);
    }

    /// Adds a line of a known name at the end.
    #[inline(always)] // so that a constant name is copied without a call
    pub fn push_known(&mut self, known: Known, value: &[u8]) {
        let entry = self.append_line(known.name().as_bytes(), value, Some(known));
        self.entries.push(entry);
    }

    /// Like [`Fields::push`], for a name whose class is known.
    #[inline]
    pub fn push_classified(&mut self, name: &[u8], class: NameClass, value: &[u8]) {
        self.may_have_underscore |= class.has_underscore;
        let name = self.begin_line(name);
        let start = self.append(value).start as usize;
        let entry = self.end_line(name, start, class.known);
        self.entries.push(entry);
    }

    /// Adds a complete line, `name: value\r\n`, at the end.
    #[inline]
    pub fn push_line(&mut self, line: &[u8], name_len: usize, class: NameClass) {
        let whole = self.append(line);
        let (start, end) = (whole.start as usize, whole.end as usize);
        let value = Span::new(start + name_len + ": ".len(), end.saturating_sub("\r\n".len()));
        let name = Span::new(start, start + name_len);
        self.entries.push(Entry { name, value, line_end: whole.end, known: class.known });
        self.may_have_underscore |= class.has_underscore;
        if let Some(known) = class.known {
            self.known.insert(known);
        }
    }

    /// Like [`Fields::push_known`], with a span of the text as the value.
    pub(crate) fn push_span(&mut self, known: Known, value: Span) {
        let line = self.append_span_line(known.name().as_bytes(), value, known);
        self.entries.push(line);
    }

    /// Makes `value` the only value of this name. It replaces the first such line and the others are removed. If
    /// there is none, a line is appended.
    pub fn set(&mut self, name: &[u8], value: &[u8]) {
        let matcher = NameMatcher::new(name);
        let line = self.append_line(name, value, matcher.known);
        self.replace_or_append(line, |e, text| matcher.matches(e, text));
    }

    /// Like [`Fields::set`] for Host, with a span of the text as the value.
    pub(crate) fn set_host(&mut self, authority: Span) {
        let line = self.append_span_line(b"Host", authority, Known::Host);
        self.replace_or_append(line, |e, _| e.known == Some(Known::Host));
    }

    /// Removes every line with this name, and returns whether there was one.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        let matcher = NameMatcher::new(name);
        if !matcher.may_be_in(self.known) {
            return false;
        }
        let before = self.entries.len();
        let text = &self.text;
        self.entries.retain(|e| !matcher.matches(e, text));
        if let Some(known) = matcher.known {
            self.known.remove(known);
        }
        self.entries.len() < before
    }

    /// Removes every line with a known name, and returns whether there was one.
    pub fn remove_known(&mut self, known: Known) -> bool {
        if !self.has(known) {
            return false;
        }
        self.entries.retain(|e| e.known != Some(known));
        self.known.remove(known);
        true
    }

    /// Removes every line whose name equals one of `known` if underscores are read as hyphens. CGI and similar
    /// interfaces (RFC 3875 §4.1.18) map both to the same variable.
    pub fn remove_aliases(&mut self, known: KnownSet) {
        if !self.may_have_underscore {
            return;
        }
        let text = &self.text;
        self.entries.retain(|e| {
            let name = e.name.slice(text);
            let alias = || Known::from_alias(name).is_some_and(|aliased| known.contains(aliased));
            !(e.known.is_none() && name.contains(&b'_') && alias())
        });
    }

    /// Removes every line with this name, or with one that differs from it only in underscores and hyphens.
    pub fn remove_with_aliases(&mut self, name: &[u8]) {
        self.remove_all_with_aliases(&std::iter::once(name));
    }

    /// Like [`Fields::remove_with_aliases`] for several names, in one pass.
    pub fn remove_all_with_aliases<'n>(&mut self, names: &(impl Iterator<Item = &'n [u8]> + Clone)) {
        let folded = |byte: &u8| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
        let length_bit = |name: &[u8]| 1u64 << (name.len() % 64);
        let lengths = names.clone().fold(0, |bits, name| bits | length_bit(name));
        let Fields { text, entries, known, .. } = self;
        entries.retain(|e| {
            let own = e.name.slice(text);
            // From the end, because many names start alike.
            let folds_alike =
                |name: &[u8]| own.iter().zip(name).rev().all(|(one, other)| folded(one) == folded(other));
            let is_same = |name: &[u8]| own.len() == name.len() && (own == name || folds_alike(name));
            let is_alias = lengths & length_bit(own) != 0 && names.clone().any(is_same);
            if is_alias && let Some(removed) = e.known {
                known.remove(removed);
            }
            !is_alias
        });
    }

    /// Removes every line with an underscore in its name, and returns whether there was one.
    pub fn remove_underscored(&mut self) -> bool {
        if !self.may_have_underscore {
            return false;
        }
        let (before, text) = (self.entries.len(), &self.text);
        self.entries.retain(|e| !e.name.slice(text).contains(&b'_')); // no known name has one
        self.entries.len() < before
    }

    /// Joins the Cookie lines with `; `. HTTP/2 and 3 allow one line per cookie, but HTTP/1 does not (RFC 9113
    /// §8.2.3).
    pub fn join_cookies(&mut self) {
        let is_cookie = |e: &Entry| e.known == Some(Known::Cookie);
        if self.known_values(Known::Cookie).nth(1).is_none() {
            return;
        }
        let name = self.begin_line(Known::Cookie.name().as_bytes());
        let start = self.text.len();
        for at in 0..self.entries.len() {
            // Skip empty values: at either end they would leave white space, which HTTP/1 trims.
            let has_value = |e: &Entry| is_cookie(e) && !e.value.is_empty();
            let Some(cookie) = self.entries.get(at).copied().filter(has_value) else { continue };
            if self.text.len() > start {
                self.text.extend_from_slice(b"; ");
            }
            self.append_span(cookie.value);
        }
        let line = self.end_line(name, start, Some(Known::Cookie));
        self.replace_or_append(line, |e, _| is_cookie(e));
    }

    /// Rebuilds every line with a CRLF, because the writer copies lines from the text as they are.
    #[cold]
    pub(crate) fn rewrite_lines(&mut self) {
        let mut entries = std::mem::take(&mut self.entries);
        for entry in &mut entries {
            let name_start = self.text.len();
            self.append_span(entry.name);
            let name = Span::new(name_start, self.text.len());
            let value_start = self.append(b": ").end as usize;
            self.append_span(entry.value);
            *entry = self.end_line(name, value_start, entry.known);
        }
        self.entries = entries;
    }

    /// Whether any line of `known`, read as a comma-separated list, holds `token` in any case.
    #[must_use]
    pub fn list_has(&self, known: Known, token: &[u8]) -> bool {
        self.known_values(known).flat_map(crate::syntax::list).any(|t| t.eq_ignore_ascii_case(token))
    }

    /// Appends bytes that are not a field line, such as a rewritten path, to the text.
    #[inline]
    pub(crate) fn append(&mut self, bytes: &[u8]) -> Span {
        let start = self.text.len();
        self.text.extend_from_slice(bytes);
        Span::new(start, self.text.len())
    }

    /// Appends a copy of a span of the text.
    fn append_span(&mut self, part: Span) {
        let range = part.start as usize..part.end as usize;
        if self.text.get(range.clone()).is_some() {
            self.text.extend_from_within(range);
        }
    }

    #[inline(always)]
    fn append_line(&mut self, name: &[u8], value: &[u8], known: Option<Known>) -> Entry {
        self.may_have_underscore |= known.is_none();
        let name = self.begin_line(name);
        let start = self.text.len();
        self.text.extend_from_slice(value);
        self.end_line(name, start, known)
    }

    /// Like [`Fields::append_line`] for a known name, with a span of the text as the value.
    fn append_span_line(&mut self, name: &[u8], value: Span, known: Known) -> Entry {
        let name = self.begin_line(name);
        let start = self.text.len();
        self.append_span(value);
        self.end_line(name, start, Some(known))
    }

    #[inline(always)]
    fn begin_line(&mut self, name: &[u8]) -> Span {
        let name = self.append(name);
        self.text.extend_from_slice(b": ");
        name
    }

    /// Ends a line whose value begins at `start`.
    fn end_line(&mut self, name: Span, start: usize, known: Option<Known>) -> Entry {
        let value = Span::new(start, self.text.len());
        self.text.extend_from_slice(b"\r\n");
        if let Some(known) = known {
            self.known.insert(known);
        }
        Entry { name, value, line_end: value.end.saturating_add(2), known }
    }

    /// Replaces the first line for which `replaces` is true and removes the other such lines. If there is none,
    /// appends `line`.
    fn replace_or_append(&mut self, line: Entry, replaces: impl Fn(&Entry, &[u8]) -> bool) {
        let text = &self.text;
        let Some(first) = self.entries.iter_mut().find(|e| replaces(e, text)) else {
            return self.entries.push(line);
        };
        *first = line;
        // A line's offset in the text identifies it.
        self.entries.retain(|e| e.name == line.name || !replaces(e, text));
    }
}

/// A field name to search for.
#[derive(Clone, Copy)]
struct NameMatcher<'a> {
    name: &'a [u8],
    known: Option<Known>,
}

impl<'a> NameMatcher<'a> {
    fn new(name: &'a [u8]) -> Self {
        Self { name, known: Known::from_name(name) }
    }

    fn may_be_in(self, present: KnownSet) -> bool {
        self.known.is_none_or(|known| present.contains(known))
    }

    #[inline]
    fn matches(self, entry: &Entry, text: &[u8]) -> bool {
        match (self.known, entry.known) {
            (None, None) => entry.name.slice(text).eq_ignore_ascii_case(self.name),
            (expected, actual) => expected == actual,
        }
    }
}
