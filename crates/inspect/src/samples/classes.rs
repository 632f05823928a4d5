//! Finds example texts for regular expressions: one text for each combination of expressions that can match together.
//! The texts that match exactly the same expressions form a *class*.
//!
//! This is how `diff` and the lints find a request that two regular-expression matches both accept, or that only one
//! accepts.
//!
//! All expressions are compiled into one DFA. Texts that lead to the same state are equivalent from then on, so a
//! breadth-first search of the states finds every class, each with a shortest text.

use std::collections::{BTreeSet, HashSet, VecDeque};

use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson;
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind};

/// The most states of one search.
const MAX_STATES: usize = 4096;
/// The most expressions in one search.
pub(super) const MAX_EXPRESSIONS: usize = 256;
/// The most memory for the automaton, and for its cache.
const MAX_BYTES: usize = 8 << 20;

/// The characters from which texts are built, in the order of preference. All but the space are valid in a path without
/// escaping.
pub(super) const ALPHABET: &str =
    "abcdefghijklmnopqrstuvwxyz0123456789/-_.ABCDEFGHIJKLMNOPQRSTUVWXYZ~,:@=+!$&'()* ";

/// An expression for the paths that the proxy does not normalize: those without spaces, empty segments, or segments of
/// only dots.
pub(super) const PATHS: &str = "/|(?:/[^/ ]*[^/. ][^/ ]*)+/?";
/// An expression for the values of headers, cookies and query parameters, which neither begin nor end with a space.
pub(super) const VALUES: &str = "[^ ](?:.*[^ ])?";

/// Limits a search to a *region*: the texts that start with one *stem* (a literal prefix), ignoring case, and with no
/// longer stem. The longer stems have their own regions, which are searched separately. Both functions take texts in
/// lower case.
pub(super) struct Region<'r> {
    pub(super) stem: &'r str,
    /// Whether a text is the stem of some region.
    pub(super) is_stem: &'r dyn Fn(&str) -> bool,
    /// Whether a longer stem starts with a text.
    pub(super) leads_to_stem: &'r dyn Fn(&str) -> bool,
}

/// One text for each subset of `others` that a text can match, among the texts in the region that match all of
/// `required`. `None` if the search takes too long.
pub(super) fn representatives(
    required: &[&str],
    others: &BTreeSet<String>,
    region: Option<&Region<'_>>,
) -> Option<Vec<String>> {
    let classes = classes(required, others, region)?;
    Some(classes.into_iter().map(|class| class.text).collect())
}

/// Whether some text matches all of `required`, and not `other`. `None` if finding out takes too long.
pub(super) fn has_text_outside(required: &[&str], other: &str) -> Option<bool> {
    let classes = classes(required, &[other.to_owned()].into(), None)?;

    // Every class matches the required expressions. If it matches no more than those, it does not match `other`.
    Some(classes.iter().any(|class| class.matched.len() == required.len()))
}

/// The texts that match the same expressions.
struct Class {
    /// The indexes of those expressions. The required ones come first.
    matched: BTreeSet<usize>,
    /// A shortest text of the class.
    text: String,
}

/// The classes of the texts in the region that match all of `required`. `None` if the search takes too long.
fn classes(required: &[&str], others: &BTreeSet<String>, region: Option<&Region<'_>>) -> Option<Vec<Class>> {
    if others.len() > MAX_EXPRESSIONS {
        return None;
    }
    let dfa = compile(required.iter().copied().chain(others.iter().map(String::as_str)))?;
    let mut search = Search::start(&dfa, region)?;

    let mut seen = HashSet::new();
    let mut classes = Vec::new();
    for _ in 0..=MAX_STATES {
        let Some(node) = search.next_node() else { return Some(classes) };
        let matched = search.matched(node.state)?;
        let is_in_region = region.is_none_or(|region| node.text.len() >= region.stem.len());
        let has_required = (0..required.len()).all(|index| matched.contains(&index));
        if is_in_region && has_required && seen.insert(matched.clone()) {
            classes.push(Class { matched, text: String::from_utf8_lossy(&node.text).into_owned() });
        }
        search.expand(&node)?;
    }
    None
}

/// Compiles expressions into one lazy DFA that reports every one which matches a whole text.
fn compile<'p>(patterns: impl Iterator<Item = &'p str>) -> Option<DFA> {
    let anchored: Vec<String> = patterns.map(|pattern| format!("(?:{pattern})$")).collect();
    // The lazy DFA normally clears its cache when that is full. That would invalidate the state IDs in our queue, so
    // make it an error.
    let config =
        DFA::config().match_kind(MatchKind::All).cache_capacity(MAX_BYTES).minimum_cache_clear_count(Some(0));
    DFA::builder()
        .configure(config)
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .thompson(thompson::Config::new().utf8(false).nfa_size_limit(Some(MAX_BYTES)))
        .build_many(&anchored)
        .ok()
}

/// A text, and the state of the DFA that it leads to.
struct Node {
    state: LazyStateID,
    text: Vec<u8>,
    /// Whether every continuation of the text stays in the region, because no longer stem starts with the text. Two
    /// *free* nodes with the same state are equivalent. A node that is not free is *confined*: its text matters too,
    /// since it may yet run into another region.
    is_free: bool,
}

struct Search<'s> {
    dfa: &'s DFA,
    cache: Cache,
    region: Option<&'s Region<'s>>,
    /// One byte of the alphabet for each set of bytes that the expressions do not tell apart.
    distinct_bytes: Vec<u8>,
    queue: VecDeque<Node>,
    /// The states that free nodes have reached so far. See `Node::is_free`.
    free_states: HashSet<LazyStateID>,
    /// The nodes so far that are not free, each as its state and its text in lower case.
    confined_nodes: HashSet<(LazyStateID, Vec<u8>)>,
}

impl<'s> Search<'s> {
    /// A search that has only the empty text in its queue.
    fn start(dfa: &'s DFA, region: Option<&'s Region<'s>>) -> Option<Search<'s>> {
        let mut cache = dfa.create_cache();
        let first = dfa.start_state(&mut cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;
        let mut byte_classes = HashSet::new();
        let distinct_bytes =
            ALPHABET.bytes().filter(|byte| byte_classes.insert(dfa.byte_classes().get(*byte)));
        let mut search = Search {
            dfa,
            cache,
            region,
            distinct_bytes: distinct_bytes.collect(),
            queue: VecDeque::new(),
            free_states: HashSet::new(),
            confined_nodes: HashSet::new(),
        };
        search.add_if_in_region(first, Vec::new());
        Some(search)
    }

    /// The next node to examine. A confined node that is past the region's own stem is skipped if a free node has the
    /// same state, because the free node will find everything that the confined one could.
    fn next_node(&mut self) -> Option<Node> {
        let stem_length = self.region.map_or(0, |region| region.stem.len());
        loop {
            let node = self.queue.pop_front()?;
            let is_within_stem = node.text.len() <= stem_length;
            if node.is_free || is_within_stem || !self.free_states.contains(&node.state) {
                return Some(node);
            }
        }
    }

    /// The expressions that match a text which ends in this state. `None` if the DFA's cache is full.
    fn matched(&mut self, state: LazyStateID) -> Option<BTreeSet<usize>> {
        let end = self.dfa.next_eoi_state(&mut self.cache, state).ok()?;
        let count = if end.is_match() { self.dfa.match_len(&self.cache, end) } else { 0 };
        Some((0..count).map(|index| self.dfa.match_pattern(&self.cache, end, index).as_usize()).collect())
    }

    /// Queues the node's text with each byte that can follow it. `None` if the DFA's cache is full.
    fn expand(&mut self, node: &Node) -> Option<()> {
        let next_in_stem = self.region.and_then(|region| region.stem.as_bytes().get(node.text.len()));
        let bytes = match next_in_stem {
            // The text has not spelled out the stem yet, so only the stem's next byte may follow, in either case.
            Some(byte) => vec![*byte, byte.to_ascii_uppercase()],
            None if node.is_free => self.distinct_bytes.clone(),
            // Try every byte. Two bytes that the expressions treat alike may still differ in whether they lead to a
            // longer stem.
            None => ALPHABET.as_bytes().to_vec(),
        };
        for byte in bytes {
            let state = self.dfa.next_state(&mut self.cache, node.state, byte).ok()?;
            if state.is_dead() || self.free_states.contains(&state) {
                continue;
            }
            let text = [node.text.as_slice(), &[byte]].concat();
            if node.is_free {
                self.add_free(state, text);
            } else {
                self.add_if_in_region(state, text);
            }
        }
        Some(())
    }

    /// Queues a text, unless it equals a longer stem and so belongs to another region. The node is free if no longer
    /// stem starts with the text.
    fn add_if_in_region(&mut self, state: LazyStateID, text: Vec<u8>) {
        let Some(region) = self.region else { return self.add_free(state, text) };

        let lower_case = text.to_ascii_lowercase();
        if text.len() >= region.stem.len() {
            let lower_case_text = String::from_utf8_lossy(&lower_case);
            let is_longer_stem = text.len() > region.stem.len() && (region.is_stem)(&lower_case_text);
            if is_longer_stem {
                return;
            }
            if !(region.leads_to_stem)(&lower_case_text) {
                self.add_free(state, text);
                return;
            }
        }

        if self.confined_nodes.insert((state, lower_case)) {
            self.queue.push_back(Node { state, text, is_free: false });
        }
    }

    fn add_free(&mut self, state: LazyStateID, text: Vec<u8>) {
        self.free_states.insert(state);
        self.queue.push_back(Node { state, text, is_free: true });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owned(patterns: &[&str]) -> BTreeSet<String> {
        patterns.iter().map(|&pattern| pattern.to_owned()).collect()
    }

    fn paths(within: &str, others: &[&str]) -> Option<Vec<String>> {
        representatives(&[PATHS, within], &owned(others), None)
    }

    #[test]
    fn each_combination_that_is_possible_has_one_shortest_text() {
        assert_eq!(paths(r"/.*\.js", &["/admin(?:/.*)?", "/api"]).unwrap(), ["/.js", "/admin/.js"]);
        assert_eq!(paths("/v[0-9]+", &["/v1", "/v1[0-9]*"]).unwrap(), ["/v0", "/v1", "/v10"]);
        assert_eq!(paths("//a", &[]).unwrap(), [""; 0]);
    }

    #[test]
    fn a_region_has_its_stem_in_any_case_and_no_longer_stem() {
        let longer = ["/va", "/vba"];
        let region = Region {
            stem: "/v",
            is_stem: &|text| longer.contains(&text),
            leads_to_stem: &|text| {
                longer.iter().any(|stem| stem.len() > text.len() && stem.starts_with(text))
            },
        };
        let found = representatives(&[PATHS], &owned(&["/v[ab][ab]", "/V"]), Some(&region));
        assert_eq!(found.unwrap(), ["/v", "/V", "/vbb"]);
    }

    #[test]
    fn an_exponential_search_is_given_up() {
        assert_eq!(paths("/[ab]*a[ab]{20}", &[]), None);
    }
}
