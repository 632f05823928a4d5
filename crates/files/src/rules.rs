//! What can be wrong with files, before any object is judged.

use portcullis_api::{Rule, Severity};

macro_rules! rules {
    ($($(#[$meta:meta])* $name:ident = $code:literal $severity:ident: $summary:literal, $hint:literal;)+) => {
        $(
            $(#[$meta])*
            pub static $name: Rule =
                Rule { code: $code, severity: Severity::$severity, summary: $summary, hint: $hint };
        )+

        /// Every rule of files, in the order of their codes.
        pub static ALL: &[&Rule] = &[$(&$name),+];
    };
}

rules! {
    /// A path that was named does not exist, or no longer.
    MISSING = "PC0100" Error: "no such file or folder",
        "correct the path; while serving, what was read from it before is kept until it is back";
    /// A file or folder cannot be read.
    UNREADABLE = "PC0101" Error: "a file or folder that cannot be read",
        "let the user that Portcullis runs as read it; while serving, what was read before is kept";
    /// A file is larger than any sensible one.
    TOO_LARGE = "PC0102" Error: "a file that is too large",
        "split the file";
    /// A file is not text in UTF-8, nor in UTF-16 with a byte order mark.
    NOT_UTF8 = "PC0103" Error: "not UTF-8",
        "save the file in the encoding UTF-8";
    /// Syntax, a key set twice, an alias without anchor, a tag that does not fit.
    NOT_YAML = "PC0104" Error: "YAML that cannot be read",
        "correct the file; while serving, its last good version is kept";
    /// A document that is not a mapping, and seems to be meant as an object.
    NOT_AN_OBJECT = "PC0105" Error: "not a Kubernetes object",
        "write a mapping with apiVersion, kind and metadata.name, or remove the document";
    /// Two places define the same object.
    DUPLICATE = "PC0106" Error: "an object that is defined twice",
        "remove one of the two, or give it another name or namespace";
    /// A folder in which nothing is to be read.
    NO_FILES = "PC0107" Warning: "a folder without resources",
        "name a folder that has .yaml, .yml or .json files";
    /// The operating system gives no notice of changes.
    NOT_WATCHED = "PC0108" Warning: "changes are noticed late",
        "raise the limit fs.inotify.max_user_watches; until then paths are looked at every two seconds";
    /// So much of a file is rejected that reading it stops.
    TOO_MANY_REJECTED = "PC0109" Error: "too many rejected objects in one file",
        "correct the errors that are reported; the file as a whole is not used until then";
    /// Folders are nested past the limit.
    FOLDER_TOO_DEEP = "PC0110" Error: "a folder that is nested too deeply to be read",
        "move the folder up, or name it on the command line in place of the one above it";
    /// A pipe, socket or device with the name of a manifest, or a dangling link that may have led to a folder.
    NOT_A_FILE = "PC0111" Warning: "an entry of a folder that is neither a file nor a folder",
        "remove it, or replace it with a file or folder";
    /// Another tool's YAML.
    NOT_A_MANIFEST = "PC0112" Info: "YAML with neither apiVersion nor kind",
        "nothing to do, unless it is meant as a Kubernetes object: then write apiVersion and kind";
    /// Objects have left a file that may be damaged.
    POSSIBLY_TRUNCATED = "PC0113" Warning: "objects are missing from a file that may be damaged, and are still served",
        "restore the file; to remove the objects, also remove the document that is not a Kubernetes object";
    /// A key, kind or version with a character that cannot be seen.
    INVISIBLE_CHARACTER = "PC0114" Error: "an invisible character in a name",
        "replace it with an ordinary space, or delete it";
    /// A kustomization that does not patch Gateway API objects.
    KUSTOMIZATION = "PC0115" Warning: "a kustomization that has not been built",
        "build it first: kubectl kustomize FOLDER | portcullis check -";
    /// A patch may add a protection, so what it patches is not fit to be served.
    KUSTOMIZE_PATCH = "PC0116" Error: "a kustomize patch that has not been applied",
        "build it first: kubectl kustomize FOLDER | portcullis check -";
    /// `Chart.yaml`, or a template that yields no Gateway API object.
    HELM_CHART = "PC0117" Warning: "a Helm chart, or a template of other kinds, that has not been rendered",
        "render it first: helm template CHART | portcullis check -";
    /// A template that yields, or may yield, a Gateway API object.
    TEMPLATE = "PC0118" Error: "a template that has not been rendered",
        "render it first, as with: helm template CHART | portcullis check -; if the braces are text, quote them";
    /// `${VAR}` where it makes a file or object invalid, or in a policy's target.
    PLACEHOLDER = "PC0119" Error: "a variable that has not been substituted",
        "substitute variables first: envsubst < FILE | portcullis check -";
    /// A Secret or ConfigMap that SOPS has encrypted.
    ENCRYPTED_SECRET = "PC0120" Warning: "a Secret or ConfigMap that is encrypted with SOPS",
        "decrypt it first: sops --decrypt FILE | portcullis check -";
    /// Any other object that SOPS has encrypted.
    ENCRYPTED_OBJECT = "PC0121" Error: "an object that is encrypted with SOPS",
        "decrypt it first: sops --decrypt FILE | portcullis check -";
    /// `route.yaml.j2` and the like.
    TEMPLATE_FILE = "PC0122" Info: "a file that is named as a template, and is not read",
        "if it is to be served, render it to a .yaml file";
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A start is refused and `check` keeps nothing: only what is already served has something to keep.
    #[test]
    fn hints_that_promise_to_keep_something_say_when() {
        let promises: Vec<_> = ALL.iter().filter(|rule| rule.hint.contains("kept")).collect();
        assert_eq!(promises.iter().map(|rule| rule.code).collect::<Vec<_>>(), ["PC0100", "PC0101", "PC0104"]);
        assert!(promises.iter().all(|rule| rule.hint.contains("; while serving, ")));
    }
}
