//! The command lines of a fleet's containers.

use std::time::Duration;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::logging::LogLevel;

use super::Fleet;
use super::program::{ADMIN_SOCKET, BOOTSTRAP, Envoy, Native};
use crate::bootstrap::IGNORE_UNKNOWN_FIELDS;

/// The directory and path of our binary in an Envoy pod.
pub(super) const PROGRAM: (&str, &str) = ("/opt/portcullis", "/opt/portcullis/portcullis");

/// How a proxy drains on shutdown (an EnvoyProxy's `shutdown`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrainConfig {
    /// How long its health check keeps succeeding.
    pub delay: Duration,
    /// The minimum drain time after that.
    pub at_least: Duration,
    /// The maximum drain time.
    pub at_most: Duration,
}

impl DrainConfig {
    /// Reads the settings, with the defaults from the fields' documentation.
    #[must_use]
    pub fn of(settings: Option<&EnvoyProxySpec>) -> DrainConfig {
        let shutdown = settings.and_then(|settings| settings.shutdown.as_ref());
        let get = |field: Option<portcullis_api::duration::Duration>, default: u64| {
            field.map_or(Duration::from_secs(default), portcullis_api::duration::Duration::get)
        };
        let at_most = get(shutdown.and_then(|shutdown| shutdown.drain_timeout), 60);
        DrainConfig {
            delay: get(shutdown.and_then(|shutdown| shutdown.health_check_failure_delay), 0),
            at_least: get(shutdown.and_then(|shutdown| shutdown.min_drain_duration), 10).min(at_most),
            at_most,
        }
    }

    /// The pod's termination grace period in seconds, with a margin for shutting down after the drain.
    pub(super) fn grace_period_seconds(self) -> u64 {
        self.delay.saturating_add(self.at_most).as_secs().saturating_add(30)
    }

    /// The `preStop` command that drains Envoy.
    pub(super) fn pre_stop_command(self) -> Vec<String> {
        let arguments = [
            (PROGRAM.1, "drain".to_owned()),
            ("--admin", ADMIN_SOCKET.to_owned()),
            ("--delay", format_duration(self.delay)),
            ("--at-least", format_duration(self.at_least)),
            ("--at-most", format_duration(self.at_most)),
        ];
        arguments.into_iter().flat_map(|(name, value)| [name.to_owned(), value]).collect()
    }
}

/// Envoy's arguments.
pub(super) fn envoy(fleet: &Fleet, envoy: &Envoy) -> Vec<String> {
    let settings = fleet.settings.as_deref();
    let mut arguments = Vec::new();
    let mut add = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
    add("--config-path", format!("{}/{}", BOOTSTRAP.0, BOOTSTRAP.1));
    add("--service-cluster", envoy.cluster.clone());
    add("--service-node", "$(POD_NAMESPACE)/$(POD_NAME)".to_owned());
    let (level, components) = envoy_log_levels(settings);
    add("--log-level", level);
    if !components.is_empty() {
        add("--component-log-level", components);
    }
    add("--drain-time-s", DrainConfig::of(settings).at_most.as_secs().max(1).to_string());
    match settings.and_then(|settings| settings.concurrency) {
        Some(threads) => add("--concurrency", threads.to_string()),
        // One worker per CPU that the pod may use.
        None => arguments.push("--cpuset-threads".to_owned()),
    }
    // No process takes over a pod's sockets.
    arguments.push("--disable-hot-restart".to_owned());
    arguments.push(IGNORE_UNKNOWN_FIELDS.to_owned());
    arguments.extend(settings.iter().flat_map(|settings| &settings.extra_args).map(ToString::to_string));
    arguments
}

/// The native proxy's arguments.
pub(super) fn native(fleet: &Fleet, native: &Native) -> Vec<String> {
    let settings = fleet.settings.as_deref();
    let mut arguments = native.arguments.clone();
    let mut add = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
    let drain = DrainConfig::of(settings);
    add("--drain-delay", format_duration(drain.delay.saturating_add(drain.at_least)));
    add("--drain-timeout", format_duration(drain.at_most.saturating_sub(drain.at_least)));
    if let Some(threads) = settings.and_then(|settings| settings.concurrency).filter(|threads| *threads > 0) {
        add("--workers", threads.to_string());
    }
    if let Some(level) = native_log_level(settings) {
        add("--log", level.to_owned());
    }
    arguments
}

/// The native proxy's log level, if the settings have one. Per-component levels apply only to Envoy.
#[must_use]
pub fn native_log_level(settings: Option<&EnvoyProxySpec>) -> Option<&str> {
    let level = settings?.logging.as_ref()?.level.get("default")?;
    Some(if *level == LogLevel::Critical { "error" } else { level.as_str() })
}

/// Envoy's `misc` messages concern neither traffic nor configuration. Those of `oauth2` quote cookies and callback URLs.
const DEFAULT_COMPONENT_LEVELS: [(&str, &str); 2] = [("misc", "error"), ("oauth2", "critical")];

/// The values of Envoy's `--log-level` and `--component-log-level`.
#[must_use]
pub fn envoy_log_levels(settings: Option<&EnvoyProxySpec>) -> (String, String) {
    let levels = settings.and_then(|settings| settings.logging.as_ref()).map(|logging| &logging.level);
    let default = levels.and_then(|levels| levels.get("default")).unwrap_or(&LogLevel::Warn);
    let others = levels.into_iter().flatten().filter(|(component, _)| &***component != "default");
    // Envoy refuses to start with both this option and component levels.
    let mut extra = settings.iter().flat_map(|settings| &settings.extra_args);
    let allows_components = extra.all(|argument| &**argument != "--enable-fine-grain-logging");
    let defaults = DEFAULT_COMPONENT_LEVELS
        .into_iter()
        .filter(|(component, _)| {
            allows_components && levels.is_none_or(|levels| !levels.contains_key(*component))
        })
        .map(|(component, level)| format!("{component}:{level}"));
    let components = others.map(|(component, level)| format!("{component}:{level}"));
    let components: Vec<String> = components.chain(defaults).collect();
    (default.as_str().to_owned(), components.join(","))
}

/// Formats a Gateway API duration (GEP-2257).
fn format_duration(time: Duration) -> String {
    match time.subsec_millis() {
        0 => format!("{}s", time.as_secs()),
        millis => format!("{}s{millis}ms", time.as_secs()),
    }
}
