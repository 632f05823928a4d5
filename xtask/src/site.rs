//! `cargo xtask site`: the manual as a searchable site, built by mdBook.
//!
//! The site has the layout of the repository, so that relative links stay as they are. Read in this order: [`contents`]
//! (the list of pages), [`book`] (the pages and everything that they link to).

mod book;
mod contents;

use std::path::{Path, PathBuf};

use xtask::process::{self, Failure};
use xtask::tools::CondaTool;

use crate::staging;
use book::Book;

const MDBOOK: CondaTool = CondaTool { program: "mdbook", package: "mdbook", version: "0.5.2" };
const LYCHEE: CondaTool = CondaTool { program: "lychee", package: "lychee", version: "0.23.0" };
const SETTINGS: [(&str, &str); 2] =
    [("book.toml", include_str!("site/book.toml")), ("style.css", include_str!("site/style.css"))];

/// Builds the site and prints the path of its first page.
pub(crate) fn run() -> Result<(), Failure> {
    let site = build()?;
    println!("{}", site.join("index.html").display());
    Ok(())
}

/// Builds the site into `target/site`, checks its links, and returns that directory.
pub(crate) fn build() -> Result<PathBuf, Failure> {
    let book = Book::read(&process::root(), &repository_files()?)?;
    let sources = staging::directory()?;
    book.write(&sources.path().join("src"))?;
    for (name, text) in SETTINGS {
        staging::write(&sources.path().join(name), text)?;
    }

    let site = process::target_directory().join("site");
    let mut mdbook = MDBOOK.command()?;
    mdbook.arg("build").arg(sources.path()).arg("--dest-dir").arg(&site);
    mdbook.env("MDBOOK_BOOK__TITLE", concat!("Portcullis ", env!("CARGO_PKG_VERSION")));
    process::run(mdbook.env("MDBOOK_LOG", "warn"))?;
    check_links(&site)?;
    Ok(site)
}

/// The files that exist and that git does not ignore.
fn repository_files() -> Result<Vec<String>, Failure> {
    let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let listed = process::output(&mut process::command("git", &list))?;
    let existing = listed.split_terminator('\0').filter(|file| process::root().join(file).is_file());
    Ok(existing.map(str::to_owned).collect())
}

/// Checks every link within the site, with its anchor.
fn check_links(site: &Path) -> Result<(), Failure> {
    let mut lychee = LYCHEE.command()?;
    lychee.args(["--offline", "--include-fragments", "--no-progress", "--no-ignore", "--extensions", "html"]);
    process::run(lychee.arg("--root-dir").arg(site).arg(site))
}
