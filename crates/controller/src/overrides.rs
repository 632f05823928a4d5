//! Process settings that both an option and an EnvoyProxy can set. The option wins.

use std::time::Duration;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_fleet::cluster::DrainConfig;
use portcullis_proxy::Drain;

/// The most worker threads: more than any current machine has CPUs.
pub const MAX_WORKERS: usize = 1024;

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
        let configured = settings.filter(|settings| settings.shutdown.is_some()).map(|settings| {
            let drain_config = DrainConfig::of(Some(settings));
            Drain {
                delay: drain_config.delay.saturating_add(drain_config.at_least),
                timeout: drain_config.at_most.saturating_sub(drain_config.at_least),
            }
        });
        let configured =
            configured.unwrap_or(Drain { delay: Duration::ZERO, timeout: Duration::from_secs(60) });
        Drain {
            delay: self.drain_delay.unwrap_or(configured.delay),
            timeout: self.drain_timeout.unwrap_or(configured.timeout),
        }
    }

    /// The number of worker threads: from these overrides, else from the EnvoyProxy.
    pub fn workers(&self, settings: Option<&EnvoyProxySpec>) -> Option<usize> {
        let configured = || usize::try_from(settings?.concurrency?).ok().filter(|workers| *workers > 0);
        self.workers.or_else(configured).map(|workers| workers.min(MAX_WORKERS))
    }
}
