//! Arguments of the programs in pods.

use std::time::Duration;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::logging::LogLevel;

use super::Fleet;
use super::program::{ADMIN_SOCKET, BOOTSTRAP, Envoy, Native};
use crate::bootstrap::WITHOUT_SEARCH;

/// Where our own program lies in the pod of an Envoy.
pub(super) const PROGRAM: (&str, &str) = ("/opt/portcullis", "/opt/portcullis/portcullis");

/// How a proxy ends (`shutdown`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ending {
    /// How long its health check still succeeds.
    pub delay: Duration,
    /// How long it goes on at least after that.
    pub at_least: Duration,
    /// And at most.
    pub at_most: Duration,
}

impl Ending {
    /// What the settings say, with the defaults of the fields' documentation.
    #[must_use]
    pub fn of(settings: Option<&EnvoyProxySpec>) -> Ending {
        let shutdown = settings.and_then(|settings| settings.shutdown.as_ref());
        let get = |field: Option<portcullis_api::duration::Duration>, default: u64| {
            field.map_or(Duration::from_secs(default), portcullis_api::duration::Duration::get)
        };
        let at_most = get(shutdown.and_then(|shutdown| shutdown.drain_timeout), 60);
        Ending {
            delay: get(shutdown.and_then(|shutdown| shutdown.health_check_failure_delay), 0),
            at_least: get(shutdown.and_then(|shutdown| shutdown.min_drain_duration), 10).min(at_most),
            at_most,
        }
    }

    /// How long a pod may take to end, in whole seconds, with some for what ends after the connections have.
    pub(super) fn grace(self) -> u64 {
        self.delay.saturating_add(self.at_most).as_secs().saturating_add(30)
    }

    /// What drains the Envoy of a pod before it is ended.
    pub(super) fn hook(self) -> Vec<String> {
        let words = [
            (PROGRAM.1, "drain".to_owned()),
            ("--admin", ADMIN_SOCKET.to_owned()),
            ("--delay", written(self.delay)),
            ("--at-least", written(self.at_least)),
            ("--at-most", written(self.at_most)),
        ];
        words.into_iter().flat_map(|(name, value)| [name.to_owned(), value]).collect()
    }
}

/// Envoy's arguments.
pub(super) fn envoy(fleet: &Fleet, envoy: &Envoy) -> Vec<String> {
    let settings = fleet.settings.as_deref();
    let mut arguments = Vec::new();
    let mut say = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
    say("--config-path", format!("{}/{}", BOOTSTRAP.0, BOOTSTRAP.1));
    say("--service-cluster", envoy.cluster.clone());
    say("--service-node", "$(POD_NAMESPACE)/$(POD_NAME)".to_owned());
    let (level, components) = levels(settings);
    say("--log-level", level);
    if !components.is_empty() {
        say("--component-log-level", components);
    }
    say("--drain-time-s", Ending::of(settings).at_most.as_secs().max(1).to_string());
    match settings.and_then(|settings| settings.concurrency) {
        Some(threads) => say("--concurrency", threads.to_string()),
        // As many as the pod may use processors.
        None => arguments.push("--cpuset-threads".to_owned()),
    }
    // Nobody takes over the sockets of a pod.
    arguments.push("--disable-hot-restart".to_owned());
    arguments.push(WITHOUT_SEARCH.to_owned());
    arguments.extend(settings.iter().flat_map(|settings| &settings.extra_args).map(ToString::to_string));
    arguments
}

/// Our own data plane's arguments.
pub(super) fn native(fleet: &Fleet, native: &Native) -> Vec<String> {
    let settings = fleet.settings.as_deref();
    let mut arguments = native.arguments.clone();
    let mut say = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
    let ending = Ending::of(settings);
    say("--drain-delay", written(ending.delay.saturating_add(ending.at_least)));
    say("--drain-timeout", written(ending.at_most.saturating_sub(ending.at_least)));
    if let Some(threads) = settings.and_then(|settings| settings.concurrency).filter(|threads| *threads > 0) {
        say("--workers", threads.to_string());
    }
    if let Some(level) = native_level(settings) {
        say("--log", level.to_owned());
    }
    arguments
}

/// The level of our own log, if the settings have one. The components that may have levels of their own are Envoy's.
#[must_use]
pub fn native_level(settings: Option<&EnvoyProxySpec>) -> Option<&str> {
    let level = settings?.logging.as_ref()?.level.get("default")?;
    Some(if *level == LogLevel::Critical { "error" } else { level.as_str() })
}

/// Envoy's log level, and those of components that have another one.
#[must_use]
pub fn levels(settings: Option<&EnvoyProxySpec>) -> (String, String) {
    let levels = settings.and_then(|settings| settings.logging.as_ref()).map(|logging| &logging.level);
    let default = levels.and_then(|levels| levels.get("default")).unwrap_or(&LogLevel::Warn);
    let others = levels.into_iter().flatten().filter(|(component, _)| &***component != "default");
    // What Envoy says at "misc" is about neither traffic nor configuration.
    let silenced = levels.is_none_or(|levels| !levels.contains_key("misc")).then(|| "misc:error".to_owned());
    // Envoy does not start with both this option and levels of components.
    let mut extra = settings.iter().flat_map(|settings| &settings.extra_args);
    let silenced = silenced.filter(|_| extra.all(|argument| &**argument != "--enable-fine-grain-logging"));
    let components = others.map(|(component, level)| format!("{component}:{level}"));
    let components: Vec<String> = components.chain(silenced).collect();
    (default.as_str().to_owned(), components.join(","))
}

/// As the Gateway API writes durations (GEP-2257).
fn written(time: Duration) -> String {
    match time.subsec_millis() {
        0 => format!("{}s", time.as_secs()),
        millis => format!("{}s{millis}ms", time.as_secs()),
    }
}
