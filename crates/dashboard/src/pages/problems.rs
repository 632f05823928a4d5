//! Every problem, worst first.

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::{AcknowledgedWarning, Problem};

use super::{Layout, PageContext};
use crate::components::ProblemList;
use crate::format::plural;
use crate::limits::PAGE_ROWS;
use crate::paging::{Pager, paginate};
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "problems.html")]
struct ProblemsPage<'a> {
    layout: Layout,
    search: &'a str,
    total: String,
    problems: ProblemList<'a>,
    pager: Pager,
    /// The warnings that the user has silenced with an annotation, and that match the search. At most one page of them
    /// is listed.
    acknowledged: Vec<&'a AcknowledgedWarning>,
    acknowledged_total: usize,
}

/// Renders the problems that match the search, and below them the acknowledged warnings that do.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let search = context.parameters.search();
    let matching: Vec<_> =
        context.overview.problems.iter().filter(|problem| search.matches(|| search_texts(problem))).collect();
    let total = plural(matching.len(), "problem");
    let (shown, pager) = paginate(matching, PAGE_ROWS, context.parameters);

    let mut acknowledged: Vec<_> = context.overview.acknowledged_warnings().iter().collect();
    acknowledged.retain(|entry| search.matches(|| search_texts(&entry.warning)));
    let acknowledged_total = acknowledged.len();
    acknowledged.truncate(PAGE_ROWS);

    let page = ProblemsPage {
        layout: context.layout("Problems"),
        search: context.parameters.get("q"),
        total,
        problems: ProblemList::whole(context, shown),
        pager,
        acknowledged,
        acknowledged_total,
    };
    response::html(StatusCode::OK, &page)
}

/// The texts in which a search looks for a problem: its code, summary, message, object and position.
fn search_texts(problem: &Problem) -> Vec<String> {
    let mut texts = vec![problem.code.to_owned(), problem.summary.to_owned(), problem.message.clone()];
    if let Some(object) = &problem.object {
        texts.push(object.to_string());
    }
    if let Some(position) = &problem.position {
        texts.push(position.clone());
    }
    texts
}
