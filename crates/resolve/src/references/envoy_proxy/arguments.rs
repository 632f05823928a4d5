//! Validates the command-line arguments that an EnvoyProxy adds to Envoy's (`extraArgs`).

use std::collections::BTreeSet;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;

use crate::base::causes::INVALID_ENVOY_PROXY_VALUE;
use crate::base::finding::Finding;

/// The options that users may not set, each with its short name, if any, and its long name.
///
/// Some are options that we pass ourselves, and Envoy does not start if an option is given twice. The others, such as
/// `--help`, would keep Envoy from serving.
const RESERVED_OPTIONS: &[(Option<char>, &str)] = &[
    (None, "admin-address-path"),
    (None, "base-id"),
    (None, "base-id-path"),
    (None, "component-log-level"),
    (None, "concurrency"),
    (Some('c'), "config-path"),
    (None, "config-yaml"),
    (None, "cpuset-threads"),
    (None, "disable-hot-restart"),
    (None, "drain-time-s"),
    (Some('h'), "help"),
    (None, "hot-restart-version"),
    (None, "ignore-unknown-dynamic-fields"),
    (None, "log-format"),
    (Some('l'), "log-level"),
    (None, "mode"),
    (None, "restart-epoch"),
    (None, "service-cluster"),
    (None, "service-node"),
    (None, "service-zone"),
    (None, "socket-mode"),
    (None, "socket-path"),
    (None, "use-dynamic-base-id"),
    (None, "version"),
];

/// The value that an option takes.
#[derive(Clone, Copy)]
enum Value {
    None,
    Text,
    Number,
    OneOf(&'static [&'static str]),
    /// `NAME:VALUE`. The option may be repeated.
    Tag,
}

/// The other options of Envoy 1.40, as `envoy --help` lists them. Envoy does not start with any other argument.
const ALLOWED_OPTIONS: &[(&str, Value)] = &[
    ("allow-unknown-fields", Value::None),
    ("allow-unknown-static-fields", Value::None),
    ("disable-extensions", Value::Text),
    ("drain-strategy", Value::OneOf(&["gradual", "immediate"])),
    ("enable-core-dump", Value::None),
    (FINE_GRAIN_LOGGING, Value::None),
    ("enable-mutex-tracing", Value::None),
    ("file-flush-interval-msec", Value::Number),
    ("file-flush-min-size-kb", Value::Number),
    ("local-address-ip-version", Value::OneOf(&["v4", "v6"])),
    ("log-format-escaped", Value::None),
    ("log-path", Value::Text),
    ("log-stacktrace-single-entry", Value::None),
    ("parent-shutdown-time-s", Value::Number),
    ("reject-unknown-dynamic-fields", Value::None),
    ("skip-deprecated-logs", Value::None),
    ("skip-hot-restart-on-no-parent", Value::None),
    ("skip-hot-restart-parent-stats", Value::None),
    ("stats-tag", Value::Tag),
];

/// The option that cannot be combined with per-component log levels.
const FINE_GRAIN_LOGGING: &str = "enable-fine-grain-logging";

/// Reports reserved arguments, and those with which Envoy would not start.
pub(super) fn findings(spec: &EnvoyProxySpec) -> Vec<Finding> {
    let arguments: Vec<&str> = spec.extra_args.iter().map(|argument| &**argument).collect();

    let mut findings = Vec::new();
    for (index, argument) in arguments.iter().enumerate() {
        if let Some(name) = reserved(argument) {
            findings.push(argument_finding(index, &format!("--{name} is set by Portcullis")));
        }
    }
    // `first_error` would report a reserved option again, as an unknown one.
    if !findings.is_empty() {
        return findings;
    }

    let has_component_levels =
        spec.logging.as_ref().is_some_and(|logging| logging.level.keys().any(|name| &**name != "default"));
    match first_error(&arguments, has_component_levels) {
        Some((index, problem)) => vec![argument_finding(index, &problem)],
        None => Vec::new(),
    }
}

fn argument_finding(index: usize, problem: &str) -> Finding {
    let path = FieldPath::of("spec").field("extraArgs").index(index);
    Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, format!("spec.extraArgs[{index}]: {problem}"))
}

/// Reports a negative `concurrency`, with which the proxy's pods would not start.
pub(super) fn concurrency(spec: &EnvoyProxySpec) -> Option<Finding> {
    if spec.concurrency? >= 0 {
        return None;
    }
    let path = FieldPath::of("spec").field("concurrency");
    Some(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, "spec.concurrency must not be negative"))
}

/// Returns the index of the first argument that Envoy would reject, and why. Returns `None` if it accepts them all.
fn first_error(arguments: &[&str], has_component_levels: bool) -> Option<(usize, String)> {
    let mut seen = BTreeSet::new();
    let mut rest = arguments.iter().copied().enumerate();
    while let Some((index, argument)) = rest.next() {
        // Envoy skips empty arguments, and all after `--`.
        if argument.is_empty() {
            continue;
        }
        if argument == "--" {
            break;
        }

        // An option and its value can be one argument, with a space between them.
        let (option, inline_value) = match argument.split_once(' ') {
            Some((option, value)) => (option, Some(value)),
            None => (argument, None),
        };
        let Some((name, expected)) =
            ALLOWED_OPTIONS.iter().find(|(name, _)| option.strip_prefix("--") == Some(name))
        else {
            let hint =
                if option.contains('=') { "; write the option and its value as two arguments" } else { "" };
            return Some((index, format!("Envoy has no option {option:?}{hint}")));
        };

        let mut value = inline_value;
        if value.is_none() && !matches!(expected, Value::None) {
            value = rest.next().map(|(_, next_argument)| next_argument);
        }

        let is_repeated = !seen.insert(name);
        let error = if is_repeated && !matches!(expected, Value::Tag) {
            Some("is given twice".to_owned())
        } else if *name == FINE_GRAIN_LOGGING && has_component_levels {
            Some("cannot be combined with component levels in spec.logging.level".to_owned())
        } else {
            expected.error(value)
        };
        if let Some(error) = error {
            return Some((index, format!("--{name} {error}")));
        }
    }
    None
}

impl Value {
    /// Why `given` is not a valid value, if it is not. The text continues a sentence that begins with the option's name.
    fn error(self, given: Option<&str>) -> Option<String> {
        let (is_valid, expected) = match self {
            Value::None => (given.is_none(), "no value".to_owned()),
            Value::Text => (given.is_some(), "a value".to_owned()),
            Value::Number => (given.is_some_and(|given| given.parse::<u32>().is_ok()), "a number".to_owned()),
            Value::OneOf(words) => (given.is_some_and(|given| words.contains(&given)), words.join(" or ")),
            Value::Tag => (
                given.is_some_and(is_stats_tag),
                "NAME:VALUE, a name of letters and digits and a value without dots".to_owned(),
            ),
        };
        if is_valid { None } else { Some(format!("takes {expected}")) }
    }
}

/// Whether `text` is a valid `NAME:VALUE` for `--stats-tag`.
fn is_stats_tag(text: &str) -> bool {
    let Some((name, value)) = text.split_once(':') else { return false };
    name.bytes().all(|byte| byte.is_ascii_alphanumeric()) && !value.is_empty() && !value.contains('.')
}

/// Returns the long name of the reserved option that an argument sets, if it sets one. Any spelling counts: `--mode`,
/// `--mode=validate`, `--mode validate` (Envoy also accepts an option and its value as one argument), `-c`, `-cfile`.
fn reserved(argument: &str) -> Option<&'static str> {
    let (_, long_name) = if let Some(after_dashes) = argument.strip_prefix("--") {
        let name = after_dashes.split(['=', ' ']).next()?;
        RESERVED_OPTIONS.iter().find(|(_, long_name)| *long_name == name)?
    } else {
        let letter = argument.strip_prefix('-')?.chars().next()?;
        RESERVED_OPTIONS.iter().find(|(short_name, _)| *short_name == Some(letter))?
    };
    Some(long_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Envoy 1.40 starts with the argument lists that have no error here, and with none of the others.
    #[test]
    fn reports_the_first_argument_that_envoy_would_reject() {
        let tag = "--stats-tag takes NAME:VALUE, a name of letters and digits and a value without dots";
        let joined = "Envoy has no option \"--drain-strategy=immediate\"; write the option and its value as two arguments";
        for (arguments, error) in [
            (&["--drain-strategy", "immediate", "--enable-core-dump", ""][..], None),
            (&["--drain-strategy immediate", "--stats-tag", "a:b", "--stats-tag", "a:c-d"], None),
            (&["--", "anything"], None),
            (&["--bogus"], Some((0, "Envoy has no option \"--bogus\""))),
            (&["--enable-core-dump", "yes"], Some((1, "Envoy has no option \"yes\""))),
            (&["--drain-strategy=immediate"], Some((0, joined))),
            (&["--drain-strategy", "soon"], Some((0, "--drain-strategy takes gradual or immediate"))),
            (&["--log-path"], Some((0, "--log-path takes a value"))),
            (&["--parent-shutdown-time-s", "1s"], Some((0, "--parent-shutdown-time-s takes a number"))),
            (&["--enable-core-dump", "--enable-core-dump"], Some((1, "--enable-core-dump is given twice"))),
            (&["--stats-tag", "a_b:c"], Some((0, tag))),
            (&["--stats-tag", "a:b.c"], Some((0, tag))),
        ] {
            let found = first_error(arguments, false);
            assert_eq!(found.as_ref().map(|(index, problem)| (*index, &**problem)), error, "{arguments:?}");
        }
        let fine = ["--enable-fine-grain-logging"];
        assert_eq!([false, true].map(|components| first_error(&fine, components).is_some()), [false, true]);
    }

    #[test]
    fn recognises_a_reserved_option_in_any_spelling() {
        for (argument, option) in [
            ("--mode", Some("mode")),
            ("--mode=validate", Some("mode")),
            ("--mode validate", Some("mode")),
            ("-c", Some("config-path")),
            ("-c/etc/envoy.yaml", Some("config-path")),
            ("--model", None),
            ("mode", None),
            ("--enable-fine-grain-logging", None),
            ("-", None),
        ] {
            assert_eq!(reserved(argument), option, "{argument}");
        }
    }
}
