//! Edits of a small crate, through the real rustdoc.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_xtask-public-api");
const RECORD: &str = "record listing 0.3.0 portcullis_a.json portcullis_b.json";

fn run(directory: &Path, program: &str, arguments: &str) {
    let mut command = Command::new(program);
    command.args(arguments.split(' ')).env("RUSTC_BOOTSTRAP", "1").current_dir(directory);
    assert!(command.status().unwrap().success(), "{command:?}");
}

/// Writes the JSON of `portcullis_a` and of `portcullis_b`, on which it depends.
fn document(directory: &Path, a: &str, b: &str) {
    fs::write(directory.join("portcullis_a.rs"), a).unwrap();
    fs::write(directory.join("portcullis_b.rs"), b).unwrap();
    let library = "--edition=2024 --crate-type=lib --cap-lints=allow";
    let json = "-Zunstable-options --output-format=json --document-hidden-items -o .";
    run(directory, "rustc", &format!("{library} --emit=metadata portcullis_b.rs"));
    run(directory, "rustdoc", &format!("{library} {json} portcullis_b.rs"));
    run(
        directory,
        "rustdoc",
        &format!("{library} {json} --extern portcullis_b=libportcullis_b.rmeta portcullis_a.rs"),
    );
}

/// The old and the new source of `portcullis_a`, and the new source of `portcullis_b`.
type Edit<'a> = [&'a str; 3];

/// One source of each edit, in a module of its own, so that rustdoc runs once for all.
fn modules(edits: &[Edit<'_>], source: usize) -> String {
    let module = |(index, edit): (usize, &Edit<'_>)| {
        let source = edit.get(source).unwrap().replace("portcullis_b", &format!("portcullis_b::edit{index}"));
        format!("pub mod edit{index} {{ {source} }}\n")
    };
    edits.iter().enumerate().map(module).collect()
}

/// A directory with the JSON of the new sources, and a listing in which all items of the old ones are released.
fn released_and_edited(edits: &[Edit<'_>]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    // Only open types can be recorded for the first time, so the listing begins with the paths of all others.
    document(directory.path(), &modules(edits, 0), "");
    fs::write(directory.path().join("listing"), "# Release 0.2.0\n").unwrap();
    let closed_types = check(directory.path()).replace(" is new and closed", "");
    fs::write(directory.path().join("listing"), format!("# Release 0.2.0\n{closed_types}")).unwrap();
    run(directory.path(), PROGRAM, RECORD);

    document(directory.path(), &modules(edits, 1), &modules(edits, 2));
    directory
}

fn check(directory: &Path) -> String {
    let arguments = ["check", "listing", "portcullis_a.json", "portcullis_b.json"];
    let output = Command::new(PROGRAM).args(arguments).current_dir(directory).output().unwrap();
    assert_eq!(output.status.success(), output.stdout.is_empty(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// For each edit, the lines about its module of `portcullis_a`, without the module's path.
fn lines_by_edit<'t>(text: &'t str, edits: &[Edit<'_>]) -> Vec<Vec<&'t str>> {
    let lines_about = |index| {
        let prefix = format!("portcullis_a::edit{index}::");
        text.lines().filter_map(|line| line.strip_prefix(&prefix)).collect()
    };
    (0..edits.len()).map(lines_about).collect()
}

/// What the check prints for each edit.
fn findings(edits: &[Edit<'_>]) -> Vec<String> {
    let printed = check(released_and_edited(edits).path()).replace("\n  ", " ");
    lines_by_edit(&printed, edits).iter().map(|lines| lines.concat()).collect()
}

#[test]
fn an_edit_that_breaks_a_user_is_reported() {
    let cases = [
        ("pub struct S { pub a: u8 }", "pub struct S { pub a: u16 }", "S::a has changed - : u8 + : u16"),
        ("pub enum E { A(u8) }", "pub enum E { A(String) }", "E::A has changed - (u8) + (std::String)"),
        ("pub fn f(_: u8) {}", "pub fn f(_: u8, _: u8) {}", "f has changed - fn(u8) + fn(u8, u8)"),
        ("pub fn f() {}", "fn f() {}", "f is gone"),
        ("pub struct S; impl S { pub fn f() {} }", "pub struct S;", "S::f is gone"),
        ("pub enum E { A }", "pub enum E { A, B }", "E has changed - exactly {A} + exactly {A, B}"),
        ("pub enum E { A }", "#[non_exhaustive] pub enum E { A }", "E has changed - exactly {A}"),
        ("pub enum E { A {} }", "pub enum E { A { b: u8 } }", "E::A has changed - exactly {} + exactly {b}"),
        ("pub struct S {}", "pub struct S { pub a: u8 }", "S has changed - exactly {} + exactly {a}"),
        ("pub struct S { pub a: u8 }", "pub struct S { pub a: u8, b: u8 }", "S has changed - exactly {a}"),
        ("pub trait T {}", "pub trait T { fn f(); }", "T has changed - exactly {} + exactly {f}"),
        (
            "#[derive(Clone, Copy)] pub struct S;",
            "#[derive(Clone)] pub struct S;",
            "S has changed - std::Copy",
        ),
        ("pub struct S(u8);", "pub struct S(std::cell::Cell<u8>);", "S has changed - Sync"),
    ];
    let found = findings(&cases.map(|(old, new, _)| [old, new, ""]));
    assert_eq!(found, cases.map(|(_, _, expected)| expected));
}

#[test]
fn an_extension_or_a_move_with_an_alias_is_no_break() {
    let old = "pub struct S { pub a: u8 } impl S { pub fn f(&self) {} } pub fn g(_: S) {}";
    let renamed = "pub struct N { pub a: u8 } impl N { pub fn f(&self) {} } pub fn g(_: N) {}";
    let cases = [
        ("pub fn f(a: u8) {}", "pub const fn f(b: u8) {} pub fn g() {}", ""),
        ("pub struct S(u8);", "pub struct S { a: u16, b: u8 }", ""),
        ("pub struct S { pub a: u8, b: u8 }", "pub struct S { pub a: u8, b: u8, pub c: u8 }", ""),
        ("#[non_exhaustive] pub enum E { A }", "#[non_exhaustive] pub enum E { A, B }", ""),
        ("pub trait T {}", "pub trait T { fn f() {} }", ""),
        (old, &format!("mod m {{ {old} }} pub use m::{{S, g}};"), ""),
        (old, &format!("{renamed} #[doc(hidden)] #[deprecated] pub type S = N;"), ""),
        (old, &format!("{renamed} pub use N as S;"), ""),
        (old, "pub use portcullis_b::{N as S, g};", &format!("mod m {{ {renamed} }} pub use m::{{N, g}};")),
    ];
    assert_eq!(findings(&cases.map(Edit::from)), cases.map(|_| ""));
}

#[test]
fn an_item_that_changes_as_it_moves_is_reported() {
    let edit = ["pub struct S { pub a: u8 }", "pub use portcullis_b::S;", "pub struct S { pub a: i8 }"];
    assert_eq!(findings(&[edit]), ["S::a has changed - : u8 + : i8"]);
}

#[test]
fn a_new_type_must_be_open_or_hidden() {
    let open_enum = "#[non_exhaustive] pub enum E { A }";
    let cases = [
        ("", "pub struct S { pub a: u8 }", "S is new and closed"),
        ("", "pub struct S(pub u8);", "S is new and closed"),
        ("", "pub struct S;", "S is new and closed"),
        ("", "pub enum E { A }", "E is new and closed"),
        (open_enum, "#[non_exhaustive] pub enum E { A, B { b: u8 } }", "E::B is new and closed"),
        (open_enum, "#[non_exhaustive] pub enum E { A, #[non_exhaustive] B { b: u8 }, C(u8) }", ""),
        ("", "#[non_exhaustive] pub struct S { pub a: u8 }", ""),
        ("", "pub struct S { pub a: u8, b: u8 } pub struct T(pub u8, u8);", ""),
        ("", "pub trait T { fn f(); }", ""),
        ("", "#[doc(hidden)] pub struct H; pub fn f() -> H { H }", "f is new and exposes the hidden H"),
        ("", "#[doc(hidden)] pub struct Duration; pub fn f(_: std::time::Duration) {}", ""),
        ("", "#[doc(hidden)] pub enum E { A { a: u8 } }", ""),
        ("", "#[doc(hidden)] pub mod m { pub struct S; }", ""),
        ("", "mod m { pub struct S; } #[doc(hidden)] pub use m::S;", ""),
        ("", "pub mod m { pub struct S; } #[doc(hidden)] pub use m::S;", "m::S is new and closed"),
    ];
    let found = findings(&cases.map(|(old, new, _)| [old, new, ""]));
    assert_eq!(found, cases.map(|(_, _, expected)| expected));
}

#[test]
fn a_hidden_item_is_recorded_only_if_it_was_released() {
    let open = "pub struct S(u8);";
    let cases = [
        (["", "pub fn f() {} #[doc(hidden)] pub fn g() {}", ""], "f"),
        (["pub fn f() {}", "#[doc(hidden)] pub fn f() {}", ""], "f"),
        (["pub fn f() {}", "#[doc(hidden)] pub fn e() {} #[doc(hidden)] pub use e as f;", ""], "e f"),
        (["", "#[doc(hidden)] pub struct S { pub a: u8 } impl S { pub fn f() {} }", ""], ""),
        (["", &format!("{open} impl S {{ pub fn f() {{}} #[doc(hidden)] pub fn g() {{}} }}"), ""], "S S::f"),
        (["", &format!("{open} #[doc(hidden)] impl S {{ pub fn f() {{}} }}"), ""], "S"),
        (["", "mod m { pub fn f() {} #[doc(hidden)] pub fn g() {} } pub use m::*;", ""], "f"),
        (["", "mod m { pub fn f() {} } #[doc(hidden)] pub use m::*;", ""], ""),
        (["", "#[doc(hidden)] pub mod f { pub fn g() {} } pub fn f() {}", ""], "f"),
        (["", "pub use portcullis_b::{f, g};", "pub fn f() {} #[doc(hidden)] pub fn g() {}"], "f"),
    ];
    let edits = cases.map(|(edit, _)| edit);
    let directory = released_and_edited(&edits);
    run(directory.path(), PROGRAM, RECORD);

    let listing = fs::read_to_string(directory.path().join("listing")).unwrap();
    let paths: Vec<&str> = listing.lines().filter_map(|line| line.split('\t').next()).collect();
    let recorded: Vec<String> =
        lines_by_edit(&paths.join("\n"), &edits).iter().map(|paths| paths.join(" ")).collect();
    assert_eq!(recorded, cases.map(|(_, expected)| expected));
}

#[test]
fn a_released_item_stays_promised_once_it_is_hidden() {
    let directory = released_and_edited(&[["pub type T = u8;", "#[doc(hidden)] pub type T = u8;", ""]]);
    run(directory.path(), PROGRAM, RECORD);

    document(directory.path(), "pub mod edit0 {}", "pub mod edit0 {}");
    assert_eq!(check(directory.path()), "portcullis_a::edit0::T is gone\n");
}

#[test]
fn an_implementation_that_names_a_hidden_item_may_go_after_a_release() {
    let offered = "#[derive(Clone)] pub struct S(u8);";
    let internal = "#[doc(hidden)] pub trait T {} impl T for S {} \
                    #[doc(hidden)] pub struct H; impl From<H> for S { fn from(_: H) -> S { S(0) } }";
    let directory = released_and_edited(&[[offered, &format!("{offered} {internal}"), ""]]);
    run(directory.path(), PROGRAM, RECORD);

    document(directory.path(), "pub mod edit0 { pub struct S(u8); }", "pub mod edit0 {}");
    assert_eq!(check(directory.path()), "portcullis_a::edit0::S has changed\n  - std::Clone\n");
}

#[test]
fn a_break_cannot_be_recorded() {
    let directory = released_and_edited(&[["pub fn f() {}", "", ""]]);
    let record = Command::new(PROGRAM).args(RECORD.split(' ')).current_dir(&directory).output().unwrap();
    assert_eq!(record.status.code(), Some(1));
    assert_eq!(check(directory.path()), "portcullis_a::edit0::f is gone\n");
}
