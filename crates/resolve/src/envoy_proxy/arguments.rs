//! Arguments that an EnvoyProxy adds to Envoy's (`extraArgs`).

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;

use crate::causes::PROXY_VALUE;
use crate::finding::Finding;

/// Options that a fleet's Envoys are given, by their letter if they have one and by their name, and those with which an
/// Envoy would not serve at all. Who sets one twice starts no Envoy.
const TAKEN: &[(Option<char>, &str)] = &[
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

/// What is said of arguments that are not the user's to give.
pub(super) fn findings(spec: &EnvoyProxySpec) -> impl Iterator<Item = Finding> {
    let path = FieldPath::of("spec").field("extraArgs");
    spec.extra_args.iter().enumerate().filter_map(move |(index, argument)| {
        let taken = taken(argument)?;
        let message = format!("spec.extraArgs[{index}]: --{taken} is set by Portcullis");
        Some(Finding::new(&PROXY_VALUE, path.index(index), message))
    })
}

/// The option that an argument is, in any spelling: `--mode`, `--mode=validate`, `--mode validate` (Envoy takes an option
/// and its value as one argument too), `-c`, `-cfile`.
fn taken(argument: &str) -> Option<&'static str> {
    let options = TAKEN.iter();
    if let Some(long) = argument.strip_prefix("--") {
        let name = long.split(['=', ' ']).next()?;
        return options.map(|(_, taken)| *taken).find(|taken| *taken == name);
    }
    let letter = argument.strip_prefix('-')?.chars().next()?;
    options.filter(|(short, _)| *short == Some(letter)).map(|(_, taken)| *taken).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_is_known_in_any_spelling() {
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
            assert_eq!(taken(argument), option, "{argument}");
        }
    }
}
