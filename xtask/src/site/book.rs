//! mdBook's sources: the listed pages, and every file and directory that they link to.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use xtask::process::Failure;

use super::contents::{self, Part};
use crate::links;

const HOME: &str = "README.md";
/// The files that are copied as they are. Every other file is shown in a page of its own.
const COPIED_EXTENSIONS: [&str; 3] = [".png", ".svg", ".json"];

/// The files of mdBook's source directory, by path.
pub(super) struct Book(BTreeMap<String, Vec<u8>>);

/// How the site shows a path of the repository.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Markdown,
    Copied,
    Source,
    Directory,
}

struct Repository<'a> {
    root: &'a Path,
    files: &'a [String],
}

impl Book {
    /// Follows the links from the README and the list of pages. `files` are the paths below `root` that may be used.
    pub(super) fn read(root: &Path, files: &[String]) -> Result<Self, Failure> {
        let repository = Repository { root, files };
        let parts = contents::parse(&repository.text(contents::PATH)?);
        let chapters = parts.iter().flat_map(|part| &part.chapters).map(|chapter| chapter.path.as_str());
        let listed: BTreeSet<&str> = chapters.chain([HOME, contents::PATH]).collect();
        repository.check_pages_are_listed(&listed)?;

        let mut book = BTreeMap::new();
        let mut unlisted_pages = BTreeMap::new();
        let mut pending = vec![HOME.to_owned(), contents::PATH.to_owned()];
        while let Some(path) = pending.pop() {
            let Some(kind) = repository.kind(&path) else { continue };
            let name = kind.name_in_book(&path);
            if book.contains_key(&name) {
                continue;
            }
            book.insert(name.clone(), repository.render(&path, kind, &mut pending)?);
            if kind != Kind::Copied && !listed.contains(path.as_str()) {
                unlisted_pages.insert(path, name);
            }
        }
        book.insert("SUMMARY.md".to_owned(), summary(&parts, &unlisted_pages).into_bytes());
        Ok(Self(book))
    }

    pub(super) fn write(&self, directory: &Path) -> Result<(), Failure> {
        for (name, content) in &self.0 {
            let path = directory.join(name);
            let parent = path.parent().unwrap_or(directory);
            fs::create_dir_all(parent).map_err(Failure::file(parent))?;
            fs::write(&path, content).map_err(Failure::file(&path))?;
        }
        Ok(())
    }
}

impl Kind {
    fn name_in_book(self, path: &str) -> String {
        match self {
            Self::Markdown | Self::Copied => path.to_owned(),
            // GitHub Pages leaves out hidden directories, such as `.config`.
            Self::Source | Self::Directory => format!("{}.md", path.trim_start_matches('.')),
        }
    }
}

impl Repository<'_> {
    fn check_pages_are_listed(&self, listed: &BTreeSet<&str>) -> Result<(), Failure> {
        let mut pages = self.files.iter().filter(|file| file.starts_with("docs/") && file.ends_with(".md"));
        match pages.find(|page| !listed.contains(page.as_str())) {
            Some(page) => Err(Failure::Other(format!("{page} is missing from {}", contents::PATH))),
            None => Ok(()),
        }
    }

    /// `None` if there is no such path.
    fn kind(&self, path: &str) -> Option<Kind> {
        if !self.entries(path).is_empty() {
            Some(Kind::Directory)
        } else if !self.files.iter().any(|file| file == path) {
            None
        } else if path.ends_with(".md") {
            Some(Kind::Markdown)
        } else if COPIED_EXTENSIONS.iter().any(|extension| path.ends_with(extension)) {
            Some(Kind::Copied)
        } else {
            Some(Kind::Source)
        }
    }

    /// The names of the files and directories in a directory.
    fn entries(&self, directory: &str) -> BTreeSet<&str> {
        let below = self.files.iter().filter_map(|file| file.strip_prefix(directory)?.strip_prefix('/'));
        below.filter_map(|path| path.split('/').next()).collect()
    }

    /// The content of a path in the book. Adds the paths that it links to to `linked`.
    fn render(&self, path: &str, kind: Kind, linked: &mut Vec<String>) -> Result<Vec<u8>, Failure> {
        let page = match kind {
            Kind::Copied => return fs::read(self.root.join(path)).map_err(Failure::file(path)),
            Kind::Source => source_page(path, &self.text(path)?),
            Kind::Markdown => self.follow_links(path, &self.text(path)?, linked),
            Kind::Directory => self.follow_links(path, &self.directory_page(path), linked),
        };
        Ok(page.into_bytes())
    }

    /// Points the links to source files and directories at their pages.
    fn follow_links(&self, source: &str, markdown: &str, linked: &mut Vec<String>) -> String {
        let mut page = markdown.to_owned();
        for link in links::find(markdown) {
            let Some(path) = links::resolve(source, link.target) else { continue };
            if let Some(kind @ (Kind::Source | Kind::Directory)) = self.kind(&path) {
                let target = links::relative(source, &kind.name_in_book(&path));
                page = links::retarget(&page, link.target, &target);
            }
            linked.push(path);
        }
        page
    }

    fn directory_page(&self, path: &str) -> String {
        let mut page = format!("# `{path}`\n\n");
        for entry in self.entries(path) {
            let target = links::relative(path, &format!("{path}/{entry}"));
            page += &format!("- [`{entry}`]({target})\n");
        }
        page
    }

    fn text(&self, path: &str) -> Result<String, Failure> {
        fs::read_to_string(self.root.join(path)).map_err(Failure::file(path))
    }
}

fn source_page(path: &str, text: &str) -> String {
    let language = Path::new(path).extension().unwrap_or_default().to_string_lossy();
    let mut fence = "```".to_owned();
    while text.contains(&fence) {
        fence.push('`');
    }
    format!("# `{path}`\n\n{fence}{language}\n{}\n{fence}\n", text.trim_end())
}

/// mdBook's table of contents. It renders only the pages in it, so the unlisted ones follow in a folded section.
fn summary(parts: &[Part], unlisted_pages: &BTreeMap<String, String>) -> String {
    let mut summary = format!("# Summary\n\n[Portcullis]({HOME})\n[Contents]({})\n", contents::PATH);
    for part in parts {
        summary += &format!("\n# {}\n\n", part.title);
        for chapter in &part.chapters {
            summary += &format!("- [{}]({})\n", chapter.title, chapter.path);
        }
    }
    summary += "\n---\n\n- [Linked files]()\n";
    for (path, name) in unlisted_pages {
        summary += &format!("  - [`{path}`]({name})\n");
    }
    summary
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTENTS: &str =
        "## Tasks\n\n| page | covers |\n|---|---|\n| [TLS](tasks/tls.md) | [Keys](../key.png) |\n";

    fn book(files: &[(&str, &str)]) -> Result<BTreeMap<String, String>, Failure> {
        let root = tempfile::tempdir().unwrap();
        let files = [&[(HOME, ""), (contents::PATH, CONTENTS), ("key.png", "image")], files].concat();
        Book(files.iter().map(|(path, text)| ((*path).to_owned(), (*text).into())).collect())
            .write(root.path())?;
        let paths: Vec<String> = files.iter().map(|(path, _)| (*path).to_owned()).collect();
        let Book(book) = Book::read(root.path(), &paths)?;
        Ok(book.into_iter().map(|(path, content)| (path, String::from_utf8(content).unwrap())).collect())
    }

    #[test]
    fn linked_files_and_directories_get_pages_and_other_files_stay_out() {
        let page = "[All](../../examples/), [home](../../README.md#start), [gone](gone.yaml)";
        let book =
            book(&[("docs/tasks/tls.md", page), ("examples/tls.yaml", "a: ```\n"), ("Cargo.toml", "")]);
        let summary = "# Summary\n\n[Portcullis](README.md)\n[Contents](docs/README.md)\n\n# Tasks\n\n\
            - [TLS](docs/tasks/tls.md)\n\n---\n\n- [Linked files]()\n  - [`examples`](examples.md)\n  \
            - [`examples/tls.yaml`](examples/tls.yaml.md)\n";
        let expected = [
            ("README.md", ""),
            ("SUMMARY.md", summary),
            ("docs/README.md", CONTENTS),
            (
                "docs/tasks/tls.md",
                "[All](../../examples.md), [home](../../README.md#start), [gone](gone.yaml)",
            ),
            ("examples.md", "# `examples`\n\n- [`tls.yaml`](examples/tls.yaml.md)\n"),
            ("examples/tls.yaml.md", "# `examples/tls.yaml`\n\n````yaml\na: ```\n````\n"),
            ("key.png", "image"),
        ];
        assert_eq!(book.unwrap(), expected.map(|(path, text)| (path.to_owned(), text.to_owned())).into());
    }

    #[test]
    fn a_page_that_is_missing_from_the_list_is_an_error() {
        let failure = book(&[("docs/tasks/tls.md", "[JWT](jwt.md)"), ("docs/tasks/jwt.md", "")]).unwrap_err();
        assert_eq!(failure.to_string(), "docs/tasks/jwt.md is missing from docs/README.md");
    }
}
