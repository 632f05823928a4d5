//! No state that a file passes through while it is rewritten leaves the covered request unprotected.
//!
//! The pauses are the input: they are those of a slow writer, and long enough for the watcher to read the file. They
//! pass on a manual clock.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use portcullis_api::{Kind, ObjectKey};
use portcullis_e2e::files::replace;
use portcullis_files::limits::MAX_SETTLE_TIME;
use portcullis_files::{ManualWatcher, Update};
use portcullis_store::Store;
use serde_json::Value;

use crate::fail_closed::model::Resolution;
use crate::fail_closed::world::{GUARDS, Scenario, SharedFixture, remove};

/// How often each step is tried with each protection, unless `FAIL_CLOSED_ROUNDS` asks for more.
const ROUNDS: u64 = 2;
const PAUSE: Duration = Duration::from_millis(150);
const MARKER: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: marker}}";

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The file is truncated, and written in two parts.
    PartialWrite,
    /// The same, but it is closed in between.
    TwoWrites,
    /// It is renamed away, and then written anew in two parts.
    RenameAndRewrite,
    /// A copy of the object without its protection appears in a file that sorts first.
    Copy,
}

impl Step {
    const ALL: [Step; 4] = [Step::PartialWrite, Step::TwoWrites, Step::RenameAndRewrite, Step::Copy];

    /// Leaves `file` as it was.
    fn run(self, file: &Path, copy: &str, rng: &mut Rng, mut pause: impl FnMut()) {
        let text = fs::read_to_string(file).unwrap();
        // Mostly at the end of a line, where the rest is valid YAML.
        let cut = rng.usize(..text.len());
        let cut = if rng.usize(..4) == 0 { cut } else { text[..cut].rfind('\n').map_or(0, |end| end + 1) };
        let (head, tail) = text.as_bytes().split_at(cut);
        match self {
            Step::Copy => replace(&file.with_file_name("a copy.yaml"), copy),
            Step::TwoWrites => {
                fs::write(file, head).unwrap();
                pause();
                File::options().append(true).open(file).unwrap().write_all(tail).unwrap();
            }
            Step::PartialWrite | Step::RenameAndRewrite => {
                if matches!(self, Step::RenameAndRewrite) {
                    fs::rename(file, file.with_extension("yaml~")).unwrap();
                    pause();
                }
                let mut file = File::create(file).unwrap();
                file.write_all(head).unwrap();
                pause();
                file.write_all(tail).unwrap();
            }
        }
    }
}

/// A value in block style with its fields in a random order, so that a truncated text is often valid.
fn block_yaml(value: &Value, indent: usize, rng: &mut Rng) -> String {
    let mut entries: Vec<(String, &Value)> = match value {
        Value::Object(fields) => fields.iter().map(|(name, value)| (format!("{name:?}:"), value)).collect(),
        Value::Array(items) => items.iter().map(|item| ("-".to_owned(), item)).collect(),
        _ => Vec::new(),
    };
    if entries.is_empty() {
        return format!(" {value}\n");
    }
    if value.is_object() && indent > 0 {
        rng.shuffle(&mut entries);
    }
    let line = |(start, value)| format!("{:indent$}{start}{}", "", block_yaml(value, indent + 2, rng));
    format!("\n{}", entries.into_iter().map(line).collect::<Vec<_>>().concat())
}

/// The protecting object without its protection.
fn unprotected_copy(scenario: &Scenario) -> String {
    let (index, pointer) = &scenario.protection;
    let mut copy = scenario.documents[*index].clone();
    match pointer.as_str() {
        "" => copy["spec"].as_object_mut().unwrap().retain(|name, _| name.starts_with("target")),
        pointer => remove(&mut copy, pointer),
    }
    copy.to_string()
}

/// The updates that come while this much time passes.
fn updates_during(watcher: &mut ManualWatcher, time: Duration) -> Vec<Update> {
    let end = watcher.time() + time;
    std::iter::from_fn(|| watcher.next_within(end.saturating_sub(watcher.time())).unwrap()).collect()
}

/// Whether the covered request is unprotected after any update that a step causes.
fn leaks(site: &SharedFixture, seed: u64, step: Step) -> bool {
    let (scenario, mut rng) = (Scenario::random(site, seed, [8080, 8443]), Rng::with_seed(!seed));
    let mut documents: Vec<String> = scenario
        .documents
        .iter()
        .map(|document| format!("---{}", block_yaml(document, 0, &mut rng)))
        .collect();
    // The file that is rewritten has the protection, and sometimes everything else.
    let rewritten = match rng.usize(..3) {
        0 => std::mem::take(&mut documents).concat(),
        _ => documents.remove(scenario.protection.0),
    };
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("protection.yaml");
    fs::write(&file, rewritten).unwrap();
    fs::write(folder.path().join("site.yaml"), documents.concat()).unwrap();
    let markers = tempfile::tempdir().unwrap();
    let (mut loaded, mut watcher) =
        ManualWatcher::start(&[folder.path().to_owned()], markers.path()).unwrap();
    let mut store = Store::new();
    store.apply(loaded.take_changes());
    let initial = Resolution::of_store(store.clone(), &loaded.diagnostics);
    assert!(initial.is_admitted && initial.reaches_backend(&scenario.open), "seed {seed}");

    let mut updates = Vec::new();
    let pause = || updates.extend(updates_during(&mut watcher, PAUSE));
    step.run(&file, &unprotected_copy(&scenario), &mut rng, pause);
    replace(&folder.path().join("marker.yaml"), MARKER);
    updates.extend(updates_during(&mut watcher, 2 * MAX_SETTLE_TIME));
    for update in updates {
        store.apply(update.changes);
        if Resolution::of_store(store.clone(), &update.diagnostics).reaches_backend(&scenario.covered) {
            return true;
        }
    }
    let marker = ObjectKey::new(Kind::ConfigMap, "default", "marker");
    assert!(store.get(&marker).is_some(), "seed {seed}: the last edit is never applied");
    false
}

#[test]
fn no_step_in_rewriting_a_file_leaves_a_covered_request_unprotected() {
    let rounds = std::env::var("FAIL_CLOSED_ROUNDS").map_or(ROUNDS, |rounds| rounds.parse().unwrap());
    let site = &SharedFixture::new();
    let seeds = 0..rounds * GUARDS.len() as u64;
    let leaking = thread::scope(|scope| {
        let threads = Step::ALL.map(|step| {
            let seeds = seeds.clone().filter(move |seed| leaks(site, *seed, step));
            scope.spawn(move || seeds.map(|seed| format!("{step:?} {seed}")).collect::<Vec<_>>())
        });
        threads.map(|thread| thread.join().unwrap()).concat()
    });
    assert_eq!(leaking, [""; 0]);
}
