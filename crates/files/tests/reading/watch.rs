//! Reloading: what is read again, when, and what is kept meanwhile. These tests use real files and events, but a
//! manual clock. Each step waits for the update that it causes.

use crate::folder::{COALESCE_WINDOW, DEBOUNCE, Folder, WatchedFolder, config_map_yaml};
use portcullis_api::FieldPath;
use portcullis_store::{Kind, ObjectKey};
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::time::Duration;

fn watch_one_file() -> WatchedFolder {
    WatchedFolder::new(Folder::with(&[("a.yaml", &config_map_yaml("a", "1"))]))
}

#[test]
fn writing_in_place() {
    let mut watched = watch_one_file();
    watched.folder.write("a.yaml", &config_map_yaml("a", "2"));
    watched.until_checking(&["a=2"], |state| assert_eq!(state.maps(), ["a=1"]));
    watched.folder.write("b.yaml", &config_map_yaml("b", "1"));
    watched.until(&["a=2", "b=1"]);
}

#[test]
fn renaming_into_place_is_acted_on_at_once() {
    let mut watched = watch_one_file();
    watched.folder.replace("a.yaml", &config_map_yaml("a", "2"));
    assert_eq!(watched.update(), COALESCE_WINDOW);
    assert_eq!(watched.maps(), ["a=2"]);
}

#[test]
fn removing_and_renaming_away() {
    let mut watched = WatchedFolder::new(Folder::with(&[
        ("a.yaml", &config_map_yaml("a", "1")),
        ("b.yaml", &config_map_yaml("b", "1")),
    ]));
    watched.folder.remove("a.yaml");
    watched.until(&["b=1"]);
    watched.folder.rename("b.yaml", "b.yaml~");
    watched.until(&[]);
    assert!(!watched.has(Kind::Namespace, "", "default"), "nothing lives there any more");
}

#[test]
fn an_object_that_moves_to_another_file_is_never_missed() {
    let mut watched = watch_one_file();
    watched.folder.rename("a.yaml", "z.yaml");
    watched.folder.write("b.yaml", &config_map_yaml("b", "1"));
    watched.until_checking(&["a=1", "b=1"], |state| assert_eq!(state.maps(), ["a=1"]));
}

/// Reading the start of a process's memory fails with EIO, for root too.
#[test]
fn an_object_is_not_removed_while_it_may_be_in_a_file_that_cannot_be_read() {
    let mut watched = watch_one_file();
    watched.folder.link("/proc/self/mem", "z.yaml");
    watched.folder.remove("a.yaml");
    watched.folder.write("b.yaml", &config_map_yaml("b", "1"));
    watched.until(&["a=1", "b=1"]);
    let expected = [
        "z.yaml:1:1 PC0101 input/output error",
        "z.yaml:1:1 PC0127 ConfigMap/default/a may have moved here from another file: still served",
    ];
    assert_eq!(watched.diagnostic_lines(), expected);
    watched.folder.replace("z.yaml", &config_map_yaml("z", "1"));
    watched.until(&["b=1", "z=1"]);
    assert_eq!(watched.diagnostic_lines(), [""; 0]);
}

#[test]
fn saving_as_vim_does() {
    let mut watched = watch_one_file();
    watched.folder.write(".a.yaml.swp", "b0VIM");
    watched.folder.write("4913", "");
    watched.folder.remove("4913");
    watched.folder.rename("a.yaml", "a.yaml~");
    watched.folder.write("a.yaml", &config_map_yaml("a", "2"));
    watched.folder.remove("a.yaml~");
    watched.folder.remove(".a.yaml.swp");
    watched.until_checking(&["a=2"], |state| assert_eq!(state.maps(), ["a=1"]));
}

#[test]
fn swapping_links_as_kubelet_does() {
    let folder = Folder::with(&[
        ("..1/a.yaml", &config_map_yaml("a", "1")),
        ("..1/b.yaml", &config_map_yaml("b", "1")),
    ]);
    folder.link("..1", "..data");
    folder.link("..data/a.yaml", "a.yaml");
    folder.link("..data/b.yaml", "b.yaml");
    let mut watched = WatchedFolder::new(folder);
    for round in 2..5 {
        let folder = &watched.folder;
        folder.write(&format!("..{round}/a.yaml"), &config_map_yaml("a", &round.to_string()));
        folder.write(&format!("..{round}/b.yaml"), &config_map_yaml("b", &round.to_string()));
        folder.link(format!("..{round}"), "..data_tmp");
        folder.rename("..data_tmp", "..data");
        fs::remove_dir_all(folder.path(&format!("..{}", round - 1))).expect("the old version can be removed");
        let expected = [format!("a={round}"), format!("b={round}")];
        let before = watched.maps();
        watched.until_checking(&expected.each_ref().map(String::as_str), |state| {
            assert_eq!(state.maps(), before, "both change together");
        });
    }
    assert!(watched.diagnostic_lines().is_empty(), "{:?}", watched.diagnostic_lines());
}

#[test]
fn a_link_to_a_file_elsewhere_follows_that_file() {
    let elsewhere = Folder::with(&[("real.yaml", &config_map_yaml("a", "1"))]);
    let folder = Folder::new();
    folder.link(elsewhere.path("real.yaml"), "a.yaml");
    let mut watched = WatchedFolder::new(folder);
    elsewhere.write("real.yaml", &config_map_yaml("a", "2"));
    watched.until(&["a=2"]);
    elsewhere.replace("real.yaml", &config_map_yaml("a", "3"));
    watched.until(&["a=3"]);
}

#[test]
fn directories_are_created_moved_and_deleted() {
    let mut watched = watch_one_file();
    watched.folder.write("new/deep/b.yaml", &config_map_yaml("b", "1"));
    watched.until(&["a=1", "b=1"]);
    watched.folder.write("new/deep/b.yaml", &config_map_yaml("b", "2"));
    watched.until(&["a=1", "b=2"]);

    watched.folder.rename("new", "renamed");
    watched.folder.replace("renamed/deep/b.yaml", &config_map_yaml("b", "3"));
    watched.until_checking(&["a=1", "b=3"], |state| assert_eq!(state.maps(), ["a=1", "b=2"]));
    watched.folder.write("renamed/deep/b.yaml", &config_map_yaml("b", "4"));
    watched.until(&["a=1", "b=4"]);

    watched.folder.rename("renamed", ".out-of-sight");
    watched.until(&["a=1"]);
    watched.folder.rename(".out-of-sight", "back");
    watched.until(&["a=1", "b=4"]);
    fs::remove_dir_all(watched.folder.path("back")).expect("the folder can be removed");
    watched.until(&["a=1"]);
}

#[test]
fn a_swapped_directory_stays_watched() {
    let mut watched = WatchedFolder::new(Folder::with(&[
        ("d/a.yaml", &config_map_yaml("a", "1")),
        (".next/a.yaml", &config_map_yaml("a", "2")),
    ]));
    watched.folder.rename("d", ".old");
    watched.folder.rename(".next", "d");
    watched.until(&["a=2"]);
    watched.folder.write("d/a.yaml", &config_map_yaml("a", "3"));
    watched.until(&["a=3"]);
    watched.folder.write(".old/a.yaml", &config_map_yaml("a", "9"));
    watched.folder.write("d/b.yaml", &config_map_yaml("b", "1"));
    watched.until(&["a=3", "b=1"]);
}

#[test]
fn the_root_itself_vanishes_and_comes_back() {
    let folder = Folder::with(&[
        ("root/a.yaml", &config_map_yaml("a", "1")),
        ("root/deep/b.yaml", &config_map_yaml("b", "1")),
        ("next/a.yaml", &config_map_yaml("a", "2")),
    ]);
    let root = folder.path("root");
    let mut watched = WatchedFolder::paths(folder, &[root]);

    watched.folder.rename("root", "gone");
    watched.update();
    assert_eq!(watched.maps(), ["a=1", "b=1"], "what was read stays until the root is back");
    assert_eq!(watched.diagnostic_lines(), ["root:1:1 PC0100 no such file or directory"]);

    watched.folder.rename("next", "root");
    watched.until(&["a=2"]);
    assert!(watched.diagnostic_lines().is_empty(), "{:?}", watched.diagnostic_lines());
    watched.folder.write("root/a.yaml", &config_map_yaml("a", "3"));
    watched.until(&["a=3"]);
}

#[test]
fn the_root_may_be_a_link_that_is_swapped() {
    let folder =
        Folder::with(&[("v1/a.yaml", &config_map_yaml("a", "1")), ("v2/a.yaml", &config_map_yaml("a", "2"))]);
    folder.link("v1", "current");
    let root = folder.path("current");
    let mut watched = WatchedFolder::paths(folder, &[root]);
    watched.folder.link("v2", "next");
    watched.folder.rename("next", "current");
    watched.until(&["a=2"]);
    watched.folder.write("v2/a.yaml", &config_map_yaml("a", "3"));
    watched.until(&["a=3"]);
}

#[test]
fn the_root_may_appear_later_with_the_folders_above_it() {
    let folder = Folder::new();
    let root = folder.path("x/y/root");
    let mut watched = WatchedFolder::paths(folder, &[root]);
    assert_eq!(watched.diagnostic_lines(), ["x/y/root:1:1 PC0100 no such file or directory"]);
    watched.folder.write("x/y/root/a.yaml", &config_map_yaml("a", "1"));
    watched.until(&["a=1"]);
    assert!(watched.diagnostic_lines().is_empty(), "{:?}", watched.diagnostic_lines());
}

#[test]
fn a_single_file_is_watched_and_its_neighbours_are_not() {
    let folder = Folder::with(&[("a.yaml", &config_map_yaml("a", "1"))]);
    let path = folder.path("a.yaml");
    let mut watched = WatchedFolder::paths(folder, &[path]);
    watched.folder.write("b.yaml", &config_map_yaml("b", "1"));
    watched.folder.replace("a.yaml", &config_map_yaml("a", "2"));
    watched.until(&["a=2"]);
    watched.folder.remove("a.yaml");
    watched.update();
    assert_eq!(watched.maps(), ["a=2"], "what was read stays until the file is back");
    watched.folder.write("a.yaml", &config_map_yaml("a", "3"));
    watched.until(&["a=3"]);
}

#[test]
fn a_file_that_is_open_for_writing_removes_nothing() {
    let both = format!("{}---\n{}", config_map_yaml("a", "1"), config_map_yaml("b", "1"));
    let mut watched = WatchedFolder::new(Folder::with(&[("ab.yaml", &both)]));
    // Cut at the end of a document this is valid YAML without `b`.
    let mut file = File::create(watched.folder.path("ab.yaml")).expect("the file can be written");
    file.write_all(config_map_yaml("a", "2").as_bytes()).expect("the file can be written");
    file.flush().expect("the file can be written");
    watched.folder.write("c.yaml", &config_map_yaml("c", "1"));
    watched.until_checking(&["a=1", "b=1", "c=1"], |state| assert_eq!(state.maps(), ["a=1", "b=1"]));
    file.write_all(format!("---\n{}", config_map_yaml("b", "2")).as_bytes())
        .expect("the file can be written");
    drop(file);
    watched.until_checking(&["a=2", "b=2", "c=1"], |state| assert_eq!(state.maps(), ["a=1", "b=1", "c=1"]));
}

#[test]
fn a_file_that_is_never_closed_is_read_once_it_is_idle() {
    let mut watched = watch_one_file();
    let mut file =
        OpenOptions::new().append(true).open(watched.folder.path("a.yaml")).expect("it can be opened");
    file.write_all(format!("---\n{}", config_map_yaml("b", "1")).as_bytes())
        .expect("the file can be written");
    assert_eq!(watched.update(), Duration::from_millis(100) + DEBOUNCE);
    assert_eq!(watched.maps(), ["a=1", "b=1"]);
    drop(file);
}

#[test]
fn a_file_that_does_not_parse_keeps_its_last_good_version() {
    let mut watched = watch_one_file();
    watched.folder.replace("a.yaml", &format!("{}---\nb: [\n", config_map_yaml("a", "2")));
    watched.update();
    assert_eq!(watched.maps(), ["a=1"]);
    assert_eq!(watched.diagnostic_lines(), ["a.yaml:6:4 PC0104 not YAML: unclosed bracket '['"]);
    watched.folder.replace("a.yaml", &config_map_yaml("a", "3"));
    watched.until(&["a=3"]);
    assert!(watched.diagnostic_lines().is_empty());
}

#[test]
fn a_rejected_object_keeps_its_last_good_version_and_affects_no_other() {
    let gateway = |port: &str| {
        format!(
            "apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\nmetadata: {{name: g}}\nspec:\n  \
             gatewayClassName: c\n  listeners: [{{name: l, port: {port}, protocol: HTTP}}]\n---\n"
        )
    };
    let text = |port, value| gateway(port) + &config_map_yaml("a", value);
    let mut watched = WatchedFolder::new(Folder::with(&[("a.yaml", &text("80", "1"))]));
    watched.folder.replace("a.yaml", &text("0", "2"));
    watched.until(&["a=2"]);
    assert!(watched.has(Kind::Gateway, "default", "g"));
    assert!(
        watched.diagnostic_lines()[0].starts_with("a.yaml:6:31 PC0213 "),
        "{:?}",
        watched.diagnostic_lines()
    );
    // It stays even when it moves, still broken, to another file.
    watched.folder.rename("a.yaml", "b.yaml");
    watched.folder.replace("c.yaml", &config_map_yaml("c", "1"));
    watched.until(&["a=2", "c=1"]);
    assert!(watched.has(Kind::Gateway, "default", "g"));
    watched.folder.replace("b.yaml", &config_map_yaml("a", "3"));
    watched.until(&["a=3", "c=1"]);
    assert!(!watched.has(Kind::Gateway, "default", "g"), "no file mentions it any more");
}

#[test]
fn while_a_document_has_no_name_nothing_is_removed() {
    let both = format!("{}---\n{}", config_map_yaml("a", "1"), config_map_yaml("b", "1"));
    let mut watched = WatchedFolder::new(Folder::with(&[("ab.yaml", &both)]));
    watched.folder.replace("ab.yaml", &both.replace("{name: b}", "{}").replace("\"1\"", "\"2\""));
    watched.until(&["a=2", "b=1"]);
    assert!(!watched.diagnostic_lines().is_empty());
}

#[test]
fn a_duplicate_reports_both_positions_and_takes_over_when_the_first_is_deleted() {
    let mut watched = watch_one_file();
    watched.folder.replace("b.yaml", &config_map_yaml("a", "2"));
    watched.update();
    assert_eq!(
        watched.diagnostic_lines(),
        [
            "b.yaml:1:1 PC0106 ConfigMap/default/a is already defined at a.yaml:1:1; the first definition is used"
        ]
    );
    assert_eq!(watched.maps(), ["a=1"]);
    watched.folder.remove("a.yaml");
    watched.until(&["a=2"]);
    assert!(watched.diagnostic_lines().is_empty());
}

#[test]
fn a_copy_that_sorts_first_is_reported_and_does_not_displace_the_served_object() {
    let mut watched = watch_one_file();
    watched.folder.replace("a copy.yaml", &config_map_yaml("a", "copy"));
    watched.update();
    let reported = [
        "a copy.yaml:1:1 PC0106 ConfigMap/default/a is already defined at a.yaml:1:1; that definition is used",
    ];
    assert_eq!(watched.diagnostic_lines(), reported);
    assert_eq!(watched.maps(), ["a=1"]);

    // Nor does the copy take over while an editor saves the original.
    watched.folder.rename("a.yaml", "a.yaml~");
    watched.pause(Duration::from_millis(200));
    watched.folder.write("a.yaml", &config_map_yaml("a", "2"));
    watched.update();
    assert_eq!(watched.maps(), ["a=2"]);
    assert_eq!(watched.diagnostic_lines(), reported);
}

#[test]
fn a_copy_above_the_served_object_in_its_file_does_not_displace_it() {
    let mut watched = watch_one_file();
    for value in ["1", "2"] {
        let text = format!("{}---\n{}", config_map_yaml("a", "copy"), config_map_yaml("a", value));
        watched.folder.replace("a.yaml", &text);
        watched.update();
        assert_eq!(watched.maps(), [format!("a={value}")]);
        assert_eq!(
            watched.diagnostic_lines(),
            [
                "a.yaml:1:1 PC0106 ConfigMap/default/a is already defined at a.yaml:6:1; that definition is used"
            ]
        );
    }
}

#[test]
fn a_namespace_defined_later_replaces_the_implicit_one() {
    let mut watched = watch_one_file();
    let labels = |watched: &WatchedFolder| {
        let namespace = watched.store.list(Kind::Namespace).next().expect("it exists");
        namespace.metadata().labels.clone().unwrap_or_default().len()
    };
    assert_eq!(labels(&watched), 1);
    let namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: default, labels: {x: z}}}";
    watched.folder.replace("ns.yaml", namespace);
    watched.update();
    assert_eq!(labels(&watched), 2);
    watched.folder.remove("ns.yaml");
    watched.update();
    assert_eq!(labels(&watched), 1);
}

#[test]
fn rewriting_a_file_with_the_same_meaning_is_no_update() {
    let mut watched = watch_one_file();
    watched.folder.replace("a.yaml", &format!("# a comment\n{}", config_map_yaml("a", "1")));
    watched.folder.replace("b.yaml", &config_map_yaml("b", "1"));
    watched.update();
    assert_eq!(watched.maps(), ["a=1", "b=1"], "the first update is that of b");
    let position =
        watched.sources.locate(&ObjectKey::new(Kind::ConfigMap, "default", "a"), &FieldPath::of("data"));
    assert_eq!(position.map(|position| position.line), Some(5), "positions are still updated");
}
