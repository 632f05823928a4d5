//! The recorded baseline counts.

use std::fs;

use serde_json::{Value, json};
use xtask::process::{self, Failure};

use super::{Counts, page};

const RECORD: &str = "testing/instructions/recorded.json";
const PAGE: &str = "docs/internals/instructions.md";

pub(super) struct Record {
    /// The [`environment`] in which the counts were taken.
    pub(super) setting: String,
    pub(super) counts: Counts,
}

impl Record {
    pub(super) fn read() -> Result<Record, Failure> {
        let path = process::root().join(RECORD);
        let text = fs::read_to_string(&path).map_err(Failure::file(&path))?;
        let record = serde_json::from_str(&text).ok().and_then(|record: Value| {
            let counts = serde_json::from_value(record.get("counts")?.clone()).ok()?;
            Some(Record { setting: record.get("setting")?.as_str()?.to_owned(), counts })
        });
        record.ok_or_else(|| Failure::Other(format!("{RECORD} is not a valid record")))
    }

    pub(super) fn write(&self) -> Result<(), Failure> {
        let record = format!("{:#}\n", json!({"setting": self.setting, "counts": self.counts}));
        for (path, text) in [(RECORD, record), (PAGE, page::render(self))] {
            fs::write(process::root().join(path), text).map_err(Failure::file(path))?;
        }
        Ok(())
    }
}

/// Describes the toolchain and machine that counts depend on. Valgrind emulates one of a few processors, and the C
/// library picks its routines accordingly: all x86-64 machines with AVX2 get the same ones.
pub(super) fn environment() -> Result<String, Failure> {
    let output_of = |program, argument| {
        process::output(&mut process::command(program, &[argument])).map(|text| text.trim().to_owned())
    };
    let has_avx2 = fs::read_to_string("/proc/cpuinfo").is_ok_and(|text| text.contains(" avx2"));
    let mut parts = vec![
        output_of("rustc", "--version")?,
        format!("{}{}", std::env::consts::ARCH, if has_avx2 { " with AVX2" } else { "" }),
        output_of("getconf", "GNU_LIBC_VERSION").unwrap_or_else(|_| "no glibc".into()),
        format!("cc {}", output_of("cc", "-dumpversion")?),
        output_of("valgrind", "--version")?,
    ];
    let changes_code = |name: &str| {
        name == "RUSTFLAGS"
            || name.starts_with("CARGO_PROFILE_RELEASE_")
            || name.starts_with("CARGO_PROFILE_DIST_")
    };
    parts.extend(
        std::env::vars()
            .filter(|(name, _)| changes_code(name))
            .map(|(name, value)| format!("{name}={value}")),
    );
    Ok(parts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_matches_the_record() {
        let page = fs::read_to_string(process::root().join(PAGE)).unwrap();
        assert_eq!(page, page::render(&Record::read().unwrap()), "run `cargo xtask instructions --record`");
    }
}
