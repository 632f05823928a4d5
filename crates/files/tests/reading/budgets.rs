//! Small but expensive inputs are rejected at a stated limit, and large legitimate ones are read.

use crate::folder::{Folder, WatchedFolder, config_map_yaml, diagnostic_lines, diagnostics_of};
use portcullis_files::limits::{MAX_DIAGNOSTICS_PER_RULE, MAX_FOLDERS, MAX_OBJECT_NODES};
use portcullis_files::{load, read};
use std::path::Path;

const ROUTE: &str = "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\n";

fn documents(count: usize, document: impl Fn(usize) -> String) -> String {
    (0..count).map(document).collect::<Vec<_>>().join("---\n")
}

fn config_map(index: usize, rest: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c{index}}}\n{rest}\n")
}

/// A list of an anchored node and aliases to it.
fn repeated(anchor: &str, node: &str, count: usize) -> String {
    format!("[&{anchor} {node}{}]", format!(",*{anchor}").repeat(count - 1))
}

/// Why a file is rejected as a whole.
fn rejection(text: &str) -> String {
    let loaded = read(Path::new("a.yaml"), text.as_bytes());
    assert_eq!(loaded.objects, []);
    let last = loaded.diagnostics.iter().rfind(|diagnostic| diagnostic.rule.code.starts_with("PC01"));
    let last = last.expect("it is rejected");
    assert!(last.is_error() && loaded.diagnostics.len() <= 3 * (MAX_DIAGNOSTICS_PER_RULE + 1));
    format!("{} {}", last.rule.code, last.message)
}

fn alias_budget_error(text: &str) -> String {
    let limit = portcullis_api::diagnostic::with_separators(400_000 + text.len() / 4);
    format!("PC0104 aliases and merge keys add more than {limit} nodes to this file")
}

#[test]
fn the_alias_node_budget_is_per_file_not_per_document() {
    let nested =
        ["a", "b", "c", "d", "e"].iter().fold("x".to_owned(), |inner, name| repeated(name, &inner, 12));
    let document = |index| config_map(index, &format!("x: {nested}"));
    assert_eq!(read(Path::new("a.yaml"), document(0).as_bytes()).objects.len(), 2);
    let text = documents(1_000, document);
    assert_eq!(rejection(&text), alias_budget_error(&text));
}

#[test]
fn the_alias_text_budget_is_per_file_too() {
    let aliases: String = (0..100).map(|key| format!("  k{key}: *a\n")).collect();
    let document = |index| config_map(index, &format!("data:\n  a: &a {}\n{aliases}", "x".repeat(20_000)));
    assert_eq!(read(Path::new("a.yaml"), documents(4, document).as_bytes()).objects.len(), 5);
    assert_eq!(
        rejection(&documents(40, document)),
        "PC0104 aliases and merge keys add more than 9,231,114 bytes to this file"
    );
}

#[test]
fn nested_merge_keys_are_charged_without_any_alias() {
    let keys: String = (0..10_000).map(|key| format!("k{key}: 1,")).collect();
    let text = format!("{}{{{keys}}}{}", "{<<: ".repeat(90), "}".repeat(90));
    assert_eq!(rejection(&text), alias_budget_error(&text));
}

#[test]
fn an_aliased_empty_mapping_is_charged_for_its_defaults() {
    let text = |aliases| repeated("a", &format!("[{}]", "{},".repeat(1_000)), aliases);
    assert_eq!(read(Path::new("a.yaml"), text(51).as_bytes()).diagnostics[0].rule.code, "PC0112");
    assert_eq!(rejection(&text(52)), alias_budget_error(&text(52)));
}

#[test]
fn errors_that_aliases_multiply_are_counted() {
    let headers = format!("{{headers: {}}}", repeated("h", "{bad: 1}", 16));
    let rules = repeated("r", &format!("{{matches: {}}}", repeated("m", &headers, 64)), 16);
    let document = |index| format!("{ROUTE}metadata: {{name: r{index}}}\nspec: {{rules: {rules}}}\n");
    let loaded = read(Path::new("a.yaml"), document(0).as_bytes());
    let counts =
        loaded.diagnostics.iter().filter(|diagnostic| diagnostic.omitted > 0).map(ToString::to_string);
    let expected = [
        "warning[PC0204] HTTPRoute/default/r0: and 16,284 more: an unknown field",
        "error[PC0205] HTTPRoute/default/r0: and 32,668 more: a required field is missing",
    ];
    assert_eq!(
        (counts.collect::<Vec<_>>(), loaded.diagnostics.len()),
        (expected.map(String::from).to_vec(), 202)
    );
    let text = documents(100, document);
    assert_eq!(rejection(&text), alias_budget_error(&text));
}

#[test]
fn the_diagnostics_of_a_file_are_capped_and_no_rejected_object_passes() {
    let document = |index| format!("{ROUTE}metadata: {{name: r{index}}}\nspec: {{hostnames: [A]}}\n");
    let loaded = read(Path::new("a.yaml"), documents(4_200, document).as_bytes());
    assert_eq!((loaded.objects.len(), loaded.diagnostics.len()), (0, MAX_DIAGNOSTICS_PER_RULE + 1));
    assert_eq!(
        loaded.diagnostics[200].to_string(),
        "error[PC0208]: and 4,000 more: a string with an invalid format"
    );

    let duplicates = diagnostics_of("a.yaml", documents(1_001, |_| config_map_yaml("a", "1")).as_bytes());
    assert_eq!(duplicates[200..], ["1006:1 PC0106 and 800 more: an object that is defined twice"]);
    let faults = diagnostics_of("a.yaml", "a: 1\n".repeat(1_001).as_bytes());
    assert_eq!(faults[200..], ["202:1 PC0104 and 800 more: invalid YAML"]);
}

#[test]
fn rejected_objects_share_a_budget() {
    let document = |index| config_map(index, &format!("data: [{}]", "1,".repeat(80_000)));
    let expected = "PC0109 the rejected objects up to here have more than 200,000 nodes; reading stops";
    assert_eq!(rejection(&documents(4, document)), expected);
}

#[test]
fn a_flat_list_is_limited_to_the_nodes_of_one_object() {
    let (scalars, mappings) = ("a,".repeat(MAX_OBJECT_NODES), "{},".repeat(MAX_OBJECT_NODES));
    for text in [
        format!("[{scalars}]"),
        format!("{{apiVersion: v1, kind: List, items: [{scalars}]}}"),
        config_map(0, &format!("items: [{mappings}]")),
    ] {
        assert_eq!(rejection(&text), "PC0102 an object with more than 500,000 nodes");
    }
}

#[test]
fn a_list_may_have_more_nodes_than_an_object_and_a_large_file_more_aliases() {
    let data: String = (0..25).map(|key| format!("k{key}: v,")).collect();
    let item = |index| format!("- {{metadata: {{name: c{index}, labels: {{a: {:060}x}}}}, data: *d}}\n", 0);
    let items: String = (1..10_000).map(item).collect();
    let text = format!(
        "apiVersion: v1\nkind: ConfigMapList\nitems:\n- {{metadata: {{name: c}}, data: &d {{{data}}}}}\n{items}"
    );
    let loaded = read(Path::new("a.yaml"), text.as_bytes());
    assert_eq!((loaded.diagnostics, loaded.objects.len()), (vec![], 10_001));
}

/// Directories 0 to 30, each with two symlinks to the next: a billion paths to the last.
fn diamond() -> Folder {
    let folder = Folder::with(&[("30/a.yaml", &config_map_yaml("a", "1")), ("30/broken.yaml", "kind: [")]);
    for level in 0..30 {
        std::fs::create_dir(folder.path(&level.to_string())).expect("it can be made");
        for name in ["a", "b"] {
            folder.link(format!("../{}", level + 1), &format!("{level}/{name}"));
        }
    }
    folder
}

#[test]
fn a_folder_is_visited_once_and_by_its_own_path_if_it_has_one() {
    let folder = diamond();
    let broken = "broken.yaml:1:7 PC0104 not YAML: unclosed bracket '['";
    for (root, path) in [("", "30/".to_owned()), ("0", format!("0/{}", "a/".repeat(30)))] {
        let loaded = load(&[folder.path(root)]);
        assert_eq!(diagnostic_lines(&folder, &loaded.diagnostics), [format!("{path}{broken}")]);
        assert_eq!(loaded.objects.len(), 2);
    }
}

#[test]
fn another_link_takes_over_when_the_one_that_was_followed_goes() {
    let folder = diamond();
    let root = folder.path("0");
    let mut watched = WatchedFolder::paths(folder, &[root]);
    watched.folder.remove("7/a");
    watched.update();
    assert_eq!(watched.maps(), ["a=1"]);
    assert!(
        watched.diagnostic_lines()[0].starts_with("0/a/a/a/a/a/a/a/b/a/"),
        "{:?}",
        watched.diagnostic_lines()
    );
    watched.folder.replace("30/a.yaml", &config_map_yaml("a", "2"));
    watched.until(&["a=2"]);
    watched.folder.remove("7/b");
    watched.until(&[]);
}

#[test]
fn skipped_entries_are_reported() {
    let (deepest, deeper) = ("d/".repeat(MAX_FOLDERS - 1), "d/".repeat(MAX_FOLDERS));
    let folder = Folder::with(&[
        (&format!("{deepest}a.yaml"), &config_map_yaml("a", "1")),
        (&format!("{deeper}b.yaml"), &config_map_yaml("b", "1")),
        ("route.yaml.j2", "{{ x }}"),
    ]);
    folder.link("unmounted", "policies");
    let _socket =
        std::os::unix::net::UnixListener::bind(folder.path("socket.yaml")).expect("it can be bound");
    let loaded = load(&[folder.0.path().to_owned()]);
    assert_eq!(loaded.objects.len(), 2);
    assert_eq!(
        diagnostic_lines(&folder, &loaded.diagnostics),
        [
            &format!("{deepest}d:1:1 PC0110 more than 64 directories deep; skipped"),
            "policies:1:1 PC0111 a dangling symlink",
            "route.yaml.j2:1:1 PC0122 not read: its name is that of a template",
            "socket.yaml:1:1 PC0111 a pipe, socket or device, which is not read",
        ]
    );
}
