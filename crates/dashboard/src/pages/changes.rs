//! The recent changes to the configuration, each with what `diff` says about it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Instant;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::diff::Diff;
use portcullis_inspect::overview::{ConfigurationChange, origin};
use portcullis_inspect::render::Paint;

use super::{Layout, PageContext};
use crate::components::NameLink;
use crate::format::{plural, relative_time};
use crate::limits::{CHANGE_OBJECTS, COMPARISON_TIME, MAX_COMPARISON_BYTES, PAGE_CHANGES};
use crate::paging::{Excerpt, Pager, paginate};
use crate::parameters::link;
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "changes.html")]
struct ChangesPage {
    layout: Layout,
    total: String,
    /// Whether `number` has selected one, or with `from` several.
    is_selection: bool,
    rows: Vec<ChangeRow>,
    pager: Pager,
}

struct ChangeRow {
    title: NameLink,
    age: String,
    /// What happened to each object.
    objects: Excerpt<(&'static str, NameLink)>,
    /// `None` if there was no time for it.
    comparison: Option<Arc<str>>,
}

/// The text of each change that has been compared. A comparison resolves two whole configurations.
#[derive(Default)]
pub(crate) struct Comparisons(Mutex<HashMap<u64, Comparison>>);

struct Comparison {
    /// Another edit may have joined the change since.
    compared: Weak<ConfigurationChange>,
    text: Arc<str>,
}

impl Comparisons {
    /// Starts no comparison after `deadline`.
    fn text(
        &self,
        context: &PageContext<'_>,
        change: &Arc<ConfigurationChange>,
        deadline: Instant,
    ) -> Option<Arc<str>> {
        let mut texts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        texts.retain(|_, comparison| comparison.compared.strong_count() > 0);
        if let Some(Comparison { compared, text }) = texts.get(&change.number)
            && Weak::as_ptr(compared) == Arc::as_ptr(change)
        {
            return Some(Arc::clone(text));
        }
        if Instant::now() > deadline {
            return None;
        }
        let text: Arc<str> =
            shortened(&Diff::of_change(context.overview, context.changes, change.number)?).into();
        texts.insert(change.number, Comparison { compared: Arc::downgrade(change), text: Arc::clone(&text) });
        Some(text)
    }
}

fn shortened(diff: &Diff) -> String {
    if diff.is_empty() {
        return "No request changes.".to_owned();
    }
    let mut text = diff.text(Paint::PLAIN);
    if text.len() > MAX_COMPARISON_BYTES {
        text.truncate(text.floor_char_boundary(MAX_COMPARISON_BYTES));
        text.push_str("\nThe rest is left out.");
    }
    text
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let selected: Option<u64> = context.parameters.get("number").parse().ok();
    let selected = selected.map(|last| context.parameters.get("from").parse().unwrap_or(last)..=last);
    let is_shown = |change: &&Arc<ConfigurationChange>| {
        selected.as_ref().is_none_or(|numbers| numbers.contains(&change.number))
    };
    let changes: Vec<_> = context.changes.iter().filter(is_shown).collect();
    let total = plural(changes.len(), "change");
    let (changes, pager) = paginate(changes, PAGE_CHANGES, context.parameters);
    let deadline = Instant::now() + COMPARISON_TIME;
    let page = ChangesPage {
        layout: context.layout("Changes"),
        total,
        is_selection: selected.is_some(),
        rows: changes.into_iter().map(|change| row(context, change, deadline)).collect(),
        pager,
    };
    response::html(StatusCode::OK, &page)
}

fn row(context: &PageContext<'_>, change: &Arc<ConfigurationChange>, deadline: Instant) -> ChangeRow {
    let objects = change
        .edits
        .iter()
        .map(|(key, edit)| (edit.verb(), NameLink::object(context.overview, &origin(key))));
    ChangeRow {
        title: change_link(change, change.time.strftime("%F %T UTC").to_string()),
        age: age(context, change),
        objects: Excerpt::new(objects, CHANGE_OBJECTS),
        comparison: context.comparisons.text(context, change, deadline),
    }
}

/// Such as `3 minutes ago`.
pub(crate) fn age(context: &PageContext<'_>, change: &ConfigurationChange) -> String {
    let seconds = change.time.as_second() - context.overview.taken_at.as_second();
    relative_time(seconds.min(0))
}

pub(crate) fn change_link(change: &ConfigurationChange, text: String) -> NameLink {
    NameLink { text, href: Some(link("/ui/changes", [("number", change.number.to_string().as_str())])) }
}
