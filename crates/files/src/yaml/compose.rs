//! Builds the tree of nodes for each YAML document from the parser's events. This expands aliases and merge keys,
//! detects duplicate keys, and enforces the limits on depth and size that protect against huge or malicious files.

use super::budget::{Budget, Size};
use super::scalar::{self, ScalarValue, Tag};
use super::{Content, Document, InvalidDocument, Location, Node, ParseError, mapping};
use crate::limits::{EMPTY_MAPPING_NODES, MAX_DEPTH, MAX_DOCUMENT_NODES, MAX_OBJECT_NODES};
use crate::rules::TOO_LARGE;
use granit_parser::{Event, Marker, Options, Parser, ScalarStyle, ScanError, Span, StrInput};
use portcullis_api::diagnostic::with_separators;
use std::borrow::Cow;
use std::collections::HashMap;

/// Passes each document of a stream to `emit`, in order. `start` is the stream's location in its file.
///
/// An error affects only its own document: after a syntax error, parsing resumes at the next `---`. Exceeding a
/// size limit ends the stream.
pub(super) fn parse(text: &str, start: Location, budget: &mut Budget, emit: &mut dyn FnMut(Document)) {
    let mut parser = Parser::new_from_str_with_options(text, options());
    while let Some(event) = parser.next_event() {
        let composed = match event {
            Ok((Event::DocumentStart { .. }, _)) => Composer::new(start, budget).document(&mut parser),
            Ok(_) => continue, // start and end of the stream and of documents
            Err(error) => Err(syntax_error(&error, start)),
        };
        let parse_error = match composed {
            Ok(Ok(node)) if node.is_null() => continue,
            Ok(document) => {
                emit(document);
                continue;
            }
            Err(AbortingError(parse_error)) => parse_error,
        };

        let is_past_limit = parse_error.rule == &TOO_LARGE || budget.is_exhausted();
        emit(Err(parse_error.into()));
        if is_past_limit {
            break;
        }

        // Skip the rest of the broken document.
        match parser.proceed_next_document() {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) => {
                let AbortingError(parse_error) = syntax_error(&error, start);
                emit(Err(parse_error.into()));
                break;
            }
        }
    }
}

/// The parser's options. Where go-yaml, which kubectl uses, differs from the YAML 1.2 specification, they follow go-yaml.
fn options() -> Options {
    granit_parser::options! {
        strict_indentation: false,
        block_scalar_eof_without_line_feed: true,
        emit_unresolved_aliases: true,
        emit_comments: false,
    }
}

/// An error that ends the parsing of a document.
struct AbortingError(ParseError);

/// A syntax error of the parser, in a stream that begins at `start` in its file.
fn syntax_error(error: &ScanError, start: Location) -> AbortingError {
    AbortingError(ParseError::new(
        location(error.marker()).offset_by(start),
        format!("not YAML: {}", error.info()),
    ))
}

/// A position of the parser, which counts columns from 0, as a location within the stream.
fn location(mark: &Marker) -> Location {
    let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    Location { line: number(mark.line().max(1)), column: number(mark.col()).saturating_add(1) }
}

/// The prefix of the tags that YAML itself defines, written `!!`.
const CORE_TAG_PREFIX: &str = "tag:yaml.org,2002:";

/// The anchor ID that the parser gives a node without an anchor.
const NO_ANCHOR: usize = 0;

/// A collection that is still being parsed.
struct OpenCollection {
    location: Location,
    /// The parser's ID of the collection's anchor, or `NO_ANCHOR`.
    anchor: usize,
    size: Size,
    /// How many of the nodes in `size` belong to the objects of a Kubernetes `List`. They do not count against this
    /// collection's limit, since each of those objects has its own.
    list_item_nodes: usize,
    /// Whether the collection is the value of an `items` key, and so may hold the objects of a `List`.
    is_items: bool,
    items: Items,
}

/// A finished node, with the counts from [`OpenCollection`].
#[derive(Clone)]
struct FinishedNode {
    node: Node,
    size: Size,
    list_item_nodes: usize,
}

impl FinishedNode {
    /// A scalar with this many bytes of text.
    fn scalar(node: Node, bytes: usize) -> Self {
        Self { node, size: Size { nodes: 1, bytes, defaults: 0 }, list_item_nodes: 0 }
    }
}

/// The children of an open collection. In a mapping, `key` is a key whose value has not been parsed yet.
enum Items {
    Sequence(Vec<Node>),
    Mapping { pairs: Vec<mapping::Pair>, key: Option<mapping::Key> },
}

/// Builds one document from its events, with a stack of open collections instead of recursion.
struct Composer<'b> {
    /// Where the stream begins in its file.
    start: Location,
    budget: &'b mut Budget,
    /// The anchored nodes so far, by the parser's anchor ID.
    anchors: HashMap<usize, FinishedNode>,
    /// The collections around the current event, outermost first.
    open: Vec<OpenCollection>,
    /// Errors that make the document invalid but do not stop its parsing.
    parse_errors: Vec<ParseError>,
}

impl<'b> Composer<'b> {
    fn new(start: Location, budget: &'b mut Budget) -> Self {
        Self { start, budget, anchors: HashMap::new(), open: Vec::new(), parse_errors: Vec::new() }
    }

    /// Reads one document up to its end.
    ///
    /// The outer error ends parsing early. The inner one is a document that was read to its end, but is invalid.
    fn document<'a>(mut self, parser: &mut Parser<'a, StrInput<'a>>) -> Result<Document, AbortingError> {
        while let Some(event) = parser.next_event() {
            let (event, span) = event.map_err(|error| syntax_error(&error, self.start))?;
            if let Some(root) = self.event(event, span)? {
                let parse_errors = self.parse_errors;
                return Ok(if parse_errors.is_empty() {
                    Ok(root)
                } else {
                    Err(InvalidDocument { parse_errors, rest: Some(root) })
                });
            }
        }
        Err(AbortingError(ParseError::new(self.start, "the document has no end")))
    }

    /// Handles an event. Returns the root once it is complete.
    fn event(&mut self, event: Event<'_>, span: Span) -> Result<Option<Node>, AbortingError> {
        let location = location(&span.start).offset_by(self.start);
        match event {
            Event::Scalar { value: text, style, anchor_id, tag, .. } => {
                let is_plain = matches!(style, ScalarStyle::Plain { .. });
                let is_merge_key = is_plain && text == mapping::MERGE && tag.is_none();
                let bytes = text.len();
                let node = self.scalar(text, tag.as_deref(), is_plain, location);
                self.finish(FinishedNode::scalar(node, bytes), anchor_id, is_merge_key)
            }
            Event::Alias { anchor_id, .. } => self.alias(anchor_id, location),
            Event::UnresolvedAlias { name, .. } => {
                self.unresolved(location, format!("there is no anchor &{name} before this alias"))
            }
            Event::SequenceStart { anchor_id, .. } => {
                self.open_collection(location, anchor_id, Items::Sequence(Vec::new()))
            }
            Event::MappingStart { anchor_id, .. } => {
                self.open_collection(location, anchor_id, Items::Mapping { pairs: Vec::new(), key: None })
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => self.close_collection(),
            _ => Ok(None), // comments, and end events that complete no node
        }
    }

    /// The node for a scalar. If the scalar is invalid, an error is recorded, and parsing goes on.
    fn scalar(
        &mut self,
        text: Cow<'_, str>,
        tag: Option<&granit_parser::Tag>,
        is_plain: bool,
        location: Location,
    ) -> Node {
        let tag =
            tag.map(|tag| if tag.handle() == CORE_TAG_PREFIX { Tag::Core(tag.suffix()) } else { Tag::Other });
        let content = match scalar::resolve(text, tag, is_plain) {
            Ok(scalar) => {
                if scalar.value == ScalarValue::NotFinite {
                    let message = format!("{} is a number that JSON cannot hold", scalar.text);
                    let hint = format!("write \"{}\" if it is meant as text", scalar.text);
                    self.parse_errors.push(ParseError::new(location, message).with_hint(hint));
                }
                Content::Scalar(scalar)
            }
            Err(message) => {
                self.parse_errors.push(ParseError::new(location, message));
                Content::null()
            }
        };
        Node { location, content }
    }

    /// Adds a copy of the anchor's node at the alias's location, and charges the budget for it.
    fn alias(&mut self, anchor: usize, location: Location) -> Result<Option<Node>, AbortingError> {
        // An anchor is recorded only when its node is finished. So if it is not recorded yet, the alias is inside that
        // node.
        let Some(mut anchored) = self.anchors.get(&anchor).cloned() else {
            return self.unresolved(location, "the alias refers to an anchor that contains it".to_owned());
        };

        self.budget.spend(anchored.size, location).map_err(AbortingError)?;
        anchored.node.location = location;
        if self.open.len() + anchored.node.depth() > MAX_DEPTH {
            return Err(too_deep(location));
        }
        let is_merge_key = false;
        self.finish(anchored, NO_ANCHOR, is_merge_key)
    }

    /// Records the error of an alias without a usable anchor, and puts a null in its place.
    fn unresolved(&mut self, location: Location, message: String) -> Result<Option<Node>, AbortingError> {
        self.parse_errors.push(ParseError::new(location, message));
        let null = FinishedNode::scalar(Node { location, content: Content::null() }, 0);
        let is_merge_key = false;
        self.finish(null, NO_ANCHOR, is_merge_key)
    }

    /// Begins a sequence or a mapping, whose `items` are still empty.
    fn open_collection(
        &mut self,
        location: Location,
        anchor: usize,
        items: Items,
    ) -> Result<Option<Node>, AbortingError> {
        if self.open.len() >= MAX_DEPTH {
            return Err(too_deep(location));
        }

        let is_items = match self.open.last().map(|open| &open.items) {
            Some(Items::Mapping { key: Some(key), .. }) => key.node.as_str() == Some("items"),
            _ => false,
        };
        self.open.push(OpenCollection {
            location,
            anchor,
            size: Size { nodes: 1, ..Size::default() },
            list_item_nodes: 0,
            is_items,
            items,
        });
        Ok(None)
    }

    /// Ends the innermost open collection, and adds it to its parent.
    fn close_collection(&mut self) -> Result<Option<Node>, AbortingError> {
        let Some(OpenCollection { location, anchor, mut size, list_item_nodes, items, .. }) = self.open.pop()
        else {
            return Ok(None);
        };
        let content = match items {
            Items::Sequence(items) => Content::Sequence(items.into()),
            Items::Mapping { pairs, .. } => {
                // Validation will fill `{}` with defaults, so an alias of it is charged `EMPTY_MAPPING_NODES`. One is
                // in `size.nodes` already.
                if pairs.is_empty() {
                    size.defaults = EMPTY_MAPPING_NODES - 1;
                }
                // Merge keys are charged even if they use no alias, because nested ones copy the same entries again at
                // every level.
                let copied = Size { nodes: mapping::merged_entries(&pairs), ..Size::default() };
                self.budget.spend(copied, location).map_err(AbortingError)?;
                Content::Mapping(mapping::entries(pairs, &mut self.parse_errors).into())
            }
        };
        let finished = FinishedNode { node: Node { location, content }, size, list_item_nodes };
        let is_merge_key = false;
        self.finish(finished, anchor, is_merge_key)
    }

    /// Adds a finished node to its parent, and checks the limits on size. `is_merge_key` says whether it is a plain `<<`.
    ///
    /// Returns the node if it has no parent, which makes it the root.
    fn finish(
        &mut self,
        finished: FinishedNode,
        anchor: usize,
        is_merge_key: bool,
    ) -> Result<Option<Node>, AbortingError> {
        if anchor != NO_ANCHOR {
            self.anchors.insert(anchor, finished.clone());
        }
        let FinishedNode { node, size, list_item_nodes } = finished;
        let Some(parent) = self.open.last_mut() else { return Ok(Some(node)) };

        // A `List` may be larger than any one object. So the objects in its `items` are left out when it is checked
        // against the limit for objects.
        let is_listed_object = parent.is_items && matches!(node.content, Content::Mapping(_));
        parent.size += size;
        parent.list_item_nodes += if is_listed_object { size.nodes } else { list_item_nodes };
        if parent.size.nodes - parent.list_item_nodes > MAX_OBJECT_NODES {
            return Err(AbortingError(ParseError::object_too_large(parent.location)));
        }
        if parent.size.nodes > MAX_DOCUMENT_NODES {
            let message = format!("a document with more than {} nodes", with_separators(MAX_DOCUMENT_NODES));
            return Err(AbortingError(ParseError::with_rule(&TOO_LARGE, parent.location, message)));
        }

        match &mut parent.items {
            Items::Sequence(items) => items.push(node),
            // In a mapping, keys and values alternate.
            Items::Mapping { pairs, key } => match key.take() {
                None => *key = Some(mapping::Key { node, is_merge: is_merge_key }),
                Some(key) => pairs.push(mapping::Pair { key, value: node }),
            },
        }
        Ok(None)
    }
}

fn too_deep(location: Location) -> AbortingError {
    AbortingError(ParseError::new(location, format!("nested more than {MAX_DEPTH} levels deep")))
}
