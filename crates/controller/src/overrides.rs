//! The process settings that can be set both by a command-line option and by an EnvoyProxy. The option wins.

use std::time::Duration;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_fleet::cluster::DrainConfig;
use portcullis_proxy::Drain;

/// The most worker threads: more than any current machine has CPUs.
pub const MAX_WORKERS: usize = 1024;

/// The drain timing if neither an option nor an EnvoyProxy sets it.
const DEFAULT_DRAIN: Drain = Drain { delay: Duration::ZERO, timeout: Duration::from_secs(60) };

/// Settings that take precedence over an EnvoyProxy.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProcessOverrides {
    /// The number of worker threads.
    pub workers: Option<usize>,
    /// How long to keep accepting connections after SIGTERM.
    pub drain_delay: Option<Duration>,
    /// How long in-flight requests may take after that.
    pub drain_timeout: Option<Duration>,
}

impl ProcessOverrides {
    /// The drain timing: from these overrides, else from the EnvoyProxy, else the defaults.
    pub fn drain(&self, settings: Option<&EnvoyProxySpec>) -> Drain {
        let configured = match settings {
            Some(settings) if settings.shutdown.is_some() => drain_from(settings),
            _ => DEFAULT_DRAIN,
        };
        Drain {
            delay: self.drain_delay.unwrap_or(configured.delay),
            timeout: self.drain_timeout.unwrap_or(configured.timeout),
        }
    }

    /// The number of worker threads: from these overrides, else from the EnvoyProxy.
    pub fn workers(&self, settings: Option<&EnvoyProxySpec>) -> Option<usize> {
        let concurrency = settings.and_then(|settings| settings.concurrency);
        let configured =
            concurrency.and_then(|workers| usize::try_from(workers).ok()).filter(|workers| *workers > 0);
        self.workers.or(configured).map(|workers| workers.min(MAX_WORKERS))
    }
}

/// The drain timing for an EnvoyProxy's `spec.shutdown`.
///
/// The EnvoyProxy has a minimum drain duration, for which `Drain` has no field. So that minimum is added to the delay and
/// subtracted from the timeout, which leaves the total the same.
fn drain_from(settings: &EnvoyProxySpec) -> Drain {
    let drain_config = DrainConfig::of(Some(settings));
    Drain {
        delay: drain_config.delay.saturating_add(drain_config.at_least),
        timeout: drain_config.at_most.saturating_sub(drain_config.at_least),
    }
}
