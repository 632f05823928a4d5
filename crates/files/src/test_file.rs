//! Recognizes the files of `portcullis test`, which are kept beside manifests.

use std::fs;
use std::path::{Path, PathBuf};

use crate::decode_text;
use crate::limits::MAX_FILE_BYTES;
use crate::tree::{is_hidden, is_manifest};

/// The top-level key that gives the version of a test file's format.
pub const TEST_FILE_KEY: &str = "portcullisTest";

/// The test files in a directory and below it, sorted. Hidden entries and links to directories are skipped.
pub fn test_files_in(directory: &Path) -> Vec<PathBuf> {
    let is_test = |path: &Path| {
        fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES)
            && fs::read(path).is_ok_and(|bytes| decode_text(&bytes).is_some_and(|text| is_test_file(&text)))
    };
    let (mut directories, mut files) = (vec![directory.to_owned()], Vec::new());
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)
            .into_iter()
            .flatten()
            .flatten()
            .filter(|entry| !is_hidden(&entry.file_name()))
        {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                directories.push(entry.path());
            } else if is_manifest(&entry.file_name()) && is_test(&entry.path()) {
                files.push(entry.path());
            }
        }
    }
    files.sort();
    files
}

/// Whether a text begins with [`TEST_FILE_KEY`] and cannot hold an object.
///
/// It is decided without parsing, so that a syntax error in a test file never keeps manifests from being served.
pub(crate) fn is_test_file(text: &str) -> bool {
    let is_content = |line: &&str| !line.is_empty() && !line.starts_with('#') && *line != "---";
    let mut lines = text.lines().map(str::trim).filter(is_content);
    let has_key = |line: &str, key: &str| {
        let rest = line.trim_start_matches(['{', '-', ' ', '"', '\'']).strip_prefix(key);
        rest.is_some_and(|rest| rest.trim_start_matches([' ', '"', '\'']).starts_with(':'))
    };
    // An object could only be in a later document, or be joined to this one by a missing `---`.
    let is_foreign =
        |line: &str| has_key(line, "apiVersion") || (line.contains("apiVersion") && line.contains("kind"));
    lines.next().is_some_and(|first| has_key(first, TEST_FILE_KEY)) && !text.lines().any(is_foreign)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    const SERVICE: &str = "apiVersion: v1\nkind: Service\nmetadata: {name: a}\nspec: {ports: [{port: 80}]}\n";

    /// The codes of the diagnostics, and whether any object is read.
    fn read(text: &str) -> (Vec<&'static str>, bool) {
        let loaded = crate::read(Path::new("a.yaml"), text.as_bytes());
        (loaded.diagnostics.iter().map(|found| found.rule.code).collect(), !loaded.objects.is_empty())
    }

    #[test]
    fn a_test_file_is_skipped_even_if_it_is_broken() {
        for text in [
            "portcullisTest: v1\ncases: []\n",
            "portcullisTest: v1\ncases: \u{1b}\n",
            "\u{feff}# routes\r\n---\r\n\r\n\"portcullisTest\": v9\r\ncases: [\r\n",
            "portcullisTest: v1\ncases:\n- request: a.test/?apiVersion=2\n\t}{",
        ] {
            assert_eq!(read(text), (vec![], false), "{text}");
        }
    }

    #[test]
    fn objects_in_the_same_file_are_not_lost() {
        let on_one_line = "{kind: Service, apiVersion: v1, metadata: {name: a}, spec: {ports: [{port: 80}]}}";
        for object in [SERVICE, on_one_line] {
            assert_eq!(
                read(&format!("portcullisTest: v1\ncases: []\n---\n{object}")),
                (vec!["PC0112"], true)
            );
        }
    }
}
