//! Query parameters: reading them, searching by them, and writing them into links.

use std::collections::BTreeMap;

use portcullis_inspect::overview::parse_origin;
use portcullis_model::Origin;

/// The decoded query of a request. Empty values count as absent, because an HTML form sends every field, even those
/// left blank.
#[derive(Debug, Default)]
pub(crate) struct Parameters(BTreeMap<String, String>);

impl Parameters {
    pub(crate) fn parse(query: &str) -> Parameters {
        let pairs = form_urlencoded::parse(query.as_bytes()).into_owned();
        Parameters(pairs.filter(|(_, value)| !value.is_empty()).collect())
    }

    /// A parameter's value; empty if it is absent.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", |value| value.trim())
    }

    /// The object that a parameter names as `Kind/namespace/name`.
    pub(crate) fn object(&self, name: &str) -> Option<Origin> {
        parse_origin(self.get(name))
    }

    /// The search that the parameter `q` asks for.
    pub(crate) fn search(&self) -> Search {
        Search(self.get("q").split_whitespace().map(str::to_lowercase).collect())
    }

    /// A link to another page of the same list.
    pub(crate) fn page_link(&self, page: usize) -> String {
        let page = page.to_string();
        let kept = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        link("", kept.filter(|(name, _)| *name != "page").chain([("page", page.as_str())]))
    }
}

/// Words that must all occur in an item's text, in any order and case.
#[derive(Debug)]
pub(crate) struct Search(Vec<String>);

impl Search {
    /// Whether an item with these `texts` has all words. An empty search matches everything, without calling `texts`.
    pub(crate) fn matches(&self, texts: impl FnOnce() -> Vec<String>) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let text = texts().join("\n").to_lowercase();
        self.0.iter().all(|word| text.contains(word))
    }
}

/// A path with an encoded query.
pub(crate) fn link<'a>(path: &str, pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    format!("{path}?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_needs_every_word_in_any_case() {
        let cases =
            [("", true), ("q=SHOP", true), ("q=%2Fapi+shop", true), ("q=shop+blog", false), ("q=%ff", false)];
        for (query, expected) in cases {
            let texts = || vec!["HTTPRoute/a/shop".to_owned(), "prefix /API".to_owned()];
            assert_eq!(Parameters::parse(query).search().matches(texts), expected, "{query}");
        }
    }

    #[test]
    fn a_page_link_keeps_the_other_parameters_encoded() {
        let parameters = Parameters::parse("page=7&q=%22%3E%26x&sort=");
        assert_eq!(parameters.page_link(8), "?q=%22%3E%26x&page=8");
    }
}
