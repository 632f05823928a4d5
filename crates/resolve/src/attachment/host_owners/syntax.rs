//! Parses a list of *host owners*, which reserves hostnames for namespaces. The list has one entry a line, with
//! hostnames before the colon and namespaces after it, as in `shop.example, *.shop.example: shop, checkout`.
//!
//! The list is not a map in the ConfigMap's `data`, whose keys cannot contain `*`. Nor is it parsed as YAML, where a
//! line that starts with `*` is an alias, and one error would hide every entry.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use portcullis_api::hostname::Hostname;
use portcullis_api::names::Namespace;
use portcullis_model::HostPattern;

/// The most hostnames in a Gateway's list of host owners. They are limited because the proxy gets an extra listener for
/// each hostname, on every port that can serve it.
pub const MAX_LISTED_HOSTS: usize = 4096;
/// The most namespaces of one entry.
const MAX_NAMESPACES: usize = 64;
/// The most characters of a user's text that a message repeats.
const MAX_QUOTED_CHARS: usize = 64;

type Namespaces = Arc<BTreeSet<Arc<str>>>;

/// The namespaces that may serve each hostname. `None` if an entry for the hostname is invalid: the hostname is then
/// still reserved, but none of the entry's namespaces gets it.
pub(super) type Entries = BTreeMap<HostPattern, Option<Namespaces>>;

/// What is wrong with a line.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum EntryError {
    /// The line has no valid hostname, so it is unknown which host it was meant to reserve.
    NoHostname,
    NoColon,
    InvalidNamespace(String),
    TooManyNamespaces,
    /// An earlier entry has other namespaces for this hostname.
    Repeated(HostPattern),
}

impl fmt::Display for EntryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EntryError::NoHostname => f.write_str("expected DNS names, a colon and namespaces"),
            EntryError::NoColon => f.write_str("a colon must follow the hostname"),
            EntryError::InvalidNamespace(text) => write!(f, "{text:?} is not the name of a namespace"),
            EntryError::TooManyNamespaces => write!(f, "it has more than {MAX_NAMESPACES} namespaces"),
            EntryError::Repeated(name) => write!(f, "{name} is listed twice, for different namespaces"),
        }
    }
}

/// Adds the entries of a text. Returns its errors, each with a line number.
pub(super) fn add_entries(entries: &mut Entries, text: &str) -> Vec<(usize, EntryError)> {
    // Tolerate what editors add: byte order marks (U+FEFF), and any kind of line ending.
    let text = text.replace('\u{feff}', "").replace("\r\n", "\n").to_ascii_lowercase();

    let mut errors = Vec::new();
    for (line, line_number) in text.split(['\n', '\r']).zip(1..) {
        let line = line.split_once('#').map_or(line, |(entry, _comment)| entry).trim();

        // `---` starts a YAML document, and is tolerated for those who write the list as YAML.
        if line.is_empty() || line == "---" {
            continue;
        }
        if let Err(error) = add_entry(entries, line) {
            errors.push((line_number, error));
        }
    }
    errors
}

/// Adds the entry of one line. The hostnames of an invalid line are marked as invalid in `entries`.
fn add_entry(entries: &mut Entries, line: &str) -> Result<(), EntryError> {
    let (before_colon, after_colon) = line.split_once(':').unwrap_or((line, ""));
    let hostnames = parse_hostnames(words(before_colon)).ok_or(EntryError::NoHostname)?;
    let parsed = if line.contains(':') { parse_namespaces(after_colon) } else { Err(EntryError::NoColon) };
    let namespaces = match parsed {
        Ok(namespaces) => namespaces,
        Err(error) => return Err(invalidate_hosts(entries, line, error)),
    };

    let mut result = Ok(());
    for name in hostnames {
        let entry = entries.entry(name.clone()).or_insert_with(|| Some(Arc::clone(&namespaces)));
        let contradicts_earlier_entry = entry.as_ref().is_some_and(|earlier| *earlier != namespaces);
        if contradicts_earlier_entry {
            *entry = None;
            result = Err(EntryError::Repeated(name));
        }
    }
    result
}

/// Marks whatever looks like a hostname in an invalid line as invalid, so that those hosts stay reserved. Returns
/// `error`, or `NoHostname` if it is unknown which hosts the line meant.
///
/// Words after the colon count too, because the user may have swapped the two sides or joined two lines. Words without
/// a dot are skipped, because such a word may as well be a namespace or the scheme of a URL.
fn invalidate_hosts(entries: &mut Entries, line: &str, error: EntryError) -> EntryError {
    let words_with_dot = line.split(':').flat_map(words).filter(|word| word.contains('.'));
    let Some(hostnames) = parse_hostnames(words_with_dot) else { return EntryError::NoHostname };
    entries.extend(hostnames.into_iter().map(|name| (name, None)));
    error
}

/// Splits text at white space and commas. Quotes and brackets separate words too, for those who write the list as they
/// would in YAML.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| c.is_whitespace() || matches!(c, ',' | '"' | '\'' | '[' | ']');
    text.split(is_separator).filter(|word| !word.is_empty())
}

/// Parses each word as a hostname. `None` if there is no word, or any word is not a hostname.
fn parse_hostnames<'w>(words: impl Iterator<Item = &'w str>) -> Option<Vec<HostPattern>> {
    let hostnames: Vec<HostPattern> = words.map(parse_hostname).collect::<Option<_>>()?;
    if hostnames.is_empty() { None } else { Some(hostnames) }
}

/// Parses a DNS name, which may have a wildcard or a trailing dot. An IP address is not accepted.
fn parse_hostname(word: &str) -> Option<HostPattern> {
    let name = Hostname::new(word.strip_suffix('.').unwrap_or(word)).ok()?;
    if name.is_ip_address() {
        return None;
    }
    Some(HostPattern::parse(name.as_str()))
}

fn parse_namespaces(text: &str) -> Result<Namespaces, EntryError> {
    let parse_namespace = |word: &str| match Namespace::new(word) {
        Ok(_) => Ok(Arc::from(word)),
        Err(_) => Err(EntryError::InvalidNamespace(word.chars().take(MAX_QUOTED_CHARS).collect())),
    };
    let namespaces = words(text).map(parse_namespace).collect::<Result<BTreeSet<Arc<str>>, _>>()?;
    if namespaces.len() > MAX_NAMESPACES {
        return Err(EntryError::TooManyNamespaces);
    }
    Ok(Arc::new(namespaces))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The entries as `name=a+b` or `name closed`, and the errors.
    fn read(text: &str) -> (Vec<String>, Vec<(usize, EntryError)>) {
        let mut entries = Entries::new();
        let errors = add_entries(&mut entries, text);
        let render = |(name, namespaces): (&HostPattern, &Option<Namespaces>)| match namespaces {
            Some(namespaces) => format!("{name}={}", Vec::from_iter(namespaces.iter().cloned()).join("+")),
            None => format!("{name} closed"),
        };
        (entries.iter().map(render).collect(), errors)
    }

    #[test]
    fn a_file_as_people_save_it_reads_like_a_clean_one() {
        let texts = [
            "*.a.test: a, b\nb.test: b\n",
            "\u{feff}*.A.Test.: A,B,\r\n\r\nb.test.: b\r\n",
            "---\n# teams\n\t\"*.a.test\" : [a, 'b']  # both\nb.test:b",
            "*.a.test:\u{a0}b a\rb.test: b\rb.test: b",
        ];
        for text in texts {
            assert_eq!(read(text), (vec!["*.a.test=a+b".into(), "b.test=b".into()], vec![]), "{text:?}");
        }
    }

    #[test]
    fn an_entry_may_have_several_hostnames_and_no_namespace() {
        assert_eq!(read("a.test, b.test:"), (vec!["a.test=".into(), "b.test=".into()], vec![]));
    }

    #[test]
    fn an_invalid_entry_closes_its_hosts() {
        let invalid = |text: &str| EntryError::InvalidNamespace(text.into());
        let many = format!("a.test: {}", Vec::from_iter((0..65).map(|n| format!("n{n}"))).join(","));
        let cases = [
            ("a.test: my_team", vec!["a.test closed"], (1, invalid("my_team"))),
            ("a.test:8443: a", vec!["a.test closed"], (1, invalid("8443:"))),
            ("a.test a", vec!["a.test closed"], (1, EntryError::NoColon)),
            ("a: a.test", vec!["a.test closed"], (1, invalid("a.test"))),
            ("a.test: a b.test: b", vec!["a.test closed", "b.test closed"], (1, invalid("b.test:"))),
            ("a.test: *\na.test: a", vec!["a.test closed"], (1, invalid("*"))),
            (
                "a.test: a\r\na.test: b\r\na.test: a",
                vec!["a.test closed"],
                (2, EntryError::Repeated(HostPattern::parse("a.test"))),
            ),
            (&many, vec!["a.test closed"], (1, EntryError::TooManyNamespaces)),
        ];
        for (text, entries, error) in cases {
            assert_eq!(
                read(text),
                (entries.into_iter().map(String::from).collect(), vec![error]),
                "{text:?}"
            );
        }
    }

    #[test]
    fn a_line_without_a_readable_hostname_is_told_apart() {
        let texts = [
            "*: a",
            "*a.test: a",
            "a..test: a",
            "https://a.test: a",
            "10.0.0.1: a",
            ": a",
            "- a",
            "a",
            "ä.test: a",
        ];
        for text in texts {
            assert_eq!(read(text), (vec![], vec![(1, EntryError::NoHostname)]), "{text:?}");
        }
    }
}
