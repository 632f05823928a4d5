//! The command lines of the containers in a proxy pod, for Envoy and for our own (*native*) proxy. A `Fleet` describes the pods of one Gateway.

use std::collections::BTreeMap;
use std::time::Duration;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::logging::LogLevel;

use super::Fleet;
use super::program::{ADMIN_SOCKET, BOOTSTRAP_FILE, BOOTSTRAP_FOLDER, Envoy, Native};
use crate::bootstrap::IGNORE_UNKNOWN_FIELDS;

/// The directory of the Portcullis binary in an Envoy pod. An init container copies it there, so that the `preStop` hook can use it to drain Envoy.
pub(super) const PROGRAM_FOLDER: &str = "/opt/portcullis";
/// The path of our binary in an Envoy pod.
const PROGRAM_PATH: &str = "/opt/portcullis/portcullis";

/// How a proxy drains on shutdown (an EnvoyProxy's `shutdown`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrainConfig {
    /// For how long after the start of the shutdown the proxy's health check still succeeds. The drain begins after that.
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
        let or_seconds = |field: Option<portcullis_api::duration::Duration>, default_seconds: u64| {
            field.map_or(Duration::from_secs(default_seconds), portcullis_api::duration::Duration::get)
        };

        let delay = or_seconds(shutdown.and_then(|shutdown| shutdown.health_check_failure_delay), 0);
        let minimum = or_seconds(shutdown.and_then(|shutdown| shutdown.min_drain_duration), 10);
        let at_most = or_seconds(shutdown.and_then(|shutdown| shutdown.drain_timeout), 60);
        DrainConfig { delay, at_least: minimum.min(at_most), at_most }
    }

    /// The pod's termination grace period in seconds, with a margin for shutting down after the drain.
    pub(super) fn grace_period_seconds(self) -> u64 {
        let margin_seconds = 30;
        self.delay.saturating_add(self.at_most).as_secs().saturating_add(margin_seconds)
    }

    /// The `preStop` command that drains Envoy.
    pub(super) fn pre_stop_command(self) -> Vec<String> {
        let mut command = vec![PROGRAM_PATH.to_owned(), "drain".to_owned()];
        push_option(&mut command, "--admin", ADMIN_SOCKET.to_owned());
        push_option(&mut command, "--delay", format_duration(self.delay));
        push_option(&mut command, "--at-least", format_duration(self.at_least));
        push_option(&mut command, "--at-most", format_duration(self.at_most));
        command
    }
}

/// Adds an option and its value, as two arguments.
fn push_option(arguments: &mut Vec<String>, name: &str, value: String) {
    arguments.extend([name.to_owned(), value]);
}

/// Envoy's arguments.
pub(super) fn envoy(fleet: &Fleet, envoy: &Envoy) -> Vec<String> {
    let settings = fleet.settings.as_deref();
    let mut arguments = Vec::new();
    push_option(&mut arguments, "--config-path", format!("{BOOTSTRAP_FOLDER}/{BOOTSTRAP_FILE}"));
    push_option(&mut arguments, "--service-cluster", envoy.cluster.clone());
    // Kubernetes replaces `$(NAME)` in an argument with the container's environment variable of that name.
    push_option(&mut arguments, "--service-node", "$(POD_NAMESPACE)/$(POD_NAME)".to_owned());

    let (level, components) = envoy_log_levels(settings);
    push_option(&mut arguments, "--log-level", level);
    if !components.is_empty() {
        push_option(&mut arguments, "--component-log-level", components);
    }

    let drain_seconds = DrainConfig::of(settings).at_most.as_secs().max(1);
    push_option(&mut arguments, "--drain-time-s", drain_seconds.to_string());
    match settings.and_then(|settings| settings.concurrency) {
        Some(threads) => push_option(&mut arguments, "--concurrency", threads.to_string()),
        // One worker per CPU that the pod may use.
        None => arguments.push("--cpuset-threads".to_owned()),
    }

    // In Kubernetes, a pod is replaced rather than restarted in place, so Envoy's hot restart is of no use.
    arguments.push("--disable-hot-restart".to_owned());
    arguments.push(IGNORE_UNKNOWN_FIELDS.to_owned());
    if let Some(settings) = settings {
        arguments.extend(settings.extra_args.iter().map(ToString::to_string));
    }
    arguments
}

/// The native proxy's arguments.
pub(super) fn native(fleet: &Fleet, native: &Native) -> Vec<String> {
    let settings = fleet.settings.as_deref();
    let mut arguments = native.arguments.clone();

    // The native proxy has no minimum drain time. So that time is added to its delay and taken off its timeout.
    let drain = DrainConfig::of(settings);
    let delay = drain.delay.saturating_add(drain.at_least);
    let timeout = drain.at_most.saturating_sub(drain.at_least);
    push_option(&mut arguments, "--drain-delay", format_duration(delay));
    push_option(&mut arguments, "--drain-timeout", format_duration(timeout));

    if let Some(threads) = settings.and_then(|settings| settings.concurrency).filter(|threads| *threads > 0) {
        push_option(&mut arguments, "--workers", threads.to_string());
    }
    if let Some(level) = native_log_level(settings) {
        push_option(&mut arguments, "--log", level.to_owned());
    }
    arguments
}

/// The native proxy's log level, if the settings have one. Per-component levels apply only to Envoy.
#[must_use]
pub fn native_log_level(settings: Option<&EnvoyProxySpec>) -> Option<&str> {
    let level = settings?.logging.as_ref()?.level.get("default")?;
    Some(if *level == LogLevel::Critical { "error" } else { level.as_str() })
}

/// The Envoy components that we make quieter, unless the user sets their level. The messages of `misc` concern neither traffic nor configuration.
/// The messages of `oauth2` quote cookies and callback URLs, which do not belong in a log.
const DEFAULT_COMPONENT_LEVELS: [(&str, &str); 2] = [("misc", "error"), ("oauth2", "critical")];

/// The values of Envoy's `--log-level` and `--component-log-level`.
#[must_use]
pub fn envoy_log_levels(settings: Option<&EnvoyProxySpec>) -> (String, String) {
    let no_levels = BTreeMap::new();
    let levels =
        settings.and_then(|settings| settings.logging.as_ref()).map_or(&no_levels, |logging| &logging.level);
    let default_level = levels.get("default").unwrap_or(&LogLevel::Warn);

    let mut components = Vec::new();
    for (component, level) in levels {
        if component.as_ref() != "default" {
            components.push(format!("{component}:{level}"));
        }
    }

    // Envoy refuses to start if it gets both `--enable-fine-grain-logging` and component levels. So with that option, we add none of our own.
    let has_fine_grain_logging = settings.is_some_and(|settings| {
        settings.extra_args.iter().any(|argument| &**argument == "--enable-fine-grain-logging")
    });
    if !has_fine_grain_logging {
        for (component, level) in DEFAULT_COMPONENT_LEVELS {
            if !levels.contains_key(component) {
                components.push(format!("{component}:{level}"));
            }
        }
    }
    (default_level.as_str().to_owned(), components.join(","))
}

/// Formats a Gateway API duration (GEP-2257).
fn format_duration(time: Duration) -> String {
    match time.subsec_millis() {
        0 => format!("{}s", time.as_secs()),
        millis => format!("{}s{millis}ms", time.as_secs()),
    }
}
