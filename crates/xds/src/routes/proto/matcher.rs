//! Match trees (Envoy's generic matching API) with a deterministic encoding.
//!
//! This declares `xds.type.matcher.v3.Matcher` again, with only the fields that we set. Its map is sorted, where the
//! generated type has a hash map, so that equal trees encode to equal bytes and keep their resource version.

use std::collections::BTreeMap;

use envoy_types::pb::xds::core::v3::TypedExtensionConfig;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;

/// `xds.type.matcher.v3.Matcher`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Matcher {
    #[prost(message, optional, boxed, tag = "3")]
    pub(crate) on_no_match: Option<Box<OnMatch>>,
    #[prost(oneof = "MatcherType", tags = "1, 2")]
    pub(crate) matcher_type: Option<MatcherType>,
}

/// A matcher's `matcher_type` oneof.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum MatcherType {
    #[prost(message, tag = "1")]
    List(MatcherList),
    #[prost(message, tag = "2")]
    Tree(MatcherTree),
}

/// `xds.type.matcher.v3.Matcher.MatcherList`. The first matcher that matches wins.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct MatcherList {
    #[prost(message, repeated, tag = "1")]
    pub(crate) matchers: Vec<FieldMatcher>,
}

/// `xds.type.matcher.v3.Matcher.MatcherList.FieldMatcher`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct FieldMatcher {
    #[prost(message, optional, tag = "1")]
    pub(crate) predicate: Option<Predicate>,
    #[prost(message, optional, tag = "2")]
    pub(crate) on_match: Option<OnMatch>,
}

/// `xds.type.matcher.v3.Matcher.MatcherTree`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct MatcherTree {
    #[prost(message, optional, tag = "1")]
    pub(crate) input: Option<TypedExtensionConfig>,
    #[prost(message, optional, tag = "3")]
    pub(crate) prefix_match_map: Option<MatchMap>,
}

/// `xds.type.matcher.v3.Matcher.MatcherTree.MatchMap`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct MatchMap {
    #[prost(btree_map = "string, message", tag = "1")]
    pub(crate) map: BTreeMap<String, OnMatch>,
}

/// `xds.type.matcher.v3.Matcher.OnMatch`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct OnMatch {
    #[prost(oneof = "OnMatchKind", tags = "1, 2")]
    pub(crate) on_match: Option<OnMatchKind>,
}

/// The `on_match` oneof.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum OnMatchKind {
    #[prost(message, tag = "1")]
    Matcher(Box<Matcher>),
    #[prost(message, tag = "2")]
    Action(TypedExtensionConfig),
}

impl From<Matcher> for OnMatch {
    fn from(matcher: Matcher) -> OnMatch {
        OnMatch { on_match: Some(OnMatchKind::Matcher(Box::new(matcher))) }
    }
}

impl From<TypedExtensionConfig> for OnMatch {
    fn from(action: TypedExtensionConfig) -> OnMatch {
        OnMatch { on_match: Some(OnMatchKind::Action(action)) }
    }
}
