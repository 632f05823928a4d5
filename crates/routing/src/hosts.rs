//! A map keyed by host pattern: an exact name, a wildcard such as `*.example.com`, or any host. It finds the patterns
//! that match a request's host.

use portcullis_model::{HostPattern, Hostname};

use crate::authority::is_ip_literal;
use crate::depths::Depths;
use crate::key::Key;
use crate::keyed::{Keyed, KeyedMap};

/// Values by host pattern. A lookup makes one hash probe for the host, and at most one for each of its suffixes.
pub(crate) struct HostMap<V> {
    exact: KeyedMap<HostEntry<V>>,
    suffixes: KeyedMap<HostEntry<V>>,
    /// How many labels the keys of `suffixes` have, so that a lookup probes only suffixes of these lengths.
    suffix_label_counts: Depths,
    any: Option<V>,
}

/// A value with its hostname. For a wildcard, the name is the suffix after `*.`.
struct HostEntry<V> {
    name: Key,
    value: V,
}

impl<V> Keyed for HostEntry<V> {
    type Key = [u8];

    fn key(&self) -> &[u8] {
        &self.name
    }
}

impl<V: Clone> Clone for HostEntry<V> {
    fn clone(&self) -> Self {
        HostEntry { name: self.name.clone(), value: self.value.clone() }
    }
}

impl<V> Default for HostMap<V> {
    fn default() -> Self {
        HostMap {
            exact: KeyedMap::default(),
            suffixes: KeyedMap::default(),
            suffix_label_counts: Depths::default(),
            any: None,
        }
    }
}

impl<V: Clone> Clone for HostMap<V> {
    fn clone(&self) -> Self {
        HostMap {
            exact: self.exact.clone(),
            suffixes: self.suffixes.clone(),
            suffix_label_counts: self.suffix_label_counts.clone(),
            any: self.any.clone(),
        }
    }
}

impl<V: Clone> HostMap<V> {
    /// The values whose pattern matches a canonical host, the most specific first: exact, then wildcards from the
    /// longest, then any host. An IP address matches only the pattern for any host.
    pub(crate) fn matching<'t, 'h>(&'t self, host: &'h str) -> impl Iterator<Item = &'t V> + use<'t, 'h, V> {
        // The options below are used as iterators, so the suffixes are probed only if the caller iterates that far.
        let dns_name = if is_ip_literal(host) { None } else { Some(host) };
        let name_for_wildcards = if self.suffixes.is_empty() { None } else { dns_name };

        let exact = dns_name.and_then(|name| self.exact.get(name));
        let wildcards = name_for_wildcards.into_iter().flat_map(|name| self.suffixes_of(name));
        exact.into_iter().chain(wildcards).map(|entry| &entry.value).chain(&self.any)
    }

    /// The first `Some` that the closure returns for the values of [`HostMap::matching`]. It is faster than using that
    /// iterator, which matters because it runs for every request.
    #[inline]
    pub(crate) fn find<'t, F>(&'t self, host: &str, find: impl Fn(&'t V) -> Option<F>) -> Option<F> {
        let has_names = !self.exact.is_empty() || !self.suffixes.is_empty();
        if has_names && !is_ip_literal(host) {
            if let Some(found) = self.exact.get(host).and_then(|entry| find(&entry.value)) {
                return Some(found);
            }
            if !self.suffixes.is_empty()
                && let Some(found) = self.suffixes_of(host).find_map(|entry| find(&entry.value))
            {
                return Some(found);
            }
        }
        self.any.as_ref().and_then(find)
    }

    /// The wildcard entries that match a host, longest first: `a.b.c` probes `b.c`, then `c`. A suffix is skipped
    /// if no entry has its number of labels.
    fn suffixes_of<'t, 'h>(
        &'t self,
        host: &'h str,
    ) -> impl Iterator<Item = &'t HostEntry<V>> + use<'t, 'h, V> {
        let dot_count = host.bytes().filter(|byte| *byte == b'.').count();
        host.match_indices('.').enumerate().filter_map(move |(dots_before, (dot_position, _))| {
            let suffix_labels = dot_count - dots_before;
            // The `*` of a wildcard does not match the empty text before a leading dot.
            if dot_position == 0 || !self.suffix_label_counts.has(suffix_labels) {
                return None;
            }
            self.suffixes.get(host.get(dot_position + 1..)?)
        })
    }

    /// The value that is stored under exactly this pattern.
    pub(crate) fn get_mut(&mut self, pattern: &HostPattern) -> Option<&mut V> {
        match pattern {
            HostPattern::Any => self.any.as_mut(),
            HostPattern::Suffix(name) => self.suffixes.get_mut(name.as_str()).map(|entry| &mut entry.value),
            HostPattern::Exact(name) => self.exact.get_mut(name.as_str()).map(|entry| &mut entry.value),
        }
    }

    /// The value that is stored under exactly this pattern, inserted first if it is missing. Always `Some`.
    pub(crate) fn get_or_insert_with(
        &mut self,
        pattern: &HostPattern,
        make: impl FnOnce() -> V,
    ) -> Option<&mut V> {
        let (map, name) = match pattern {
            HostPattern::Any => return Some(self.any.get_or_insert_with(make)),
            HostPattern::Exact(name) => (&mut self.exact, name),
            HostPattern::Suffix(name) => {
                if self.suffixes.get(name.as_str()).is_none() {
                    self.suffix_label_counts.add(label_count(name));
                }
                (&mut self.suffixes, name)
            }
        };

        let create = || HostEntry { name: name.as_str().as_bytes().into(), value: make() };
        map.get_or_insert_with(name.as_str(), create).map(|entry| &mut entry.value)
    }

    pub(crate) fn remove(&mut self, pattern: &HostPattern) {
        match pattern {
            HostPattern::Any => self.any = None,
            HostPattern::Exact(name) => self.exact.remove(name.as_str()),
            HostPattern::Suffix(name) => {
                if self.suffixes.get(name.as_str()).is_some() {
                    self.suffix_label_counts.remove(label_count(name));
                    self.suffixes.remove(name.as_str());
                }
            }
        }
    }

    /// All values, in no particular order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        let entries = self.exact.iter().chain(self.suffixes.iter());
        entries.map(|entry| &entry.value).chain(&self.any)
    }
}

fn label_count(name: &Hostname) -> usize {
    name.as_str().split('.').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(patterns: &[&str]) -> HostMap<String> {
        let mut map = HostMap::default();
        for pattern in patterns {
            map.get_or_insert_with(&HostPattern::parse(pattern), || (*pattern).to_owned());
        }
        map
    }

    fn found(map: &HostMap<String>, host: &str) -> Vec<String> {
        let all: Vec<String> = map.matching(host).cloned().collect();
        for passed in 0..=all.len() {
            assert_eq!(map.find(host, |one| (!all[..passed].contains(one)).then_some(one)), all.get(passed));
        }
        all
    }

    /// Gateway.spec.listeners: exact, then wildcards by labels, then none.
    #[test]
    fn the_most_specific_comes_first() {
        let map = map(&["", "*.com", "*.b.com", "*.a.b.com", "a.b.com", "b.com"]);
        assert_eq!(found(&map, "a.b.com"), ["a.b.com", "*.b.com", "*.com", ""]);
        assert_eq!(found(&map, "x.a.b.com"), ["*.a.b.com", "*.b.com", "*.com", ""]);
        assert_eq!(found(&map, "b.com"), ["b.com", "*.com", ""]);
        assert_eq!(found(&map, "com"), [""]);
        assert_eq!(found(&map, ".com"), [""]);
        assert_eq!(found(&map, ""), [""]);
    }

    /// A hostname never matches an IP address, even if it looks like one.
    #[test]
    fn addresses_match_only_the_any_pattern() {
        let map = map(&["", "1.2.3.4", "*.3.4"]);
        assert_eq!(found(&map, "1.2.3.4"), [""]);
        assert_eq!(found(&map, "[::1]"), [""]);
        assert_eq!(found(&map, "a.3.4"), ["*.3.4", ""]);
    }

    #[test]
    fn a_removed_pattern_no_longer_matches() {
        let mut map = map(&["*.b.com", "*.com", "a.b.com", ""]);
        for pattern in ["*.b.com", "", "absent.com", "*.absent.com"] {
            map.remove(&HostPattern::parse(pattern));
        }
        assert_eq!(found(&map, "a.b.com"), ["a.b.com", "*.com"]);
        assert_eq!(map.values().count(), 2);
        assert!(
            map.suffix_label_counts.has(1) && !map.suffix_label_counts.has(2),
            "suffixes of two labels are still looked for"
        );
    }
}
