//! Edits of a small crate, through the real rustdoc.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::Path;
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_xtask-public-api");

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

/// What the check prints for each edit.
fn breaks(edits: &[Edit<'_>], upgrade_page: &str) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    document(directory, &modules(edits, 0), "");
    run(directory, PROGRAM, "record listing 0.3.0 portcullis_a.json portcullis_b.json");

    document(directory, &modules(edits, 1), &modules(edits, 2));
    fs::write(directory.join("page"), upgrade_page).unwrap();
    let check = ["check", "listing", "page", "portcullis_a.json", "portcullis_b.json"];
    let output = Command::new(PROGRAM).args(check).current_dir(directory).output().unwrap();
    assert_eq!(output.status.success(), output.stdout.is_empty(), "{output:?}");

    let printed = String::from_utf8(output.stdout).unwrap().replace("\n  ", " ");
    let of_edit = |index| {
        let prefix = format!("portcullis_a::edit{index}::");
        printed.lines().filter_map(|line| line.strip_prefix(&prefix)).collect()
    };
    (0..edits.len()).map(of_edit).collect()
}

#[test]
fn an_edit_that_breaks_a_user_is_reported() {
    let cases = [
        ("pub struct S { pub a: u8 }", "pub struct S { pub a: u16 }", "S::a has changed - : u8 + : u16"),
        ("pub enum E { A(u8) }", "pub enum E { A(String) }", "E::A has changed - (u8) + (std::String)"),
        ("pub fn f(_: u8) {}", "pub fn f(_: u8, _: u8) {}", "f has changed - fn(u8) + fn(u8, u8)"),
        ("pub fn f() {}", "fn f() {}", "f is gone"),
        ("#[doc(hidden)] pub type T = u8;", "", "T is gone"),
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
    let found = breaks(&cases.map(|(old, new, _)| [old, new, ""]), "");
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
    assert_eq!(breaks(&cases.map(Edit::from), ""), cases.map(|_| ""));
}

#[test]
fn an_item_that_changes_as_it_moves_is_reported() {
    let edit = ["pub struct S { pub a: u8 }", "pub use portcullis_b::S;", "pub struct S { pub a: i8 }"];
    assert_eq!(breaks(&[edit], ""), ["S::a has changed - : u8 + : i8"]);
}

#[test]
fn a_break_is_accepted_only_if_the_changes_from_the_release_have_its_full_path() {
    let page = "# Upgrade\n\n## Changes from 0.3.0\n\n`portcullis_a::edit0::f` and `g` are gone.\n\n\
                ## Changes from 0.2.0\n\n`portcullis_a::edit1::h` has another type.\n";
    let edits = [["pub fn f() {} pub fn g() {}", "", ""], ["pub fn h() {}", "", ""]];
    assert_eq!(breaks(&edits, page), ["g is gone", "h is gone"]);
}
