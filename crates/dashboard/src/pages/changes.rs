//! The dashboard page that lists the recent changes to the configuration. For each, it shows how requests are now
//! handled differently, as `portcullis diff` would.

use std::collections::HashMap;
use std::ops::RangeInclusive;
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
use crate::parameters::{Parameters, link};
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "changes.html")]
struct ChangesPage {
    layout: Layout,
    total: String,
    /// Whether the parameters select changes: one by `number`, or a range by `from` and `number`.
    is_selection: bool,
    rows: Vec<ChangeRow>,
    pager: Pager,
}

struct ChangeRow {
    title: NameLink,
    age: String,
    /// What happened to each object.
    objects: Excerpt<(&'static str, NameLink)>,
    /// What `diff` says about the change. `None` if the comparison was not made, as when the page ran out of time.
    comparison: Option<Arc<str>>,
}

/// A cache of the diff's text for each change, by the change's number. A diff is slow, since it resolves two whole
/// configurations.
#[derive(Default)]
pub(crate) struct Comparisons(Mutex<HashMap<u64, Comparison>>);

struct Comparison {
    /// The version of the change that was compared. Edits in quick succession are merged into one change, which keeps
    /// its number. So the number alone does not show that the text is still current.
    compared: Weak<ConfigurationChange>,
    text: Arc<str>,
}

impl Comparisons {
    /// The diff's text for a change, from the cache or by comparing now. After `deadline`, no new comparison is
    /// started, so that the page stays responsive.
    fn text(
        &self,
        context: &PageContext<'_>,
        change: &Arc<ConfigurationChange>,
        deadline: Instant,
    ) -> Option<Arc<str>> {
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);

        // Changes that have left the history are forgotten.
        cache.retain(|_, comparison| comparison.compared.strong_count() > 0);
        if let Some(Comparison { compared, text }) = cache.get(&change.number)
            && Weak::as_ptr(compared) == Arc::as_ptr(change)
        {
            return Some(Arc::clone(text));
        }

        if Instant::now() > deadline {
            return None;
        }
        let diff = Diff::of_change(context.overview, context.changes, change.number)?;
        let text: Arc<str> = comparison_text(&diff).into();
        cache.insert(change.number, Comparison { compared: Arc::downgrade(change), text: Arc::clone(&text) });
        Some(text)
    }
}

/// The text of a comparison, cut off at the size limit.
fn comparison_text(diff: &Diff) -> String {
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

/// The numbers of the changes that the parameters select. `None` selects all.
fn selected_numbers(parameters: &Parameters) -> Option<RangeInclusive<u64>> {
    let last: u64 = parameters.get("number").parse().ok()?;
    let first = parameters.get("from").parse().unwrap_or(last);
    Some(first..=last)
}

/// Renders the selected changes, the newest first.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let selected = selected_numbers(context.parameters);
    let mut changes: Vec<_> = context.changes.iter().collect();
    if let Some(numbers) = &selected {
        changes.retain(|change| numbers.contains(&change.number));
    }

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

/// How long ago a change was, in words such as `3 minutes ago`.
pub(crate) fn age(context: &PageContext<'_>, change: &ConfigurationChange) -> String {
    let seconds = change.time.as_second() - context.overview.taken_at.as_second();

    // A change can be newer than the overview. It must not be shown as lying in the future.
    relative_time(seconds.min(0))
}

/// A link with this `text` to the page for one change.
pub(crate) fn change_link(change: &ConfigurationChange, text: String) -> NameLink {
    NameLink { text, href: Some(link("/ui/changes", [("number", change.number.to_string().as_str())])) }
}
