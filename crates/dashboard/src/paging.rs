//! Keeps the dashboard's pages small: splits a long list into pages, or cuts it off and counts the rest.

use askama::Template;
use askama::filters::HtmlSafe;

use crate::format::count;
use crate::parameters::Parameters;

/// The position in a list, and the links to its neighbouring pages. It renders nothing for a list of one page.
#[derive(Debug, Template)]
#[template(path = "components/pager.html")]
pub(crate) struct Pager {
    /// The range of the items that are shown, such as `51–100 of 5,000`.
    position: String,
    previous: Option<String>,
    next: Option<String>,
}

impl HtmlSafe for Pager {}

/// The items on the page that the parameter `page` names, counting from 1, and the pager for it. A number out of range
/// gives the nearest page.
pub(crate) fn paginate<T>(items: Vec<T>, size: usize, parameters: &Parameters) -> (Vec<T>, Pager) {
    let total = items.len();
    let last_page = total.div_ceil(size).max(1);
    let page = parameters.get("page").parse::<usize>().unwrap_or(1).clamp(1, last_page);
    let skipped = (page - 1) * size;

    let pager = Pager {
        position: format!("{}–{} of {}", count(skipped + 1), count(total.min(skipped + size)), count(total)),
        previous: (page > 1).then(|| parameters.page_link(page - 1)),
        next: (page < last_page).then(|| parameters.page_link(page + 1)),
    };
    (items.into_iter().skip(skipped).take(size).collect(), pager)
}

/// The first items of a list, and how many were left out.
#[derive(Debug)]
pub(crate) struct Excerpt<T> {
    pub(crate) items: Vec<T>,
    /// The number left out, formatted; `None` if the list is whole.
    pub(crate) more: Option<String>,
}

impl<T> Excerpt<T> {
    /// Keeps the first `limit` of `items`.
    pub(crate) fn new(items: impl ExactSizeIterator<Item = T>, limit: usize) -> Excerpt<T> {
        let more = (items.len() > limit).then(|| count(items.len() - limit));
        Excerpt { items: items.take(limit).collect(), more }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_number_out_of_range_gives_the_nearest_page() {
        let cases = [
            ("", vec![1, 2], None, Some("?page=2")),
            ("page=2", vec![3, 4], Some("?page=1"), Some("?page=3")),
            ("page=0", vec![1, 2], None, Some("?page=2")),
            ("page=x", vec![1, 2], None, Some("?page=2")),
            ("page=18446744073709551615", vec![5], Some("?page=2"), None),
        ];
        for (query, expected, previous, next) in cases {
            let (items, pager) = paginate(vec![1, 2, 3, 4, 5], 2, &Parameters::parse(query));
            assert_eq!((items, pager.previous.as_deref(), pager.next.as_deref()), (expected, previous, next));
        }
    }
}
