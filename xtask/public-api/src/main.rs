//! Compares the crates' public items with those of the last release. `cargo xtask public-api` runs it.
//!
//! The library of cargo-public-api lists and renders the items in rustdoc's JSON. Its own comparison would take a moved
//! item for a removed one, and a new field for harmless. Read in this order: [`listing`], [`signature`], [`compare`].
#![forbid(unsafe_code)]

mod compare;
mod listing;
mod rustdoc;
mod signature;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs, io};

use listing::Listing;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("usage: record LISTING VERSION JSON... | check LISTING UPGRADE_PAGE JSON...")]
    Usage,
    #[error("{}: {cause}", path.display())]
    File { path: PathBuf, cause: io::Error },
    #[error("{}: {cause}; a newer Rust may need a newer `public-api`", path.display())]
    Json { path: PathBuf, cause: String },
    #[error("{}: it does not name its release", path.display())]
    NoRelease { path: PathBuf },
    #[error(
        "these changes break code that uses {release}; avoid them, or name them on the upgrade page, as \
         \"Extend a public type\" in CONTRIBUTING.md says"
    )]
    Breaks { release: String },
}

impl Error {
    fn file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::File { path: path.to_owned(), cause }
    }
}

fn main() -> ExitCode {
    let arguments: Vec<PathBuf> = env::args_os().skip(1).map(PathBuf::from).collect();
    let result = match arguments.as_slice() {
        [task, listing, release, crates @ ..] if task == "record" => {
            record(listing, &release.to_string_lossy(), crates)
        }
        [task, listing, upgrade_page, crates @ ..] if task == "check" => check(listing, upgrade_page, crates),
        _ => Err(Error::Usage),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("{error}");
    ExitCode::FAILURE
}

fn record(listing: &Path, release: &str, crates: &[PathBuf]) -> Result<(), Error> {
    fs::write(listing, rustdoc::read(crates)?.listing.to_text(release)).map_err(Error::file(listing))
}

/// A break is accepted once the upgrade page names its item by the full path, among the changes from that release.
fn check(listing: &Path, upgrade_page: &Path, crates: &[PathBuf]) -> Result<(), Error> {
    let text = fs::read_to_string(listing).map_err(Error::file(listing))?;
    let release = listing::release(&text).ok_or_else(|| Error::NoRelease { path: listing.to_owned() })?;
    let upgrade_page = fs::read_to_string(upgrade_page).map_err(Error::file(upgrade_page))?;
    let announced = changes_from(release, &upgrade_page);

    let mut breaks = compare::breaks(&Listing::parse(&text), &rustdoc::read(crates)?);
    breaks.retain(|one| !announced.contains(&format!("`{}`", one.path)));
    for one in &breaks {
        println!("{one}");
    }
    if !breaks.is_empty() {
        return Err(Error::Breaks { release: release.to_owned() });
    }
    eprintln!("no unannounced change breaks code that uses {release}");
    Ok(())
}

/// The section of the upgrade page for those who come from a release. Empty if there is none.
fn changes_from<'p>(release: &str, upgrade_page: &'p str) -> &'p str {
    let heading = format!("Changes from {release}\n");
    upgrade_page.split("\n## ").find_map(|section| section.strip_prefix(&heading)).unwrap_or_default()
}
