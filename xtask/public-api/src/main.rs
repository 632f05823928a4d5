//! Compares the crates' public items with those of the last release. `cargo xtask public-api` runs it.
//!
//! The library of cargo-public-api lists and renders the items in rustdoc's JSON. Its own comparison would take a moved
//! item for a removed one, and a new field for harmless. Read in this order: [`listing`], [`signature`], [`hidden`],
//! [`compare`], [`promise`].
#![forbid(unsafe_code)]

mod compare;
mod hidden;
mod listing;
mod promise;
mod rustdoc;
mod signature;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs, io};

use listing::Listing;
use promise::Promise;
use rustdoc::Api;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("usage: record LISTING VERSION JSON... | check LISTING JSON...")]
    Usage,
    #[error("{}: {cause}", path.display())]
    File { path: PathBuf, cause: io::Error },
    #[error("{}: {cause}; a newer Rust may need a newer `public-api`", path.display())]
    Json { path: PathBuf, cause: String },
    #[error("{}: it does not name its release", path.display())]
    NoRelease { path: PathBuf },
    #[error("these changes break code that uses {release}; see \"Extend a public type\" in CONTRIBUTING.md")]
    Breaks { release: String },
    #[error(
        "make these new types `#[non_exhaustive]`, or hide the items with `#[doc(hidden)]` if only our crates need them"
    )]
    NewItems,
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
        [task, listing, crates @ ..] if task == "check" => check(listing, crates),
        _ => Err(Error::Usage),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("{error}");
    ExitCode::FAILURE
}

/// Replaces the listing. It checks first, because a break that is recorded is never found again.
fn record(listing: &Path, release: &str, crates: &[PathBuf]) -> Result<(), Error> {
    let current = rustdoc::read(crates)?;
    let promise = compare_with_listing(listing, &current)?;
    fs::write(listing, promise.listing().to_text(release)).map_err(Error::file(listing))
}

fn check(listing: &Path, crates: &[PathBuf]) -> Result<(), Error> {
    compare_with_listing(listing, &rustdoc::read(crates)?).map(drop)
}

/// Prints the breaks and the problems of new items, and fails if there are any.
fn compare_with_listing<'a>(listing: &Path, current: &'a Api) -> Result<Promise<'a>, Error> {
    let text = fs::read_to_string(listing).map_err(Error::file(listing))?;
    let release = listing::release(&text).ok_or_else(|| Error::NoRelease { path: listing.to_owned() })?;
    let released = Listing::parse(&text);

    let breaks = compare::breaks(&released, current);
    for item in &breaks {
        println!("{item}");
    }
    let promise = Promise::new(&released, current);
    let problems = promise.problems();
    for problem in &problems {
        println!("{problem}");
    }

    if !breaks.is_empty() {
        return Err(Error::Breaks { release: release.to_owned() });
    }
    if !problems.is_empty() {
        return Err(Error::NewItems);
    }
    eprintln!("no change breaks code that uses {release}");
    Ok(promise)
}
