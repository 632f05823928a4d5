//! The list of the manual's pages, which is `docs/README.md`.

use crate::links;

/// The page with the list.
pub(super) const PATH: &str = "docs/README.md";

/// A heading of the list, with the pages below it.
pub(super) struct Part {
    pub(super) title: String,
    pub(super) chapters: Vec<Chapter>,
}

/// A page in the site's table of contents.
pub(super) struct Chapter {
    pub(super) title: String,
    /// From the repository's root.
    pub(super) path: String,
}

/// Each second-level heading is a part. Its chapters are the links in the first column of its tables.
pub(super) fn parse(markdown: &str) -> Vec<Part> {
    let mut parts: Vec<Part> = Vec::new();
    for line in markdown.lines() {
        if let Some(title) = line.strip_prefix("## ") {
            parts.push(Part { title: title.to_owned(), chapters: Vec::new() });
        } else if let Some(row) = line.strip_prefix('|')
            && let Some(part) = parts.last_mut()
        {
            part.chapters.extend(chapters(row));
        }
    }
    parts
}

fn chapters(row: &str) -> impl Iterator<Item = Chapter> {
    let first_cell = row.split('|').next().unwrap_or_default();
    links::find(first_cell).into_iter().filter_map(|link| {
        let path = links::resolve(PATH, link.target)?;
        Some(Chapter { title: link.text.to_owned(), path })
    })
}
