//! The warning of `check` for an input that contains no Kubernetes object.
//!
//! Often the user has passed the configuration of another proxy, such as `nginx.conf`. This module recognizes such
//! files, so that the warning can point to the right page of the manual.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use portcullis_api::{Diagnostic, FieldPath, Position, Severity};
use portcullis_files::rules::{NO_FILES, NOT_A_MANIFEST, NOT_AN_OBJECT, NOT_CHECKED, NOT_YAML};

use crate::lint::NO_OBJECTS;

/// How many files are examined, and how much of each, in bytes.
const MAX_FILES: usize = 32;
const MAX_BYTES: u64 = 64 * 1024;

/// The page of the manual for users who come from another proxy.
const MIGRATION_PAGE: &str = "docs/start/coming-from.md";

/// How to recognize another proxy's configuration file.
struct OtherProxy {
    name: &'static str,
    /// The start of its configuration file's usual name, in lower case.
    file_name: &'static str,
    /// Words that start a line only in this proxy's configuration.
    keywords: &'static [&'static str],
    /// The page of the manual for its users.
    page: &'static str,
}

const OTHER_PROXIES: [OtherProxy; 6] = [
    OtherProxy {
        name: "nginx",
        file_name: "nginx.conf",
        keywords: &["server_name ", "location ", "proxy_pass ", "worker_processes ", "server {"],
        page: MIGRATION_PAGE,
    },
    OtherProxy {
        name: "Caddy",
        file_name: "caddyfile",
        keywords: &["reverse_proxy ", "file_server", "php_fastcgi "],
        page: MIGRATION_PAGE,
    },
    OtherProxy {
        name: "Traefik",
        file_name: "traefik.",
        keywords: &["entryPoints:", "routers:", "[entryPoints", "[http.routers"],
        page: MIGRATION_PAGE,
    },
    OtherProxy {
        name: "HAProxy",
        file_name: "haproxy.cfg",
        keywords: &["frontend ", "default_backend ", "use_backend "],
        page: MIGRATION_PAGE,
    },
    OtherProxy {
        name: "Apache httpd",
        file_name: "httpd.conf",
        keywords: &["<VirtualHost", "ProxyPass "],
        page: MIGRATION_PAGE,
    },
    OtherProxy {
        name: "Envoy",
        file_name: "envoy.",
        keywords: &["static_resources:"],
        page: "docs/tasks/envoy.md",
    },
];

/// The warning for an input that has no object. `diagnostics` are the input's other diagnostics.
///
/// Another proxy's configuration always gets the warning. Otherwise it is `None` if a diagnostic already explains why
/// there is no object.
pub(super) fn warning(diagnostics: &[Diagnostic]) -> Option<Diagnostic> {
    for file in non_manifest_files(diagnostics).into_iter().take(MAX_FILES) {
        let Some(proxy) = recognize(&file) else { continue };

        let message =
            format!("this looks like a configuration of {}, but Portcullis reads manifests", proxy.name);
        let hint = format!("see the page {} of the manual", proxy.page);
        let position = Position { file: file.into(), line: 1, column: 1 };
        return Some(Diagnostic::new(&NO_OBJECTS, FieldPath::ROOT, message).with_hint(hint).at(position));
    }

    let explains_emptiness =
        |diagnostic: &Diagnostic| diagnostic.severity() > Severity::Info || *diagnostic.rule == NOT_CHECKED;
    if diagnostics.iter().any(explains_emptiness) {
        return None;
    }
    Some(Diagnostic::new(&NO_OBJECTS, FieldPath::ROOT, "the input has no object that Portcullis reads"))
}

/// The files that may belong to another proxy: those that the diagnostics report as not being manifests, and all files
/// in a directory that is reported to have no manifests.
fn non_manifest_files(diagnostics: &[Diagnostic]) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for diagnostic in diagnostics {
        let Some(position) = &diagnostic.position else { continue };
        if [&NOT_A_MANIFEST, &NOT_AN_OBJECT, &NOT_YAML].contains(&diagnostic.rule) {
            files.push(position.file.to_path_buf());
        } else if *diagnostic.rule == NO_FILES {
            let Ok(entries) = fs::read_dir(&*position.file) else { continue };
            files.extend(entries.flatten().map(|entry| entry.path()));
        }
    }

    // Keep regular files only. The input may be a pipe that was read already, and reading it again would block forever.
    files.retain(|file| file.is_file());
    files.sort();
    files.dedup();
    files
}

/// The proxy whose configuration the file seems to be, judged by its name and then by its content.
fn recognize(file: &Path) -> Option<&'static OtherProxy> {
    let file_name = file.file_name()?.to_string_lossy().to_lowercase();
    if let Some(proxy) = OTHER_PROXIES.iter().find(|proxy| file_name.starts_with(proxy.file_name)) {
        return Some(proxy);
    }

    let mut bytes = Vec::new();
    File::open(file).ok()?.take(MAX_BYTES).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let has_keyword = |keyword: &&str| {
        text.lines().any(|line| line.trim_start_matches([' ', '\t', '\u{feff}']).starts_with(keyword))
    };
    OTHER_PROXIES.iter().find(|proxy| proxy.keywords.iter().any(has_keyword))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::{CheckOptions, Report};
    use crate::offline::ManifestInput;

    fn warnings(path: PathBuf) -> Vec<String> {
        let report = Report::check(CheckOptions::new(ManifestInput::paths(&[path]))).unwrap();
        let found = report.diagnostics.into_iter().filter(|found| *found.rule == NO_OBJECTS);
        found.map(|found| found.message).collect()
    }

    fn looks_like(name: &str) -> Vec<String> {
        vec![format!("this looks like a configuration of {name}, but Portcullis reads manifests")]
    }

    #[test]
    fn input_without_an_object_is_a_warning_that_names_another_proxy() {
        let nothing = || vec!["the input has no object that Portcullis reads".to_owned()];
        for (name, text, expected) in [
            ("default", "\u{feff}server {\r\n  listen 80;\r\n}\r\n", looks_like("nginx")),
            ("Caddyfile", "a.test {\n  respond hello\n}\n", looks_like("Caddy")),
            ("site", "a.test {\n\treverse_proxy :3000\n}\n", looks_like("Caddy")),
            ("dynamic.yml", "http:\n  routers:\n    a: {}\n", looks_like("Traefik")),
            ("dynamic.toml", "[http.routers.a]\nrule = \"x\"\n", looks_like("Traefik")),
            ("lb.cfg", "frontend a\n  bind :80\n", looks_like("HAProxy")),
            ("site.conf", "<VirtualHost *:80>\n</VirtualHost>\n", looks_like("Apache httpd")),
            ("front.yaml", "static_resources:\n  listeners: []\n", looks_like("Envoy")),
            ("empty.yaml", "", nothing()),
            ("app.yaml", "{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}}", nothing()),
            ("broken.yaml", "{apiVersion: v1, kind: Service", Vec::new()),
            ("traefik.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: a}}", Vec::new()),
        ] {
            let folder = tempfile::tempdir().unwrap();
            fs::write(folder.path().join(name), text).unwrap();
            assert_eq!(warnings(folder.path().join(name)), expected, "{name}");
        }
    }

    #[test]
    fn a_directory_of_another_proxy_is_recognized_too() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("nginx.conf"), "events {}\n").unwrap();
        assert_eq!(warnings(folder.path().to_owned()), looks_like("nginx"));
    }
}
