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
    /// The first of those that match the search.
    acknowledged: Vec<&'a AcknowledgedWarning>,
    acknowledged_total: usize,
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let search = context.parameters.search();
    let found: Vec<_> =
        context.overview.problems.iter().filter(|one| search.matches(|| texts(one))).collect();
    let total = plural(found.len(), "problem");
    let (found, pager) = paginate(found, PAGE_ROWS, context.parameters);
    let problems = ProblemList::whole(context, found);

    let acknowledged = context.overview.acknowledged_warnings().iter();
    let mut acknowledged: Vec<_> =
        acknowledged.filter(|one| search.matches(|| texts(&one.warning))).collect();
    let acknowledged_total = acknowledged.len();
    acknowledged.truncate(PAGE_ROWS);

    let (layout, search) = (context.layout("Problems"), context.parameters.get("q"));
    response::html(
        StatusCode::OK,
        &ProblemsPage { layout, search, total, problems, pager, acknowledged, acknowledged_total },
    )
}

fn texts(problem: &Problem) -> Vec<String> {
    let texts = [problem.code, problem.summary, problem.message.as_str()].map(str::to_owned).into_iter();
    texts.chain(problem.object.iter().map(ToString::to_string)).chain(problem.position.clone()).collect()
}
