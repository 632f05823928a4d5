//! Validates configurations with `envoy --mode validate`.

use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::snapshot::{Snapshot, merge};
use crate::{Error, file};

/// The number of snapshots validated by one Envoy process, to share its startup cost.
const BATCH_SIZE: usize = 32;

/// Envoy's error message, if it rejects the bootstrap.
///
/// # Errors
/// If Envoy cannot be run.
pub fn refusal(program: &Path, bootstrap: &Value) -> Result<Option<String>, Error> {
    validate(program, bootstrap).map_err(file(program))
}

/// The snapshots that Envoy rejects, each with the error message. `runtime` holds the runtime keys that they depend
/// on.
///
/// # Errors
/// If Envoy cannot be run.
pub fn refused(
    program: &Path,
    runtime: &Value,
    snapshots: &[Snapshot],
) -> Result<Vec<(String, String)>, Error> {
    let rejected = snapshots.chunks(BATCH_SIZE).map(|some| bisect(program, runtime, some));
    Ok(rejected.collect::<Result<Vec<_>, _>>()?.concat())
}

/// Finds the rejected snapshots by bisection.
fn bisect(program: &Path, runtime: &Value, snapshots: &[Snapshot]) -> Result<Vec<(String, String)>, Error> {
    let bootstrap = json!({
        "layered_runtime": { "layers": [{ "name": "portcullis", "static_layer": runtime }] },
        "static_resources": merge(snapshots),
    });
    match (refusal(program, &bootstrap)?, snapshots) {
        (None, _) => Ok(Vec::new()),
        (Some(message), [one]) => Ok(vec![(one.what.clone(), message)]),
        (Some(_), several) => {
            let (some, others) = several.split_at(several.len() / 2);
            Ok([bisect(program, runtime, some)?, bisect(program, runtime, others)?].concat())
        }
    }
}

fn validate(program: &Path, bootstrap: &Value) -> io::Result<Option<String>> {
    let mut file = tempfile::Builder::new().suffix(".json").tempfile()?;
    let mut bootstrap = bootstrap.clone();
    unshare_statistics(&mut bootstrap);
    file.write_all(bootstrap.to_string().as_bytes())?;
    let mut command = Command::new(program);
    command.args(["--mode", "validate", "--log-level", "error", "--config-path"]).arg(file.path());
    let output = command.stdin(Stdio::null()).output()?;
    let stderr = || String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Ok((!output.status.success()).then(stderr))
}

/// In this mode alone, Envoy 1.40 crashes on any scope of statistics that has a `sharing_name`.
fn unshare_statistics(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| name != "sharing_name" && name != "sharingName");
            fields.values_mut().for_each(unshare_statistics);
        }
        Value::Array(items) => items.iter_mut().for_each(unshare_statistics),
        _ => {}
    }
}
