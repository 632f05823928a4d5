//! Tests which log lines a configuration change produces, and their cap.

use std::io;
use std::sync::{Arc, Mutex};

use portcullis_api::{FieldPath, Rule};

use super::*;

static PARENT: Rule = Rule { code: "PC0404", severity: Severity::Warning, summary: "", hint: "" };

/// Captures log output.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl io::Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The lines that `log_change` logs.
fn logged(log_change: impl FnOnce(&mut ChangeLog)) -> Vec<String> {
    let lines = Lines::default();
    let writer = lines.clone();
    let log = tracing_subscriber::fmt().with_ansi(false).without_time().with_target(false);
    tracing::subscriber::with_default(log.with_writer(move || writer.clone()).finish(), || {
        let mut change_log = ChangeLog::default();
        log_change(&mut change_log);
        change_log.end();
    });
    let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
    text.lines().map(|line| line.trim().to_owned()).collect()
}

fn route(name: &str) -> ObjectKey {
    ObjectKey::new(Kind::HttpRoute, "default", name)
}

fn transition(part: &str, status: &str, reason: &str, message: &str) -> Transition {
    Transition {
        object: ObjectKey::new(Kind::Gateway, "default", "web"),
        part: part.to_owned(),
        condition: "Programmed".to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        before: None,
    }
}

#[test]
fn lines_beyond_the_cap_are_only_counted() {
    let lines = logged(|change_log| {
        for number in 0..3000 {
            let finding = Diagnostic::new(&PARENT, FieldPath::ROOT, "parent Gateway x does not exist");
            change_log.finding(&route(&format!("r{number}")), &finding);
        }
    });
    assert_eq!(lines.len(), 11);
    assert_eq!(lines[0], "WARN parent Gateway x does not exist object=HTTPRoute/default/r0 code=\"PC0404\"");
    assert_eq!(lines[10], "WARN PC0404: and 2990 more; `portcullis check` lists them all");
}

#[test]
fn overlapping_certificates_are_no_warning() {
    let overlap = Transition {
        condition: "OverlappingTLSConfig".to_owned(),
        ..transition("https", "True", "OverlappingCertificates", "it shares names")
    };
    assert_eq!(logged(|change_log| change_log.transitions(&[overlap], &[])), [""; 0]);
}

#[test]
fn a_resolved_diagnostic_is_logged() {
    let finding = Diagnostic::new(&PARENT, FieldPath::ROOT, "parent Gateway x does not exist");
    assert_eq!(
        logged(|change_log| change_log.recovery(&route("r"), &finding)),
        ["INFO resolved: parent Gateway x does not exist object=HTTPRoute/default/r code=\"PC0404\""]
    );
}

/// A port that cannot be bound is one cause, however many conditions it changes.
#[test]
fn known_messages_and_summary_conditions_are_not_logged() {
    let transitions = [
        transition("http", "False", "PortUnavailable", "cannot listen on 0.0.0.0:80: in use"),
        transition("https", "False", "InvalidCertificateRef", "Secret default/cert does not exist"),
        transition("", "False", "Invalid", "no listener of the Gateway can be served"),
    ];
    assert_eq!(
        logged(|change_log| change_log.transitions(&transitions, &["cannot listen on 0.0.0.0:80: in use"])),
        ["WARN Programmed=False/InvalidCertificateRef: Secret default/cert does not exist \
             object=Gateway/default/web part=\"https\""]
    );
    assert_eq!(
        logged(|change_log| change_log.transitions(&transitions[2..], &[])),
        [
            "WARN Programmed=False/Invalid: no listener of the Gateway can be served object=Gateway/default/web"
        ]
    );
}

#[test]
fn a_reload_summary_has_counts_and_the_first_names() {
    let service = |name: &str| {
        format!(
            "apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{ports: [{{port: 80}}]}}\n---\n"
        )
    };
    let text: String = ["a", "b", "c", "d", "old"].map(service).concat();
    let loaded = portcullis_files::read(std::path::Path::new("f.yaml"), text.as_bytes());
    let mut store = Store::new();
    let old = ObjectKey::new(Kind::Service, "default", "old");
    let is_old = |object: &&portcullis_api::Object| object.key() == old;
    store.apply(loaded.objects.iter().filter(is_old).cloned().map(Change::Put));
    let mut changes: Vec<Change> = loaded.objects.iter().cloned().map(Change::Put).collect();
    changes.push(Change::Remove(route("gone")));
    assert_eq!(
        summary(&changes, &store, &loaded.sources).as_deref(),
        Some(
            "4 added (Service/default/a, Service/default/b, Service/default/c, and 1 more), \
             1 changed (Service/default/old), 1 removed (HTTPRoute/default/gone)"
        )
    );
    assert_eq!(summary(&[], &store, &loaded.sources), None);
}
