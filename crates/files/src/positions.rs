//! Remembers the line and column of each field of an object, so that later diagnostics can point into the file.
//!
//! Positions are relative to the object's first line. Objects of the same shape can thus share one `Layout`, which
//! saves memory in large generated files.

use crate::yaml::{Content, Location, Node};
use portcullis_api::field_path::Step;
use portcullis_api::{FieldPath, Position};
use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;

/// The position of an object and of its fields.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    file: Arc<PathBuf>,
    /// The line that the positions in `layout` are relative to.
    line: u32,
    layout: Arc<Layout>,
}

/// Lets objects with identical layouts share one copy. The objects of a large file usually come from a few templates.
#[derive(Debug, Default)]
pub(crate) struct Layouts(HashSet<Arc<Layout>>);

impl Layouts {
    /// Records the positions of an object in `file`, and of its fields.
    pub(crate) fn source(&mut self, file: &Arc<PathBuf>, object: &Node) -> Source {
        let (line, layout) = Layout::build(object);
        Source { file: Arc::clone(file), line, layout: self.intern(layout) }
    }

    /// The shared copy of `layout`, which is added if it is new.
    fn intern(&mut self, layout: Layout) -> Arc<Layout> {
        if let Some(shared) = self.0.get(&layout) {
            return Arc::clone(shared);
        }
        let shared = Arc::new(layout);
        self.0.insert(Arc::clone(&shared));
        shared
    }
}

impl Source {
    /// The position of a field, or of its nearest ancestor if it is absent.
    ///
    /// For a list or mapping this is the position of its key, since its first entry may be lines away.
    ///
    /// A path into a Secret's `data` is also looked up in `stringData`, since the API server merges that into `data`.
    pub(crate) fn locate(&self, path: &FieldPath) -> Position {
        let location = self.layout.locate(path);
        at(&self.file, Location { line: self.line + location.line, ..location })
    }
}

/// A location in a file, as a diagnostic's position.
pub(crate) fn at(file: &Arc<PathBuf>, location: Location) -> Position {
    Position { file: Arc::clone(file), line: location.line, column: location.column }
}

/// The positions of an object's nodes, in preorder: each node is followed by all nodes below it.
///
/// It is a flat list instead of a tree to save allocations, since there may be ten thousand objects with dozens of
/// nodes each.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Layout {
    fields: Box<[Field]>,
    /// The keys of all fields, concatenated.
    names: Box<str>,
}

/// One node of an object.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Field {
    location: Location,
    /// The start and end of the field's key in `Layout::names`. The range is empty for list items.
    name: (u32, u32),
    /// The number of fields in this node's subtree, including itself.
    subtree_size: u32,
}

/// How far a path leads into a layout.
struct PathMatch {
    /// How many steps of the path exist.
    matched_steps: usize,
    /// The index of the field at which they end.
    field: usize,
}

impl Layout {
    /// Returns the object's first line, and its layout relative to that line.
    fn build(object: &Node) -> (u32, Self) {
        let mut builder = LayoutBuilder::default();
        builder.push(object, object.location, "");

        // Use the lowest line as the base, not the object's own. An alias may bring in fields from further up in the
        // file.
        let first_line = builder.fields.iter().map(|field| field.location.line).min().unwrap_or(0);
        for field in &mut builder.fields {
            field.location.line -= first_line;
        }
        (first_line, Self { fields: builder.fields.into(), names: builder.names.into() })
    }

    /// The relative location of the field at `path`, or of its nearest ancestor.
    fn locate(&self, path: &FieldPath) -> Location {
        let steps = path.steps();
        let mut best_match = self.descend(steps);
        if let Some((Step::Field(first), rest)) = steps.split_first()
            && **first == *"data"
        {
            let string_data_steps: Vec<Step> =
                std::iter::once(Step::Field("stringData".into())).chain(rest.iter().cloned()).collect();
            // Use whichever of `data` and `stringData` matches more steps of the path.
            let in_string_data = self.descend(&string_data_steps);
            if in_string_data.matched_steps > best_match.matched_steps {
                best_match = in_string_data;
            }
        }
        self.fields.get(best_match.field).map_or(Location { line: 1, column: 1 }, |field| field.location)
    }

    /// Follows the steps as far as they exist.
    fn descend(&self, steps: &[Step]) -> PathMatch {
        let mut field = 0;
        let mut subtree_size = self.fields.len();
        for (matched_steps, step) in steps.iter().enumerate() {
            let Some((child, child_size)) = self.child(field, subtree_size, step) else {
                return PathMatch { matched_steps, field };
            };
            field = child;
            subtree_size = child_size;
        }
        PathMatch { matched_steps: steps.len(), field }
    }

    /// Finds the child that `step` selects, given the index and the subtree size of its parent. Returns the child's index
    /// and subtree size.
    fn child(&self, parent: usize, subtree_size: usize, step: &Step) -> Option<(usize, usize)> {
        let end = parent + subtree_size;
        let mut child = parent + 1;
        let mut index = 0;
        while child < end {
            let field = self.fields.get(child)?;
            let is_selected = match step {
                Step::Field(name) | Step::Key(name) => self.name(field) == Some(name),
                Step::Index(expected) => index == *expected,
            };
            if is_selected {
                return Some((child, field.subtree_size as usize));
            }

            // The next sibling follows this child's subtree.
            child += (field.subtree_size as usize).max(1);
            index += 1;
        }
        None
    }

    fn name(&self, field: &Field) -> Option<&str> {
        let (start, end) = field.name;
        self.names.get(start as usize..end as usize)
    }
}

#[derive(Default)]
struct LayoutBuilder {
    fields: Vec<Field>,
    names: String,
}

impl LayoutBuilder {
    /// Appends `node` and everything below it. `name` is the node's key, and `key_location` is where that key is. For a
    /// list item, `name` is empty, and `key_location` is the item's own location.
    fn push(&mut self, node: &Node, key_location: Location, name: &str) {
        let location = if matches!(node.content, Content::Scalar(_)) { node.location } else { key_location };
        let start = to_u32(self.names.len());
        self.names.push_str(name);
        let index = self.fields.len();
        self.fields.push(Field { location, name: (start, to_u32(self.names.len())), subtree_size: 1 });

        match &node.content {
            Content::Scalar(_) => {}
            Content::Sequence(items) => {
                for item in items.iter() {
                    self.push(item, item.location, "");
                }
            }
            Content::Mapping(entries) => {
                for entry in entries.iter() {
                    self.push(&entry.value, entry.location, &entry.key);
                }
            }
        }

        let subtree_size = to_u32(self.fields.len() - index);
        if let Some(field) = self.fields.get_mut(index) {
            field.subtree_size = subtree_size;
        }
    }
}

/// An offset or a count as a `u32`. It always fits, since files are limited to far less than 4 GiB.
fn to_u32(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}
