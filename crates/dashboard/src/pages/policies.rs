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
    /// Set if it has problems.
    problems_link: Option<String>,
    targets: Excerpt<String>,
    applies_to: Excerpt<NameLink>,
    /// Each object, and the policy that is in effect there.
    overridden_on: Excerpt<(NameLink, NameLink)>,
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let (overview, search) = (context.overview, context.parameters.search());
    let texts = |policy: &PolicyUse| {
        policy.applies_to.iter().chain([&policy.object]).map(ToString::to_string).collect()
    };
    let mut found: Vec<_> =
        overview.policies().iter().filter(|policy| search.matches(|| texts(policy))).collect();
    found.sort_by_cached_key(|policy| Reverse(overview.health(&policy.object)));
    let total = format!("{} {}", count(found.len()), if found.len() == 1 { "policy" } else { "policies" });
    let (found, pager) = paginate(found, PAGE_ROWS, context.parameters);
    let rows = found.into_iter().map(|policy| row(overview, policy)).collect();
    let (layout, search) = (context.layout("Policies"), context.parameters.get("q"));
    response::html(StatusCode::OK, &PoliciesPage { layout, search, total, rows, pager })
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
