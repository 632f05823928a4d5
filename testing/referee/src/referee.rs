//! Runs the referee, a Go program with the API server's validation code, to validate objects and to parse YAML.

use std::{
    collections::HashMap,
    io::{BufRead, BufReader, BufWriter, Write},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use crate::go;

/// The Go program in `testing/admission` and the CRDs that it validates against.
#[derive(Debug)]
pub struct Referee {
    program: PathBuf,
    crds: Vec<PathBuf>,
}

/// The API server's validation result for an object.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    /// Whether the object is accepted.
    pub allowed: bool,
    /// The reasons for a rejection.
    pub causes: Vec<Cause>,
    /// The object with defaults applied and unknown fields pruned.
    #[serde(default)]
    pub defaulted: Value,
    /// The paths of the unknown fields.
    pub unknown_fields: Vec<String>,
}

/// One reason for rejecting an object.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
pub struct Cause {
    /// The field, such as `spec.rules[0].name`.
    pub path: String,
    /// The API server's kind of error, such as `FieldValueRequired`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The error message.
    pub message: String,
}

/// One YAML document of a file, as kubectl reads it.
#[derive(Clone, Debug, Deserialize)]
pub struct Document {
    /// The file that contains it.
    pub file: PathBuf,
    /// The content, or null if it is not valid YAML.
    #[serde(default)]
    pub object: Value,
}

/// The CRDs of the kinds that portcullis-api has, by plural.
const KINDS: [&str; 10] = [
    "backendtlspolicies",
    "gatewayclasses",
    "gateways",
    "grpcroutes",
    "httproutes",
    "listenersets",
    "referencegrants",
    "tcproutes",
    "tlsroutes",
    "udproutes",
];

const EXPERIMENTAL_KINDS: [&str; 3] = ["xbackends", "xbackendtrafficpolicies", "xtelemetrypolicies"];
const ENVOY_GATEWAY_KINDS: [&str; 8] = [
    "backends",
    "backendtrafficpolicies",
    "clienttrafficpolicies",
    "envoyextensionpolicies",
    "envoypatchpolicies",
    "envoyproxies",
    "httproutefilters",
    "securitypolicies",
];

impl Referee {
    /// The referee with the experimental channel's CRDs, which include all standard fields. `None` if Go is not
    /// installed.
    pub fn find() -> Option<Self> {
        if !go::is_usable() {
            return None;
        }
        let experimental = go::GATEWAY_API.folder().unwrap().join("config/crd/experimental");
        let mut crds: Vec<PathBuf> = KINDS
            .iter()
            .map(|plural| experimental.join(format!("gateway.networking.k8s.io_{plural}.yaml")))
            .collect();
        crds.extend(
            EXPERIMENTAL_KINDS
                .map(|plural| experimental.join(format!("gateway.networking.x-k8s.io_{plural}.yaml"))),
        );
        crds.extend(ENVOY_GATEWAY_KINDS.map(|plural| go::Module::envoy_gateway_crd(plural).unwrap()));
        let inference = go::INFERENCE_EXTENSION.folder().unwrap().join("config/crd/bases");
        crds.push(inference.join("inference.networking.k8s.io_inferencepools.yaml"));
        Some(Self { program: go::build_referee(), crds })
    }

    /// The CRD files.
    pub fn crds(&self) -> &[PathBuf] {
        &self.crds
    }

    /// The verdict on each object, in order. Equal objects are validated once.
    pub fn validate<'a>(&self, objects: impl IntoIterator<Item = &'a Value>) -> Vec<Verdict> {
        let mut distinct = Vec::new();
        let mut known = HashMap::new();
        let numbers: Vec<usize> = objects
            .into_iter()
            .map(|object| {
                *known.entry(object.to_string()).or_insert_with(|| {
                    distinct.push(object);
                    distinct.len() - 1
                })
            })
            .collect();
        let verdicts = self.validate_distinct(&distinct);
        numbers.into_iter().map(|number| verdicts[number].clone()).collect()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `validate`")]
    pub fn judge<'a>(&self, objects: impl IntoIterator<Item = &'a Value>) -> Vec<Verdict> {
        self.validate(objects)
    }

    fn validate_distinct(&self, objects: &[&Value]) -> Vec<Verdict> {
        let workers = thread::available_parallelism().map_or(1, usize::from);
        let batch_size = objects.len().div_ceil(workers).max(1);
        thread::scope(|scope| {
            let batches: Vec<_> = objects
                .chunks(batch_size)
                .map(|objects| scope.spawn(|| self.validate_batch(objects)))
                .collect();
            batches.into_iter().flat_map(|batch| batch.join().unwrap()).collect()
        })
    }

    fn validate_batch(&self, objects: &[&Value]) -> Vec<Verdict> {
        let mut child = Command::new(&self.program)
            .arg("judge")
            .args(&self.crds)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut requests = BufWriter::new(child.stdin.take().unwrap());
        let responses = BufReader::new(child.stdout.take().unwrap());
        let verdicts: Vec<Verdict> = thread::scope(|scope| {
            scope.spawn(move || {
                for object in objects {
                    writeln!(requests, "{object}").unwrap();
                }
            });
            lines(responses)
        });
        assert!(child.wait().unwrap().success());
        assert_eq!(verdicts.len(), objects.len(), "one verdict per object");
        verdicts
    }

    /// The documents of YAML files, in order. An invalid document is null.
    pub fn read<P: AsRef<Path>>(&self, files: &[P]) -> Vec<Document> {
        let mut command = Command::new(&self.program);
        command.arg("read").args(files.iter().map(AsRef::as_ref)).stderr(Stdio::inherit());
        let output = command.output().unwrap();
        assert!(output.status.success());
        lines(output.stdout.as_slice())
    }
}

fn lines<T: DeserializeOwned>(from: impl BufRead) -> Vec<T> {
    from.lines().map(|line| serde_json::from_str(&line.unwrap()).unwrap()).collect()
}
