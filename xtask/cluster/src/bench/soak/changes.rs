//! Writes the manifests of `testing/bench/soak`, and keeps changing them.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use portcullis_testkit::TestCa;
use xtask::process::Failure;

use super::outages::{HEALTHY_ENDPOINTS, healthy_endpoint};
use crate::bench::harness::{source, write};
use crate::bench::template;

const CERTIFICATE: &str = "certificate.yaml";
const STABLE: &str = "stable.yaml";
const PROTECTED: &str = "protected.yaml";
/// Changed in turn. None of them can remove a protection, so each is applied at once.
const FREQUENT: [&str; 4] = ["route.yaml", "policy.yaml", "endpoints.yaml", CERTIFICATE];

/// [`PROTECTED`] changes once in this many seconds.
const CYCLE_SECONDS: u64 = 10;
/// The pause after that change. It is deferred until no file has changed for a second, and would hold back all others.
const PAUSE_SECONDS: u64 = 2;

pub(super) struct Changes {
    pub(super) folder: PathBuf,
    pub(super) ca: TestCa,
    /// Read once, so that editing the sources does not affect a run.
    templates: BTreeMap<&'static str, String>,
    values: Vec<(&'static str, String)>,
    version: usize,
    is_paused: bool,
}

impl Changes {
    /// Writes the first version of each file into a new folder. `values` are those that never change.
    pub(super) fn start(
        folder: PathBuf,
        mut values: Vec<(&'static str, String)>,
    ) -> Result<Changes, Failure> {
        fs::create_dir(&folder).map_err(Failure::file(&folder))?;
        let ca = TestCa::default();
        values.push(("CERTIFICATE", secret(&ca, "stable")));
        let names = || FREQUENT.into_iter().chain([STABLE, PROTECTED]);
        let read = |name| {
            let path = source("soak").join(name);
            Ok((name, fs::read_to_string(&path).map_err(Failure::file(&path))?))
        };
        let templates =
            names().filter(|&name| name != CERTIFICATE).map(read).collect::<Result<_, Failure>>()?;
        let changes = Changes { folder, ca, templates, values, version: 0, is_paused: false };
        names().try_for_each(|name| changes.write(name))?;
        Ok(changes)
    }

    /// Makes the next change, unless it is time for the pause.
    pub(super) fn advance(&mut self, elapsed: Duration) -> Result<(), Failure> {
        let was_paused = self.is_paused;
        self.is_paused = elapsed.as_secs() % CYCLE_SECONDS >= CYCLE_SECONDS - PAUSE_SECONDS;
        if was_paused && self.is_paused {
            return Ok(());
        }
        self.version += 1;
        let frequent = FREQUENT.get(self.version % FREQUENT.len()).filter(|_| !self.is_paused);
        self.write(frequent.unwrap_or(&PROTECTED))
    }

    fn write(&self, name: &str) -> Result<(), Failure> {
        let versioned = [
            ("VERSION", self.version.to_string()),
            ("LIMIT", (1_000_000 + self.version).to_string()),
            ("ENDPOINT", healthy_endpoint(self.version % HEALTHY_ENDPOINTS).to_string()),
        ];
        let text = match self.templates.get(name) {
            Some(text) => template::fill(text, &[], &[&self.values, versioned.as_slice()].concat()),
            None => secret(&self.ca, "renewed"),
        };
        let (next, path) = (write(self.folder.with_extension("next"), text)?, self.folder.join(name));
        fs::rename(next, &path).map_err(Failure::file(&path))
    }
}

fn secret(ca: &TestCa, name: &str) -> String {
    ca.issue(&["*.soak.test"]).secret(name)
}
