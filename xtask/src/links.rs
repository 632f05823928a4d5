//! The inline links of Markdown, for the site and the release notes.

/// A link's text and target.
#[derive(Debug, PartialEq)]
pub(crate) struct Link<'a> {
    pub(crate) text: &'a str,
    pub(crate) target: &'a str,
}

/// The links in a text, in their order.
pub(crate) fn find(markdown: &str) -> Vec<Link<'_>> {
    let link_at = |(middle, _): (usize, &str)| {
        let (before, after) = markdown.split_at(middle);
        let (_, text) = before.rsplit_once('[')?;
        let (target, _) = after.strip_prefix("](")?.split_once(')')?;
        Some(Link { text, target })
    };
    markdown.match_indices("](").filter_map(link_at).collect()
}

/// The path in the repository to which a link in the file `source` leads. `None` for a URL, an anchor in the same page,
/// and a path that leaves the repository.
pub(crate) fn resolve(source: &str, target: &str) -> Option<String> {
    let relative = target.split('#').next()?;
    if relative.is_empty() || relative.contains(':') {
        return None;
    }
    let mut path: Vec<&str> = source.split('/').collect();
    path.pop();
    for segment in relative.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                path.pop()?;
            }
            name => path.push(name),
        }
    }
    Some(path.join("/"))
}

/// The target of a link from the file `source` to a path in the repository.
pub(crate) fn relative(source: &str, path: &str) -> String {
    let to_root = "../".repeat(source.matches('/').count());
    format!("{to_root}{path}")
}

/// Changes the target of all links that have it.
pub(crate) fn retarget(markdown: &str, old: &str, new: &str) -> String {
    markdown.replace(&format!("]({old})"), &format!("]({new})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_resolved_from_the_directory_of_its_page() {
        for (target, expected) in [
            ("tls.md#options", Some("docs/tasks/tls.md")),
            ("../../examples/", Some("examples")),
            ("./../dashboard.png", Some("docs/dashboard.png")),
            ("../../../outside", None),
            ("#options", None),
            ("https://example.com/a", None),
        ] {
            assert_eq!(resolve("docs/tasks/jwt.md", target).as_deref(), expected, "{target}");
        }
    }
}
