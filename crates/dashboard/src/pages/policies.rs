//! The table of policies, with their targets and where they are overridden.

use std::cmp::Reverse;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::{Overview, PolicyUse};

use super::{Layout, PageContext};
use crate::components::{HealthBadge, NameLink};
use crate::format::count;
use crate::limits::{CELL_ITEMS, PAGE_ROWS};
use crate::paging::{Excerpt, Pager, paginate};
use crate::parameters::link;
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "policies.html")]
struct PoliciesPage<'a> {
    layout: Layout,
    search: &'a str,
    total: String,
    rows: Vec<PolicyRow<'a>>,
    pager: Pager,
}

struct PolicyRow<'a> {
    policy: &'a PolicyUse,
    badge: HealthBadge,
    /// The link to the policy's problems, if it has any.
    problems_link: Option<String>,
    targets: Excerpt<String>,
    applies_to: Excerpt<NameLink>,
    /// Each object on which the policy is overridden, and the policy that is in effect there.
    overridden_on: Excerpt<(NameLink, NameLink)>,
}

/// Renders the policies that match the search, the least healthy first.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let overview = context.overview;
    let search = context.parameters.search();
    let mut matching: Vec<_> =
        overview.policies().iter().filter(|policy| search.matches(|| search_texts(policy))).collect();
    matching.sort_by_cached_key(|policy| Reverse(overview.health(&policy.object)));

    let total =
        format!("{} {}", count(matching.len()), if matching.len() == 1 { "policy" } else { "policies" });
    let (shown, pager) = paginate(matching, PAGE_ROWS, context.parameters);
    let page = PoliciesPage {
        layout: context.layout("Policies"),
        search: context.parameters.get("q"),
        total,
        rows: shown.into_iter().map(|policy| row(overview, policy)).collect(),
        pager,
    };
    response::html(StatusCode::OK, &page)
}

/// The texts in which a search looks for a policy: the objects that it applies to, and its own name.
fn search_texts(policy: &PolicyUse) -> Vec<String> {
    policy.applies_to.iter().chain([&policy.object]).map(ToString::to_string).collect()
}

fn row<'a>(overview: &Overview, policy: &'a PolicyUse) -> PolicyRow<'a> {
    let name = |object| NameLink::object(overview, object);
    let has_problems =
        overview.problems.iter().any(|problem| problem.object.as_ref() == Some(&policy.object));
    PolicyRow {
        policy,
        badge: HealthBadge::labelled(overview.health(&policy.object)),
        problems_link: has_problems
            .then(|| link("/ui/problems", [("q", policy.object.to_string().as_str())])),
        targets: Excerpt::new(overview.targets_of(&policy.object).into_iter(), CELL_ITEMS),
        applies_to: Excerpt::new(policy.applies_to.iter().map(name), CELL_ITEMS),
        overridden_on: Excerpt::new(
            policy.overridden_on.iter().map(|(object, winner)| (name(object), name(winner))),
            CELL_ITEMS,
        ),
    }
}
