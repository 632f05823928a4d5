//! Compares how the old and the new configuration modify the headers of one sample request and its response.
//!
//! The same modifications can be spread over filters in different ways, which is not a change that `diff` should
//! report. So the filters are not compared. Their edits are collected per header, and those lists are compared.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{
    Filter, HeaderModifier, HeaderName, HeaderValue, ProxyHeaders, Template, TemplatePart,
};

use super::{Both, Comparison};
use crate::credentials::shown;
use crate::diff::treatment::Treatment;

/// One change of a header.
#[derive(PartialEq)]
enum Edit<'m> {
    Remove,
    Set(Text<'m>),
    Add(Text<'m>),
}

/// The value that an edit gives a header.
#[derive(PartialEq)]
enum Text<'m> {
    Literal(Vec<u8>),
    /// A value with command operators, such as `%DOWNSTREAM_REMOTE_ADDRESS%`, that are expanded.
    Format(&'m [u8]),
    Template(&'m Template),
}

/// The edits of each header, in order.
#[derive(Default)]
struct Edits<'m>(BTreeMap<&'m str, Vec<Edit<'m>>>);

/// The combined edits of a filter chain, for the request and for the response.
#[derive(Default)]
struct ChainEdits<'m> {
    request: Edits<'m>,
    response: Edits<'m>,
}

impl Comparison<'_, '_> {
    /// Compares the header edits of two filter chains. `suffix` follows each statement, and says where the filters run.
    pub(super) fn headers(&mut self, filters: &Both<&[&Filter]>, suffix: &Both<String>) {
        let chain_edits =
            filters.map_with_side(|side, filters| ChainEdits::new(filters, self.treatments.get(side)));
        self.edits("request header", chain_edits.map(|chain_edits| &chain_edits.request), suffix);
        self.edits("response header", chain_edits.map(|chain_edits| &chain_edits.response), suffix);
    }

    fn edits(&mut self, aspect: &'static str, edits: Both<&Edits<'_>>, suffix: &Both<String>) {
        let names: BTreeSet<&str> = edits.old.0.keys().chain(edits.new.0.keys()).copied().collect();
        for name in names {
            self.compare_described(aspect, &edits.map(|edits| edits.0.get(name)), |side, edits| {
                let steps: Vec<String> = edits.iter().map(|edit| edit.words(name)).collect();
                steps.join(", then ") + suffix.get(side)
            });
        }
    }
}

impl<'m> ChainEdits<'m> {
    fn new(filters: &[&'m Filter], treatment: &Treatment<'_>) -> ChainEdits<'m> {
        let options = treatment.rule.and_then(|rule| rule.options.as_ref());
        let expands_operators = options.is_some_and(|options| options.expands_header_operators);
        let scheme = treatment.request.map_or("", |(_, explanation)| explanation.request.scheme);
        let mut chain_edits = ChainEdits::default();
        for filter in filters {
            match filter {
                Filter::RequestHeaders(modifier) => chain_edits.request.apply(modifier, expands_operators),
                Filter::ResponseHeaders(modifier) => chain_edits.response.apply(modifier, expands_operators),
                Filter::ProxyHeaders(headers) => chain_edits.request.apply_templates(headers, scheme),
                _ => {}
            }
        }
        chain_edits
    }
}

impl<'m> Edits<'m> {
    /// Records an edit that makes all earlier edits of the header irrelevant.
    fn replace(&mut self, name: &'m HeaderName, edit: Edit<'m>) {
        self.0.insert(name.as_str(), vec![edit]);
    }

    fn apply(&mut self, HeaderModifier { set, add, remove }: &'m HeaderModifier, expands_operators: bool) {
        let text = |value: &'m HeaderValue| {
            if expands_operators && HeaderModifier::format(value).is_some() {
                Text::Format(value.as_bytes())
            } else {
                Text::Literal(value.as_bytes().to_vec())
            }
        };
        for (name, value) in set {
            self.replace(name, Edit::Set(text(value)));
        }
        for (name, value) in add {
            self.0.entry(name.as_str()).or_default().push(Edit::Add(text(value)));
        }
        for name in remove {
            self.replace(name, Edit::Remove);
        }
    }

    /// Records headers whose values are templates. A template that is empty removes its header.
    fn apply_templates(&mut self, ProxyHeaders(headers): &'m ProxyHeaders, scheme: &str) {
        for (name, template) in headers {
            // The proxy sets `x-forwarded-proto` before it expands templates. So a template that only copies that
            // header has the same effect as a literal with the request's scheme.
            let is_scheme = matches!(&template.0[..], [TemplatePart::Header(name)] if name.as_str() == "x-forwarded-proto");
            let edit = match template.to_text() {
                Some(text) if text.is_empty() => Edit::Remove,
                Some(text) => Edit::Set(Text::Literal(text.into_bytes())),
                None if is_scheme => Edit::Set(Text::Literal(scheme.into())),
                None => Edit::Set(Text::Template(template)),
            };
            self.replace(name, edit);
        }
    }
}

impl Edit<'_> {
    fn words(&self, name: &str) -> String {
        let (verb, text) = match self {
            Edit::Remove => return format!("remove {name}"),
            Edit::Set(text) => ("set", text),
            Edit::Add(text) => ("add", text),
        };
        let value = match text {
            Text::Literal(bytes) => String::from_utf8_lossy(bytes),
            Text::Format(bytes) => String::from_utf8_lossy(bytes),
            Text::Template(template) => template.to_string().into(),
        };
        format!("{verb} {name}: {}", shown(name, &value))
    }
}
