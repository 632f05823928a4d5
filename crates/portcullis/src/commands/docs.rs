//! The generated reference pages. `portcullis docs DIR` writes them, and a test checks that they are current.

mod commands;
mod diagnostics;
mod ingress;
mod limits;

use std::path::PathBuf;

use clap::Args;
use portcullis_controller::FatalError;

use crate::exit::Outcome;

/// Write the generated reference pages
#[derive(Args, Debug)]
pub(crate) struct Docs {
    /// The directory to write to
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

/// A page: its file name and text.
type Page = (&'static str, String);

fn pages() -> [Page; 4] {
    [
        ("commands.md", commands::page()),
        ("diagnostics.md", diagnostics::page()),
        ("ingress-annotations.md", ingress::page()),
        ("limits.md", limits::page()),
    ]
}

impl Docs {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        for (name, text) in pages() {
            let path = self.directory.join(name);
            std::fs::write(&path, text)
                .map_err(|error| FatalError::new(format!("cannot write {}: {error}", path.display())))?;
        }
        Ok(Outcome::Clean)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn written(name: &str) -> String {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
        std::fs::read_to_string(directory.join(name)).unwrap_or_default()
    }

    #[test]
    fn every_reason_code_is_explained() {
        let page = written("observability.md");
        for reason in portcullis_proxy::Reason::ALL {
            assert!(page.contains(&format!("`{}`", reason.as_str())), "{}", reason.as_str());
        }
    }

    #[test]
    fn the_generated_pages_are_up_to_date() {
        for (name, text) in pages() {
            let written = written(name);
            assert!(written == text, "docs/reference/{name} is out of date: run `cargo xtask docs`");
        }
    }
}
