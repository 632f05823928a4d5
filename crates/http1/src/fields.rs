//! The header fields of a message head, or its trailers.
//!
//! To avoid an allocation per field, all bytes are in one text buffer, and each name and value is a *span* of it. The text has
//! whole HTTP/1 lines, so that they can be written out as they are.
//!
//! A *known name* is a common field name, such as Host, that has a variant in the enum `Known`. It is recognized once, when
//! its line is added, and the line can then be found without comparing strings. Any other name is compared as text.

use crate::known::{Known, KnownSet};

/// A range in a head's text buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) end: u32,
}

impl Span {
    /// The span from `start` to `end`. The limit on the size of a head keeps offsets below 2³². If one were larger, the
    /// span would be empty, and would never refer to the wrong bytes.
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
    /// The name's variant of `Known`, or `None` if it is not a known name.
    pub(crate) known: Option<Known>,
}

/// What [`Fields`] works out about a name when a line is added. A caller that adds the same name often can compute this
/// once, and pass it to `push_classified`.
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

    /// The class of a name that is valid in HTTP/2 and 3: a token without upper-case letters (RFC 9113 §8.2.1). `None`
    /// for any other name.
    #[must_use]
    pub fn of_multiplexed(name: &[u8]) -> Option<NameClass> {
        if !crate::syntax::is_lower_case_token(name) {
            return None;
        }
        let known = Known::from_token(name);
        let has_underscore = known.is_none() && name.contains(&b'_'); // no known name has one
        Some(NameClass { known, has_underscore })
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
    /// The bytes of all lines. It only grows: a line that is removed or replaced stays in it, unused.
    pub(crate) text: Vec<u8>,
    /// The current lines, in order.
    pub(crate) entries: Vec<Entry>,
    /// Which known names occur in `entries`.
    pub(crate) known: KnownSet,
    /// False only if no name has an underscore. That is the usual case, and lets `remove_aliases` and `remove_underscored`
    /// skip their search.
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

    /// The size of the text buffer, in bytes. In a head, that includes the start line.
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
        entries
            .iter()
            .filter(move |entry| entry.known == Some(known))
            .map(|entry| entry.value.slice(&self.text))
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
        entries
            .iter()
            .filter(move |entry| matcher.matches(entry, &self.text))
            .map(|entry| entry.value.slice(&self.text))
    }

    /// The name, the value and the name's variant of `Known` (if it has one) of each line, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8], Option<Known>)> {
        self.entries
            .iter()
            .map(|entry| (entry.name.slice(&self.text), entry.value.slice(&self.text), entry.known))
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

    /// Like [`Fields::push`], for a caller that has already computed the name's `NameClass`.
    #[inline]
    pub fn push_classified(&mut self, name: &[u8], class: NameClass, value: &[u8]) {
        self.may_have_underscore |= class.has_underscore;
        let name = self.begin_line(name);
        let value_start = self.append(value).start as usize;
        let entry = self.end_line(name, value_start, class.known);
        self.entries.push(entry);
    }

    /// Adds a complete line, `name: value\r\n`, at the end. Its first `name_len` bytes are the name.
    #[inline]
    pub fn push_line(&mut self, line: &[u8], name_len: usize, class: NameClass) {
        let whole = self.append(line);
        let start = whole.start as usize;
        let name_end = start + name_len;
        let value = Span::new(name_end + ": ".len(), (whole.end as usize).saturating_sub("\r\n".len()));
        self.entries.push(Entry {
            name: Span::new(start, name_end),
            value,
            line_end: whole.end,
            known: class.known,
        });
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
        self.replace_or_append(line, |entry, text| matcher.matches(entry, text));
    }

    /// Like [`Fields::set`] for Host, with a span of the text as the value.
    pub(crate) fn set_host(&mut self, authority: Span) {
        let line = self.append_span_line(b"Host", authority, Known::Host);
        self.replace_or_append(line, |entry, _| entry.known == Some(Known::Host));
    }

    /// Removes every line with this name, and returns whether there was one.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        let matcher = NameMatcher::new(name);
        if !matcher.may_be_in(self.known) {
            return false;
        }

        let before = self.entries.len();
        let text = &self.text;
        self.entries.retain(|entry| !matcher.matches(entry, text));
        if let Some(known) = matcher.known {
            self.known.remove(known);
        }
        self.entries.len() < before
    }

    /// Removes every line with this known name, and returns whether there was one.
    pub fn remove_known(&mut self, known: Known) -> bool {
        if !self.has(known) {
            return false;
        }
        self.entries.retain(|entry| entry.known != Some(known));
        self.known.remove(known);
        true
    }

    /// Removes the *aliases* of the `protected` names: names that differ from them only by underscores in place of hyphens.
    ///
    /// CGI and similar interfaces (RFC 3875 §4.1.18) map both spellings to the same variable. So a client could send
    /// `X_Forwarded_For` to forge a header that the proxy sets.
    pub fn remove_aliases(&mut self, protected: KnownSet) {
        if !self.may_have_underscore {
            return;
        }

        let text = &self.text;
        self.entries.retain(|entry| {
            let name = entry.name.slice(text);
            let is_alias = entry.known.is_none()
                && name.contains(&b'_')
                && Known::from_alias(name).is_some_and(|aliased| protected.contains(aliased));
            !is_alias
        });
    }

    /// Removes every line with this name, or with one that differs from it only in underscores and hyphens.
    pub fn remove_with_aliases(&mut self, name: &[u8]) {
        self.remove_all_with_aliases(&std::iter::once(name));
    }

    /// Like [`Fields::remove_with_aliases`] for several names, in one pass.
    pub fn remove_all_with_aliases<'n>(&mut self, names: &(impl Iterator<Item = &'n [u8]> + Clone)) {
        // `lengths` is a bit set of the names' lengths. A line whose name has another length needs no comparison.
        let mut lengths = 0;
        for name in names.clone() {
            lengths |= length_bit(name);
        }

        let Fields { text, entries, known, .. } = self;
        entries.retain(|entry| {
            let line_name = entry.name.slice(text);
            let is_removed = lengths & length_bit(line_name) != 0
                && names.clone().any(|name| is_same_or_alias(line_name, name));
            if is_removed && let Some(removed) = entry.known {
                known.remove(removed);
            }
            !is_removed
        });
    }

    /// Removes every line with an underscore in its name, and returns whether there was one.
    pub fn remove_underscored(&mut self) -> bool {
        if !self.may_have_underscore {
            return false;
        }
        let before = self.entries.len();
        let text = &self.text;
        self.entries.retain(|entry| !entry.name.slice(text).contains(&b'_')); // no known name has one
        self.entries.len() < before
    }

    /// Joins the Cookie lines with `; `. HTTP/2 and 3 allow one line per cookie, but HTTP/1 does not (RFC 9113
    /// §8.2.3).
    pub fn join_cookies(&mut self) {
        let has_several_lines = self.known_values(Known::Cookie).nth(1).is_some();
        if !has_several_lines {
            return;
        }

        let name = self.begin_line(Known::Cookie.name().as_bytes());
        let value_start = self.text.len();
        for index in 0..self.entries.len() {
            let Some(entry) = self.entries.get(index).copied() else { continue };
            // Empty values are skipped. One at the end would leave trailing white space, which an HTTP/1 parser trims.
            if entry.known != Some(Known::Cookie) || entry.value.is_empty() {
                continue;
            }
            if self.text.len() > value_start {
                self.text.extend_from_slice(b"; ");
            }
            self.append_span(entry.value);
        }

        let line = self.end_line(name, value_start, Some(Known::Cookie));
        self.replace_or_append(line, |entry, _| entry.known == Some(Known::Cookie));
    }

    /// Rebuilds every line as `name: value` with a CRLF. It is needed after parsing a head whose lines ended with a bare
    /// LF, because the writer copies lines from the text as they are.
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

    /// Whether any line with this known name, read as a comma-separated list, holds `token` in any case.
    #[must_use]
    pub fn list_has(&self, known: Known, token: &[u8]) -> bool {
        self.known_values(known)
            .flat_map(crate::syntax::list)
            .any(|element| element.eq_ignore_ascii_case(token))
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

    /// Appends a line to the text, and returns its entry for the caller to place.
    #[inline(always)]
    fn append_line(&mut self, name: &[u8], value: &[u8], known: Option<Known>) -> Entry {
        // A known name has no underscore. For any other name, assuming that it has one is cheaper than searching it.
        self.may_have_underscore |= known.is_none();
        let name = self.begin_line(name);
        let value_start = self.text.len();
        self.text.extend_from_slice(value);
        self.end_line(name, value_start, known)
    }

    /// Like [`Fields::append_line`] for a known name, with a span of the text as the value.
    fn append_span_line(&mut self, name: &[u8], value: Span, known: Known) -> Entry {
        let name = self.begin_line(name);
        let value_start = self.text.len();
        self.append_span(value);
        self.end_line(name, value_start, Some(known))
    }

    /// Appends a name and its colon to the text, and returns the span of the name.
    #[inline(always)]
    fn begin_line(&mut self, name: &[u8]) -> Span {
        let name = self.append(name);
        self.text.extend_from_slice(b": ");
        name
    }

    /// Ends a line whose value begins at `value_start`.
    fn end_line(&mut self, name: Span, value_start: usize, known: Option<Known>) -> Entry {
        let value = Span::new(value_start, self.text.len());
        self.text.extend_from_slice(b"\r\n");
        if let Some(known) = known {
            self.known.insert(known);
        }
        Entry { name, value, line_end: value.end.saturating_add(2), known }
    }

    /// Replaces the first line for which `is_replaced` is true and removes the other such lines. If there is none,
    /// appends `line`.
    fn replace_or_append(&mut self, line: Entry, is_replaced: impl Fn(&Entry, &[u8]) -> bool) {
        let text = &self.text;
        let Some(first) = self.entries.iter_mut().find(|entry| is_replaced(entry, text)) else {
            return self.entries.push(line);
        };
        *first = line;
        // The new line matches `is_replaced` too, and must stay. The span of its name identifies it.
        self.entries.retain(|entry| entry.name == line.name || !is_replaced(entry, text));
    }
}

/// The bit for a name's length in a set of lengths, which are taken modulo 64.
#[inline]
fn length_bit(name: &[u8]) -> u64 {
    1 << (name.len() % 64)
}

/// Whether two names are equal if case is ignored and underscores are read as hyphens.
#[inline]
fn is_same_or_alias(one: &[u8], other: &[u8]) -> bool {
    if one.len() != other.len() {
        return false;
    }
    let folded = |byte: &u8| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
    // The bytes are compared from the end, because many names start alike, such as `x-forwarded-…`.
    one == other || one.iter().zip(other).rev().all(|(one, other)| folded(one) == folded(other))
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

    /// False if this is a known name that is not among the `present` ones, so that no line needs to be compared.
    fn may_be_in(self, present: KnownSet) -> bool {
        self.known.is_none_or(|known| present.contains(known))
    }

    #[inline]
    fn matches(self, entry: &Entry, text: &[u8]) -> bool {
        // Text is compared only if neither is a known name. Otherwise their variants of `Known` decide.
        match (self.known, entry.known) {
            (None, None) => entry.name.slice(text).eq_ignore_ascii_case(self.name),
            (expected, actual) => expected == actual,
        }
    }
}
