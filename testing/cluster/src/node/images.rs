//! The table that maps image names to local programs.

mod store;

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use indexmap::IndexMap;
use serde::Deserialize;

pub(crate) use self::store::{Image, Store};

/// The first matching pattern wins.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct Images(IndexMap<String, Program>);

/// The equivalent of an image's configuration: entry point, arguments and environment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Program {
    /// The entry point. A container's `command` overrides it.
    #[serde(default)]
    pub(crate) command: Vec<String>,
    /// The default arguments. A container's `args` override them; setting only `command` drops them.
    #[serde(default)]
    pub(crate) args: Vec<String>,
    /// Values that a container's own environment overrides.
    #[serde(default)]
    pub(crate) env: BTreeMap<String, String>,
    /// Files of the host, by their paths in the container, for pods that name their own command.
    #[serde(default)]
    pub(crate) files: BTreeMap<String, PathBuf>,
    /// The image to run under runc. Its configuration replaces the other fields.
    #[serde(default)]
    pub(crate) runc: Option<store::Source>,
}

impl From<&Image> for Program {
    fn from(Image { config, .. }: &Image) -> Self {
        let variables = config.env.iter().filter_map(|variable| variable.split_once('='));
        let env = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Self { command: config.entrypoint.clone(), args: config.cmd.clone(), env, ..Self::default() }
    }
}

/// Why the image table cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ImagesError {
    /// The file cannot be read.
    #[error("table of images {}: {cause}", file.display())]
    Read {
        /// The file.
        file: PathBuf,
        /// The I/O error.
        #[source]
        cause: io::Error,
    },
    /// The file is not a table of patterns and programs.
    #[error("table of images {}: {cause}", file.display())]
    Parse {
        /// The file.
        file: PathBuf,
        /// What is wrong, and where.
        #[source]
        cause: Box<serde_saphyr::Error>,
    },
}

impl Images {
    pub(crate) fn read(file: &Path) -> Result<Self, ImagesError> {
        let text =
            fs::read_to_string(file).map_err(|cause| ImagesError::Read { file: file.to_owned(), cause })?;
        serde_saphyr::from_str(&text)
            .map_err(|cause| ImagesError::Parse { file: file.to_owned(), cause: Box::new(cause) })
    }

    pub(crate) fn find(&self, image: &str) -> Option<&Program> {
        self.0.iter().find(|(pattern, _)| matches_pattern(pattern, image)).map(|(_, program)| program)
    }
}

/// Whether a pattern matches the whole image name. `*` matches any text.
fn matches_pattern(pattern: &str, image: &str) -> bool {
    let Some((head, rest)) = pattern.split_once('*') else {
        return pattern == image;
    };
    let Some(mut text) = image.strip_prefix(head) else {
        return false;
    };
    let (middle, tail) = rest.rsplit_once('*').unwrap_or(("", rest));
    for part in middle.split('*') {
        let Some(at) = text.find(part) else {
            return false;
        };
        text = text.get(at + part.len()..).unwrap_or_default();
    }
    text.len() >= tail.len() && text.ends_with(tail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_matches_any_text() {
        let echo = "gcr.io/k8s/gateway-api/conformance/echo-basic:v0.1.0";
        assert!(matches_pattern("*/echo-basic:*", echo));
        assert!(matches_pattern("*", echo));
        assert!(matches_pattern("gcr.io/*/conformance/*:v0.1.0", echo));
        assert!(!matches_pattern("*/echo-basic", echo));
        assert!(!matches_pattern("gcr.io/*/conformance/*:v0.2.0", echo));
        assert!(matches_pattern("portcullis:*", "portcullis:dev"));
        assert!(!matches_pattern("portcullis:*", "other/portcullis:dev"));
        assert!(!matches_pattern("ab*ba", "aba"), "parts do not overlap");
        assert!(matches_pattern("exact", "exact"));
    }

    #[test]
    fn the_first_matching_pattern_wins() {
        let table = "{'*/echo:*': {command: [/bin/echo]}, '*': {command: [sh], args: [-c], env: {A: b}}}";
        let images: Images = serde_saphyr::from_str(table).unwrap();
        assert_eq!(images.find("x/echo:1").unwrap().command, ["/bin/echo"]);
        assert_eq!(images.find("other").unwrap().args, ["-c"]);
    }
}
