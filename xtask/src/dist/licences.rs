//! The licences of the crates in the binary. Most require their notices to be distributed with it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use xtask::process::Failure;

use super::crates::{self, Crate};

/// The name under which [`text`] is distributed.
pub(crate) const FILE: &str = "THIRD-PARTY-LICENSES";

/// The C library's licence on Debian, where releases are made. Elsewhere the text only names it.
const GLIBC_LICENCE: &str = "/usr/share/common-licenses/LGPL-2.1";

/// How the names of licence files start, in upper case.
const PREFIXES: [&str; 5] = ["COPYING", "COPYRIGHT", "LICENCE", "LICENSE", "NOTICE"];

/// What the toolchain adds to a statically linked binary.
const RUNTIME_NOTICE: &str = "\
The statically linked binary contains the GNU C Library (LGPL-2.1-or-later, https://www.gnu.org/software/libc/), GCC's
runtime library (GPL-3.0-or-later WITH GCC-exception-3.1) and Rust's standard library (MIT OR Apache-2.0). To link it
with another version of them, build it from its source with `cargo xtask dist`.
";

/// A list of the crates with their SPDX expressions, followed by each distinct licence text.
pub(crate) fn text() -> Result<String, Failure> {
    let mut output = format!("{RUNTIME_NOTICE}\nPortcullis links these crates:\n\n");
    let mut crates_by_text: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let third_party = crates::linked()?.into_iter().filter(|linked| linked.source.is_some());
    for Crate { name, version, license, manifest_path, .. } in third_party {
        output += &format!("{name} {version}: {}\n", license.as_deref().unwrap_or("see below"));
        for text in licence_texts(&manifest_path.with_file_name(""))? {
            crates_by_text.entry(text).or_default().insert(name.clone());
        }
    }
    match fs::read_to_string(GLIBC_LICENCE) {
        Ok(text) => {
            crates_by_text.entry(text).or_default().insert("glibc".to_owned());
        }
        Err(cause) => eprintln!("warning: {FILE} lacks the C library's licence: {GLIBC_LICENCE}: {cause}"),
    }
    for (text, crates) in crates_by_text {
        output += &format!("\n======== {} ========\n\n{text}\n", Vec::from_iter(crates).join(", "));
    }
    Ok(output)
}

/// Searches subdirectories too, because `-sys` crates keep the licences of their C libraries there.
fn licence_texts(directory: &Path) -> Result<Vec<String>, Failure> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(directory).map_err(Failure::file(directory))? {
        let entry = entry.map_err(Failure::file(directory))?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_uppercase());
        if path.is_dir() {
            texts.extend(licence_texts(&path)?);
        } else if PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && !name.ends_with(".RS") {
            let bytes = fs::read(&path).map_err(Failure::file(&path))?;
            texts.push(String::from_utf8_lossy(&bytes).trim_end().to_owned());
        }
    }
    Ok(texts)
}
