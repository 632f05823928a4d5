//! Makes a listing from rustdoc's JSON.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};

use public_api::PublicItem;
use rustdoc_types::{Attribute, Crate, Id, Impl, Item, ItemEnum, StructKind, Type, VariantKind};

use crate::listing::Listing;
use crate::{Error, hidden, signature};

/// The other automatic traits depend on the compiler's version, or hardly matter to users.
const AUTO_TRAITS: [&str; 2] = ["Send", "Sync"];
/// Derived along with other traits, and unstable.
const COMPILER_TRAITS: [&str; 2] = ["StructuralPartialEq", "TrivialClone"];

/// The public items of the crates as they are now.
#[derive(Default)]
pub(crate) struct Api {
    pub(crate) listing: Listing,
    /// Where a re-export or a type alias leads, and where the item that is defined at a private path is listed.
    pub(crate) aliases: BTreeMap<String, String>,
    /// The paths that have `#[doc(hidden)]`, or are within an item that has it.
    pub(crate) hidden: BTreeSet<String>,
    /// The paths of the structs, enums and variants that cannot gain a member without a break.
    pub(crate) closed: BTreeSet<String>,
    /// The paths of the structs, enums and traits.
    pub(crate) types: BTreeSet<String>,
    /// The facts of the listing that are implementations of traits.
    pub(crate) implementations: BTreeSet<String>,
}

pub(crate) fn read(files: &[PathBuf]) -> Result<Api, Error> {
    let mut api = Api::default();
    for file in files {
        let text = fs::read_to_string(file).map_err(Error::file(file))?;
        let json: Crate = serde_json::from_str(&text).map_err(invalid(file))?;
        let builder = public_api::Builder::from_rustdoc_json(file).omit_blanket_impls(true).sorted(false);
        let items: Vec<PublicItem> = builder.build().map_err(invalid(file))?.into_items().collect();
        api.hidden.extend(hidden::module_paths(&json));
        Reader::new(&json, &items, &mut api).add_module_items();
    }
    Ok(api)
}

fn invalid<Cause: ToString>(path: &Path) -> impl FnOnce(Cause) -> Error {
    move |cause| Error::Json { path: path.to_owned(), cause: cause.to_string() }
}

/// Orders the paths of one item. The item is listed under the first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PathRank {
    is_hidden: bool,
    depth: usize,
    path: String,
}

/// Adds one crate to the [`Api`].
struct Reader<'a> {
    json: &'a Crate,
    /// An item is there once for each of its paths.
    rendered: &'a [PublicItem],
    children: HashMap<Id, Vec<&'a PublicItem>>,
    api: &'a mut Api,
}

impl<'a> Reader<'a> {
    fn new(json: &'a Crate, rendered: &'a [PublicItem], api: &'a mut Api) -> Self {
        let mut children: HashMap<Id, Vec<&PublicItem>> = HashMap::new();
        for item in rendered {
            if let Some(parent) = item.parent_id() {
                children.entry(parent).or_default().push(item);
            }
        }
        Self { json, rendered, children, api }
    }

    /// Lists each item of a module under its shortest path, preferring one that is not hidden. Its other paths are aliases.
    fn add_module_items(&mut self) {
        let mut paths: BTreeMap<Id, BTreeMap<PathRank, &PublicItem>> = BTreeMap::new();
        for rendered in self.rendered {
            let parent = rendered.parent_id().and_then(|id| self.json.index.get(&id));
            if parent.is_some_and(|parent| matches!(parent.inner, ItemEnum::Module(_))) {
                let path = signature::path(rendered);
                let is_hidden = self.api.hidden.contains(&path);
                let rank = PathRank { is_hidden, depth: path.matches("::").count(), path };
                paths.entry(rendered.id()).or_default().insert(rank, rendered);
            }
        }

        for (id, paths) in paths {
            let Some(item) = self.json.index.get(&id) else { continue };
            let Some((PathRank { path: shortest, .. }, rendered)) = paths.first_key_value() else { continue };
            self.add_item(shortest, item, rendered);
            for PathRank { path, .. } in paths.keys().skip(1) {
                self.api.listing.add(path, []);
                self.api.aliases.insert(path.clone(), shortest.clone());
            }
            if let Some(definition) = self.definition(id).filter(|definition| definition != shortest) {
                self.api.aliases.entry(definition).or_insert_with(|| shortest.clone());
            }
        }
    }

    fn definition(&self, id: Id) -> Option<String> {
        self.json.paths.get(&id).map(|summary| summary.path.join("::"))
    }

    fn add_item(&mut self, path: &str, item: &Item, rendered: &PublicItem) {
        let target = match &item.inner {
            ItemEnum::Use(import) => import.id,
            ItemEnum::TypeAlias(alias) => resolved_path(&alias.type_),
            _ => None,
        };
        if let Some(definition) = target.and_then(|id| self.definition(id)) {
            self.api.aliases.insert(path.to_owned(), definition);
        }
        if matches!(item.inner, ItemEnum::Use(_) | ItemEnum::Module(_)) {
            return self.api.listing.add(path, []);
        }

        let name = path.rsplit("::").next().unwrap_or(path);
        let mut signature = signature::of_named(rendered, name);
        if has_only_private_tuple_fields(item) {
            signature.truncate(signature.rfind('(').unwrap_or(signature.len()));
        }
        if matches!(item.inner, ItemEnum::Struct(_) | ItemEnum::Enum(_) | ItemEnum::Trait(_)) {
            self.api.types.insert(path.to_owned());
        }
        if is_closed_type(item) {
            self.api.closed.insert(path.to_owned());
        }

        let facts = [Some(signature), self.required_members(item)];
        self.api.listing.add(path, facts.into_iter().flatten().filter(|fact| !fact.is_empty()));
        self.add_members(path, item, item.id);
    }

    /// `parent` is the owner, or one of its `impl` blocks.
    fn add_members(&mut self, path: &str, owner: &Item, parent: Id) {
        let is_parent_hidden =
            self.api.hidden.contains(path) || self.json.index.get(&parent).is_some_and(hidden::has_attribute);
        let mut seen = BTreeSet::new();
        for rendered in self.children.get(&parent).cloned().unwrap_or_default() {
            let Some(item) = self.json.index.get(&rendered.id()) else { continue };
            if !seen.insert(item.id) {
                continue;
            }
            match (&item.inner, &item.name) {
                (ItemEnum::Impl(block), _) if block.trait_.is_none() => {
                    self.add_members(path, owner, item.id)
                }
                (ItemEnum::Impl(block), _) => {
                    let fact = self.implemented_trait(owner, block, rendered);
                    self.api.implementations.extend(fact.clone());
                    self.api.listing.add(path, fact);
                }
                (_, Some(name)) => {
                    let member_path = format!("{path}::{name}");
                    if is_parent_hidden || hidden::has_attribute(item) {
                        self.api.hidden.insert(member_path.clone());
                    }
                    self.add_item(&member_path, item, rendered);
                }
                (_, None) => {}
            }
        }
    }

    fn implemented_trait(&self, owner: &Item, block: &Impl, rendered: &PublicItem) -> Option<String> {
        let name = block.trait_.as_ref()?.path.rsplit("::").next()?;
        if block.is_synthetic {
            return (!block.is_negative && AUTO_TRAITS.contains(&name)).then(|| name.to_owned());
        }
        let is_for_own_type = resolved_path(&block.for_).is_some_and(|id| self.json.index.contains_key(&id));
        let is_listed_with_type = matches!(owner.inner, ItemEnum::Trait(_)) && is_for_own_type;
        if is_listed_with_type || COMPILER_TRAITS.contains(&name) {
            return None;
        }
        Some(signature::of_impl(rendered, owner.name.as_deref()?))
    }

    /// The members that a literal, a `match` or an `impl` in another crate must name.
    fn required_members(&self, item: &Item) -> Option<String> {
        if item.attrs.contains(&Attribute::NonExhaustive) {
            return None;
        }
        let members: &[Id] = match &item.inner {
            ItemEnum::Struct(body) => match &body.kind {
                StructKind::Plain { fields, has_stripped_fields: false } => fields,
                StructKind::Unit => &[],
                StructKind::Tuple(_) | StructKind::Plain { .. } => return None,
            },
            ItemEnum::Variant(variant) => match &variant.kind {
                VariantKind::Struct { fields, .. } => fields,
                VariantKind::Plain | VariantKind::Tuple(_) => return None,
            },
            ItemEnum::Enum(body) => &body.variants,
            ItemEnum::Trait(body) => &body.items,
            _ => return None,
        };
        let members =
            members.iter().filter_map(|id| self.json.index.get(id)).filter(|member| !has_default(member));
        let mut names: Vec<&str> = members.filter_map(|member| member.name.as_deref()).collect();
        names.sort_unstable();
        Some(format!("exactly {{{}}}", names.join(", ")))
    }
}

/// Whether another crate can name all members of a struct, an enum or a variant. Unit and tuple variants do not count,
/// because they are rarely meant to grow.
fn is_closed_type(item: &Item) -> bool {
    if item.attrs.contains(&Attribute::NonExhaustive) {
        return false;
    }
    match &item.inner {
        ItemEnum::Struct(body) => match &body.kind {
            StructKind::Plain { has_stripped_fields, .. } => !has_stripped_fields,
            StructKind::Tuple(fields) => fields.iter().all(Option::is_some),
            StructKind::Unit => true,
        },
        ItemEnum::Variant(variant) => matches!(variant.kind, VariantKind::Struct { .. }),
        ItemEnum::Enum(_) => true,
        _ => false,
    }
}

fn resolved_path(of: &Type) -> Option<Id> {
    match of {
        Type::ResolvedPath(path) => Some(path.id),
        _ => None,
    }
}

fn has_only_private_tuple_fields(item: &Item) -> bool {
    let ItemEnum::Struct(body) = &item.inner else { return false };
    matches!(&body.kind, StructKind::Tuple(fields) if fields.iter().all(Option::is_none))
}

fn has_default(member: &Item) -> bool {
    match &member.inner {
        ItemEnum::Function(function) => function.has_body,
        ItemEnum::AssocConst { value, .. } => value.is_some(),
        _ => false,
    }
}
