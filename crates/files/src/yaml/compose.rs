//! From parser events to nodes: anchors, aliases, merge keys, duplicate keys, and the bounds on all of them.

use super::budget::{Budget, Size};
use super::scalar::{self, Resolved, Tag};
use super::{Content, Damaged, Document, Fault, Node, Place, mapping};
use crate::limits::{EMPTY_MAPPING_NODES, MAX_DEPTH, MAX_DOCUMENT_NODES, MAX_OBJECT_NODES};
use crate::rules::TOO_LARGE;
use granit_parser::{Event, Marker, Options, Parser, ScalarStyle, ScanError, Span, StrInput};
use portcullis_api::diagnostic::grouped;
use std::borrow::Cow;
use std::collections::HashMap;

/// Hands over the documents of a stream that begins at `start` of its file, in order.
///
/// What is wrong in one spoils that one: after an error of syntax the next `---` begins anew. A limit on size ends
/// the stream.
pub(super) fn parse(text: &str, start: Place, budget: &mut Budget, take: &mut dyn FnMut(Document)) {
    let mut parser = Parser::new_from_str_with_options(text, options());
    while let Some(event) = parser.next_event() {
        let document = match event {
            Ok((Event::DocumentStart(..), _)) => Composer::new(start, budget).document(&mut parser),
            Ok(_) => continue, // start and end of the stream and of documents
            Err(error) => Err(syntax_error(&error, start)),
        };
        match document {
            Ok(Ok(node)) if node.is_null() => {}
            Ok(document) => take(document),
            Err(Stop(fault)) => {
                let is_past_limit = fault.rule == &TOO_LARGE || budget.is_exhausted();
                take(Err(fault.into()));
                if is_past_limit {
                    break;
                }
                match parser.proceed_next_document() {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(error) => {
                        take(Err(syntax_error(&error, start).0.into()));
                        break;
                    }
                }
            }
        }
    }
}

/// What go-yaml reads and the YAML 1.2 specification does not, and the other way round.
fn options() -> Options {
    granit_parser::options! {
        strict_indentation: false,
        block_scalar_eof_without_line_feed: true,
        emit_unresolved_aliases: true,
        emit_comments: false,
    }
}

/// The fault after which a document cannot be read on.
struct Stop(Fault);

fn syntax_error(error: &ScanError, start: Place) -> Stop {
    Stop(Fault::new(place(error.marker()).from(start), format!("not YAML: {}", error.info())))
}

fn place(mark: &Marker) -> Place {
    let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    Place { line: number(mark.line().max(1)), column: number(mark.col()).saturating_add(1) }
}

/// The prefix of the tags that YAML itself defines, written `!!`.
const CORE: &str = "tag:yaml.org,2002:";

/// A collection whose end has not come yet.
struct Open {
    place: Place,
    anchor: usize,
    size: Size,
    /// The nodes of `size` that are in objects of a `List`, each of which has its own limit.
    listed: usize,
    /// It is the value of a key `items`.
    is_items: bool,
    items: Items,
}

/// A finished node, with what [`Open`] counted of it.
#[derive(Clone)]
struct Finished {
    node: Node,
    size: Size,
    listed: usize,
}

impl Finished {
    fn scalar(node: Node, bytes: usize) -> Self {
        Self { node, size: Size { nodes: 1, bytes, defaults: 0 }, listed: 0 }
    }
}

enum Items {
    Sequence(Vec<Node>),
    Mapping { pairs: Vec<mapping::Pair>, key: Option<mapping::Key> },
}

struct Composer<'b> {
    start: Place,
    budget: &'b mut Budget,
    anchors: HashMap<usize, Finished>,
    open: Vec<Open>,
    faults: Vec<Fault>,
}

impl<'b> Composer<'b> {
    fn new(start: Place, budget: &'b mut Budget) -> Self {
        Self { start, budget, anchors: HashMap::new(), open: Vec::new(), faults: Vec::new() }
    }

    /// Reads one document up to its end.
    fn document<'a>(mut self, parser: &mut Parser<'a, StrInput<'a>>) -> Result<Document, Stop> {
        while let Some(event) = parser.next_event() {
            let (event, span) = event.map_err(|error| syntax_error(&error, self.start))?;
            if let Some(root) = self.event(event, span)? {
                let faults = self.faults;
                return Ok(if faults.is_empty() {
                    Ok(root)
                } else {
                    Err(Damaged { faults, rest: Some(root) })
                });
            }
        }
        Err(Stop(Fault::new(self.start, "the document has no end")))
    }

    /// Takes an event; gives the root once it is whole.
    fn event(&mut self, event: Event<'_>, span: Span) -> Result<Option<Node>, Stop> {
        let place = place(&span.start).from(self.start);
        match event {
            Event::Scalar(text, style, anchor, tag) => {
                let plain = style == ScalarStyle::Plain;
                let merge = plain && text == mapping::MERGE && tag.is_none();
                let bytes = text.len();
                let node = self.scalar(text, tag.as_deref(), plain, place);
                self.finish(Finished::scalar(node, bytes), anchor, merge)
            }
            Event::Alias(anchor) => self.alias(anchor, place),
            Event::UnresolvedAlias(name) => {
                self.unresolved(place, format!("there is no anchor &{name} before this alias"))
            }
            Event::SequenceStart(_, anchor, _) => self.start(place, anchor, Items::Sequence(Vec::new())),
            Event::MappingStart(_, anchor, _) => {
                self.start(place, anchor, Items::Mapping { pairs: Vec::new(), key: None })
            }
            Event::SequenceEnd | Event::MappingEnd => self.end(),
            _ => Ok(None), // comments, and the ends of things that hold no node
        }
    }

    fn scalar(
        &mut self,
        text: Cow<'_, str>,
        tag: Option<&granit_parser::Tag>,
        plain: bool,
        place: Place,
    ) -> Node {
        let tag = tag.map(|tag| if tag.handle() == CORE { Tag::Core(tag.suffix()) } else { Tag::Other });
        let content = match scalar::resolve(text, tag, plain) {
            Ok(scalar) => {
                if scalar.value == Resolved::NotFinite {
                    let message = format!("{} is a number that JSON cannot hold", scalar.text);
                    let hint = format!("write \"{}\" if it is meant as text", scalar.text);
                    self.faults.push(Fault::new(place, message).with_hint(hint));
                }
                Content::Scalar(scalar)
            }
            Err(message) => {
                self.faults.push(Fault::new(place, message));
                Content::null()
            }
        };
        Node { place, content }
    }

    /// The anchor's node again, at the alias's place.
    fn alias(&mut self, anchor: usize, place: Place) -> Result<Option<Node>, Stop> {
        let Some(mut anchored) = self.anchors.get(&anchor).cloned() else {
            return self.unresolved(place, "the alias lies within the anchor it names".to_owned());
        };
        self.budget.spend(anchored.size, place).map_err(Stop)?;
        anchored.node.place = place;
        if self.open.len() + anchored.node.depth() > MAX_DEPTH {
            return Err(too_deep(place));
        }
        self.finish(anchored, 0, false)
    }

    fn unresolved(&mut self, place: Place, message: String) -> Result<Option<Node>, Stop> {
        self.faults.push(Fault::new(place, message));
        self.finish(Finished::scalar(Node { place, content: Content::null() }, 0), 0, false)
    }

    fn start(&mut self, place: Place, anchor: usize, items: Items) -> Result<Option<Node>, Stop> {
        if self.open.len() >= MAX_DEPTH {
            return Err(too_deep(place));
        }
        let is_items = match self.open.last().map(|open| &open.items) {
            Some(Items::Mapping { key: Some(key), .. }) => key.node.as_str() == Some("items"),
            _ => false,
        };
        self.open.push(Open {
            place,
            anchor,
            size: Size { nodes: 1, ..Size::default() },
            listed: 0,
            is_items,
            items,
        });
        Ok(None)
    }

    fn end(&mut self) -> Result<Option<Node>, Stop> {
        let Some(Open { place, anchor, mut size, listed, items, .. }) = self.open.pop() else {
            return Ok(None);
        };
        let content = match items {
            Items::Sequence(items) => Content::Sequence(items.into()),
            Items::Mapping { pairs, .. } => {
                if pairs.is_empty() {
                    size.defaults = EMPTY_MAPPING_NODES - 1;
                }
                // Merge keys within each other copy the same entries at every level, without any alias.
                let copied = Size { nodes: mapping::merged_entries(&pairs), ..Size::default() };
                self.budget.spend(copied, place).map_err(Stop)?;
                Content::Mapping(mapping::entries(pairs, &mut self.faults).into())
            }
        };
        self.finish(Finished { node: Node { place, content }, size, listed }, anchor, false)
    }

    /// Puts a whole node where it belongs; `merge` says that as a key it is the merge key.
    fn finish(&mut self, finished: Finished, anchor: usize, merge: bool) -> Result<Option<Node>, Stop> {
        if anchor > 0 {
            self.anchors.insert(anchor, finished.clone());
        }
        let Finished { node, size, listed } = finished;
        let Some(open) = self.open.last_mut() else { return Ok(Some(node)) };
        let is_listed_object = open.is_items && matches!(node.content, Content::Mapping(_));
        open.size += size;
        open.listed += if is_listed_object { size.nodes } else { listed };
        if open.size.nodes - open.listed > MAX_OBJECT_NODES {
            return Err(Stop(Fault::object_too_large(open.place)));
        }
        if open.size.nodes > MAX_DOCUMENT_NODES {
            let message = format!("a document with more than {} nodes", grouped(MAX_DOCUMENT_NODES));
            return Err(Stop(Fault::of(&TOO_LARGE, open.place, message)));
        }
        match &mut open.items {
            Items::Sequence(items) => items.push(node),
            Items::Mapping { pairs, key } => match key.take() {
                None => *key = Some(mapping::Key { node, merge }),
                Some(key) => pairs.push(mapping::Pair { key, value: node }),
            },
        }
        Ok(None)
    }
}

fn too_deep(place: Place) -> Stop {
    Stop(Fault::new(place, format!("nested more than {MAX_DEPTH} levels deep")))
}
