//! The section on the limits of input files and regular expressions.

use std::fmt::Write;

use portcullis_api::admission;
use portcullis_api::diagnostic::with_separators;
use portcullis_files::limits as files;
use portcullis_model::Pattern;
use portcullis_resolve::{MAX_LISTED_HOSTS, PATTERN_BUDGET_BYTES};

const FILES: &str = "\n## Input\n\n\
These limits are fixed. A file that exceeds one is rejected as a whole: `run` does not start with it, and a running\n\
process keeps serving the file's last good version. A node is a key, a scalar, a list or a mapping.\n";

const RELOADS: &str = "\n### Reloads\n\n\
A change that [may remove a protection](fail-closed.md#files-that-are-being-written) waits until its file is closed and all\n\
files have settled.\n";

const DIAGNOSTICS: &str = "\n### Diagnostics\n\n\
Diagnostics beyond these numbers are counted in one more diagnostic of the same code (`and 4,000 more`). They still reject\n\
their object, and count in the last line of `check`. Statuses are not capped.\n";

const PATTERNS: &str = "\n### Regular expressions\n\n\
These apply in a cluster too. An expression compiles to a size in proportion to its text, except for counted repetitions:\n\
`x{1000}` adds about 48 KB, `[a-z0-9-]{1,63}` about 11 KB. Equal expressions are compiled once. The patterns of an\n\
authorization rule's `cel` count as one expression, with their whole size. Its classes are Unicode's: `\\w` takes about 90 KB.\n";

const PATTERN_BUDGET: &str = "\n\
Namespaces share the first budget by max-min fairness: one that needs no more than an equal share is never affected by the\n\
others. Within a namespace older routes come first, and of equally old ones (as from files) the smaller. The requests of\n\
a rule that exceeds either limit get 500 and do not fall through to another rule. They are matched with the repetitions\n\
left open (`x{5000}` as `x{32,}`), so the rule may match more requests than it specifies.\n";

const HOST_OWNERS: &str = "\n### Host owners\n\n\
This applies to the [list of a Gateway](../tasks/share-a-gateway.md#the-list), in a cluster too.\n";

/// The section, in which each introduction is followed by its table.
pub(super) fn section() -> String {
    let diagnostics = [
        (
            "Diagnostics of one code for an object",
            with_separators(admission::MAX_DIAGNOSTICS_PER_RULE),
            "counted",
        ),
        ("Diagnostics of one code for a file", with_separators(files::MAX_DIAGNOSTICS_PER_RULE), "counted"),
        (
            "Warnings about kustomizations, and about Helm charts",
            with_separators(files::MAX_TOOL_WARNINGS),
            "counted",
        ),
    ];

    let reloads = [
        ("Time without a change to any file", format!("{} s", files::SETTLE_TIME.as_secs()), "it applies"),
        (
            "Wait for files that keep changing",
            format!("{} s", files::MAX_SETTLE_TIME.as_secs()),
            "it applies",
        ),
    ];

    let free_repetition_size = format!("{} KiB", Pattern::FREE_REPETITION_BYTES >> 10);
    let patterns = [
        ("Automaton of one expression", format!("{} KiB", Pattern::MAX_BYTES >> 10), "PC0410"),
        (
            "What repetitions may add to any expression",
            free_repetition_size,
            "it counts against the budget below",
        ),
        ("Budget: what they add to all larger ones", format!("{} MiB", PATTERN_BUDGET_BYTES >> 20), "PC0422"),
        (
            "DFA states that any match keeps on each worker",
            format!("{} KiB", Pattern::FREE_CACHE_BYTES >> 10),
            "they count against the budget below",
        ),
        (
            "Budget: all further states",
            format!("{} MiB", Pattern::CACHE_BUDGET_BYTES >> 20),
            "they are built anew for each request",
        ),
    ];

    [
        FILES,
        &table(&file_rows()),
        RELOADS,
        &table(&reloads),
        DIAGNOSTICS,
        &table(&diagnostics),
        PATTERNS,
        &table(&patterns),
        PATTERN_BUDGET,
        HOST_OWNERS,
        &table(&[("Hostnames", with_separators(MAX_LISTED_HOSTS), "PC0390")]),
    ]
    .concat()
}

/// What is limited, the limit, and what happens beyond it.
type Row = (&'static str, String, &'static str);

/// The limits on the size and structure of input files.
fn file_rows() -> [Row; 8] {
    let alias_nodes = format!(
        "{}, and 1 for each {} bytes of the file; `{{}}` counts as {}",
        with_separators(files::ALIAS_NODES),
        files::FILE_BYTES_PER_ALIAS_NODE,
        files::EMPTY_MAPPING_NODES
    );
    let alias_bytes = format!("{} MiB, and the size of the file", files::ALIAS_BYTES >> 20);
    [
        (
            "Size of a file, or of the standard input",
            format!("{} MiB", files::MAX_FILE_BYTES >> 20),
            "PC0102",
        ),
        (
            "Nodes of one object, or of any other mapping or flat list",
            with_separators(files::MAX_OBJECT_NODES),
            "PC0102",
        ),
        ("Nodes of one `List` of objects", with_separators(files::MAX_DOCUMENT_NODES), "PC0102"),
        ("Levels of nesting", with_separators(files::MAX_DEPTH), "PC0104"),
        ("Nodes that aliases and merge keys add to a file", alias_nodes, "PC0104"),
        ("Text that aliases add to a file", alias_bytes, "PC0104"),
        ("Nodes of the rejected objects of a file", with_separators(files::MAX_REJECTED_NODES), "PC0109"),
        (
            "Directory depth; each directory is visited once, however many links lead to it",
            with_separators(files::MAX_FOLDERS),
            "PC0110",
        ),
    ]
}

fn table(rows: &[Row]) -> String {
    let mut table = String::from("\n| what | limit | when exceeded |\n|---|---|---|\n");
    for (what, limit, when_exceeded) in rows {
        let _ = writeln!(table, "| {what} | {limit} | {when_exceeded} |");
    }
    table
}
