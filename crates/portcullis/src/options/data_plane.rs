//! The options of every command that serves traffic.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use ipnet::IpNet;
use portcullis_api::spelling::nearest;
use portcullis_controller::{FatalError, MAX_WORKERS, ProcessOverrides};
use portcullis_model::{HeaderName, Locality, UpstreamScope};
use portcullis_proxy::{
    AdminAccess, Clock, CongestionControl, LimitError, Limits, ProxyOptions, SessionKey, SpoolOptions,
    default_workers,
};
use portcullis_telemetry::{AccessLogFormat, AccessLogOptions, Destination};
use portcullis_xds::Settings;

use crate::options::{LocalityOptions, values};

/// The default address of the admin endpoint.
pub(crate) const DEFAULT_ADMIN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9975);

/// The data plane options.
#[derive(Args, Debug)]
pub(crate) struct DataPlaneOptions {
    /// Number of worker threads (default: the number of available CPUs)
    #[arg(long, value_name = "N", value_parser = workers)]
    workers: Option<usize>,
    /// Listen address of the admin endpoint (/metrics, /endpoints, /readyz, /livez, /ui/, /tap)
    #[arg(long, value_name = "ADDR|off", default_value_t = Admin(Some(DEFAULT_ADMIN)))]
    admin: Admin,
    /// CIDRs of clients that may use the dashboard and the tap, in addition to loopback (comma-separated). These
    /// clients see the configuration and live requests, without authentication
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = values::network)]
    admin_allow_from: Vec<IpNet>,
    /// Host names under which the dashboard and the tap are served, in addition to localhost (comma-separated)
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = values::host_name)]
    admin_allow_host: Vec<String>,
    /// CIDRs of the proxies in front of the gateway (comma-separated). Their X-Forwarded-* and x-request-id headers are
    /// passed to backends, and only they may send PROXY protocol headers. Allow lists, rate limits and logs still use
    /// the peer's address: see `portcullis site trusted-proxies`
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = values::network)]
    trusted_proxies: Vec<IpNet>,
    /// Listener ports that expect a PROXY protocol header (comma-separated)
    #[arg(long, value_name = "PORT", value_delimiter = ',', value_parser = values::port)]
    proxy_protocol: Vec<u16>,
    #[command(flatten)]
    locality: LocalityOptions,
    /// Write an access log in this format, to standard output or to PATH
    #[arg(long, value_name = "text|json[=PATH]", value_parser = access_log)]
    access_log: Option<AccessLogOptions>,
    /// A request header with which trusted proxies can ask how the request was handled; the result is returned in a
    /// response header of the same name
    #[arg(long, value_name = "NAME", value_parser = header_name)]
    debug_header: Option<HeaderName>,
    /// A file with a secret of at least 32 bytes, from which the key of session persistence is derived. Proxies with
    /// the same secret honour each other's sessions (default: a random key; the proxies of a fleet share one key)
    #[arg(long, value_name = "PATH")]
    session_secret_file: Option<PathBuf>,
    /// How long to keep accepting connections after SIGTERM, while load balancers catch up (default: 0s, or as set
    /// by an EnvoyProxy)
    #[arg(long, value_name = "TIME", value_parser = values::duration)]
    drain_delay: Option<Duration>,
    /// How long in-flight requests may take after the drain delay (default: 60s, or as set by an EnvoyProxy)
    #[arg(long, value_name = "TIME", value_parser = values::duration)]
    drain_timeout: Option<Duration>,
    /// The directory in which large uploads through an Ingress are buffered until their length is known (default:
    /// /var/tmp)
    #[arg(long, value_name = "PATH")]
    spool_dir: Option<PathBuf>,
    /// The disk space in --spool-dir that one namespace may use. All namespaces together use less than twice this size
    /// (default: 2Gi)
    #[arg(long, value_name = "SIZE", value_parser = values::size)]
    spool_bytes: Option<u64>,
    /// The congestion controller of HTTP/3: loss-tolerant keeps its rate on links that lose packets at random, and cubic
    /// slows down at every loss (default: loss-tolerant)
    #[arg(long, value_name = "NAME", value_parser = congestion_control)]
    quic_congestion_control: Option<CongestionControl>,
    /// Set a limit or timeout, such as head-timeout=5s (repeatable); see docs/reference/limits.md
    #[arg(long = "limit", value_name = "NAME=VALUE")]
    limits: Vec<String>,
}

/// An option that has no effect on the proxies of a fleet.
pub(crate) struct IgnoredOption {
    pub(crate) name: &'static str,
    /// What the proxies use instead.
    pub(crate) instead: &'static str,
}

impl DataPlaneOptions {
    /// Whether `--access-log` writes JSON to standard output, where nothing else may then be printed.
    pub(crate) fn logs_json_to_stdout(&self) -> bool {
        self.access_log.as_ref().is_some_and(|log| {
            log.format == AccessLogFormat::Json && Destination::of(log.path.as_deref()) == Destination::Stdout
        })
    }

    /// Sets the options that are global to the process: those of the *spool*, the directory where large uploads are
    /// buffered, and of QUIC congestion control. Call it before a native proxy starts in this process.
    pub(crate) fn install_global_options(&self) {
        self.spool().install();
        self.quic_congestion_control.unwrap_or_default().install();
    }

    /// Returns the options of the native proxy, except those of `install_global_options`.
    ///
    /// Backends may have any address. A command that has `--allow-backend` replaces `upstreams` to restrict them.
    pub(crate) fn proxy(&self, port_offset: u16) -> Result<ProxyOptions, FatalError> {
        // No EnvoyProxy has been read at this point, so only the option can set the number of workers.
        let envoy_proxy = None;
        Ok(ProxyOptions {
            workers: self
                .overrides()
                .workers(envoy_proxy)
                .unwrap_or_else(default_workers)
                .clamp(1, MAX_WORKERS),
            port_offset,
            admin: self.admin.0,
            admin_access: self.admin_access(),
            upstreams: UpstreamScope::Anywhere,
            trusted_proxies: self.trusted_proxies.clone(),
            proxy_protocol_ports: self.proxy_protocol.clone(),
            access_log: self.access_log.clone(),
            debug_header: self.debug_header.clone(),
            limits: self.limits()?,
            locality: self.locality(),
            clock: Clock::default(),
            session_key: self.session_key()?,
            is_mesh: false,
        })
    }

    fn spool(&self) -> SpoolOptions {
        let mut spool = SpoolOptions::default();
        spool.directory = self.spool_dir.clone().unwrap_or(spool.directory);
        spool.bytes = self.spool_bytes.unwrap_or(spool.bytes);
        spool
    }

    /// Derives the key of session persistence from `--session-secret-file`; `None` if that option is not given.
    fn session_key(&self) -> Result<Option<SessionKey>, FatalError> {
        let Some(path) = &self.session_secret_file else { return Ok(None) };
        let failure = |problem: String| {
            FatalError::usage(format!("--session-secret-file {}: {problem}", path.display()))
        };

        let secret = std::fs::read(path).map_err(|error| failure(error.to_string()))?;
        match SessionKey::derive(&secret) {
            Some(key) => Ok(Some(key)),
            None => {
                Err(failure(format!("the secret must have at least {} bytes", SessionKey::MIN_SECRET_BYTES)))
            }
        }
    }

    /// The xDS settings for Envoy.
    ///
    /// Fails if an option was given that only the native proxy supports, so that it is not silently ignored.
    pub(crate) fn envoy(&self, port_offset: u16) -> Result<Settings, FatalError> {
        let native_only = [
            ("--access-log", self.access_log.is_some()),
            ("--debug-header", self.debug_header.is_some()),
            ("--session-secret-file", self.session_secret_file.is_some()),
            ("--spool-dir", self.spool_dir.is_some()),
            ("--spool-bytes", self.spool_bytes.is_some()),
            ("--quic-congestion-control", self.quic_congestion_control.is_some()),
            ("--limit", !self.limits.is_empty()),
            ("--trusted-proxies", !self.trusted_proxies.is_empty()),
        ];
        if let Some((option, _)) = native_only.into_iter().find(|(_, given)| *given) {
            let failure = FatalError::usage(format!(
                "{option} is only supported by the native data plane, not by Envoy"
            ));
            return Err(failure.hint(format!("remove {option}, or use the native data plane")));
        }

        Ok(Settings {
            port_offset,
            locality: self.locality(),
            proxy_protocol_ports: self.proxy_protocol.clone(),
            ..Settings::default()
        })
    }

    /// Whether `--workers` was given.
    pub(crate) fn has_workers(&self) -> bool {
        self.workers.is_some()
    }

    /// The address of the admin endpoint, unless it is off.
    pub(crate) fn admin(&self) -> Option<SocketAddr> {
        self.admin.0
    }

    /// Who may use the dashboard and the tap, besides local clients.
    pub(crate) fn admin_access(&self) -> AdminAccess {
        AdminAccess { networks: self.admin_allow_from.clone(), hosts: self.admin_allow_host.clone() }
    }

    /// The proxy's node and zone.
    pub(crate) fn locality(&self) -> Locality {
        self.locality.locality()
    }

    /// Listener ports at which a PROXY protocol header is expected.
    pub(crate) fn proxy_protocol_ports(&self) -> &[u16] {
        &self.proxy_protocol
    }

    /// The options that take precedence over an EnvoyProxy.
    pub(crate) fn overrides(&self) -> ProcessOverrides {
        ProcessOverrides {
            workers: self.workers,
            drain_delay: self.drain_delay,
            drain_timeout: self.drain_timeout,
        }
    }

    /// The first option that was given for something specific to one process, if any. Such options cannot be passed on
    /// to a fleet (the proxy pods that a controller deploys), whose pods get these settings from their EnvoyProxy and
    /// their node.
    pub(crate) fn first_per_process_option(&self) -> Option<&'static str> {
        let options = [
            ("--workers", self.workers.is_some()),
            ("--drain-delay", self.drain_delay.is_some()),
            ("--drain-timeout", self.drain_timeout.is_some()),
            ("--node", self.locality.node.is_some()),
            ("--zone", self.locality.zone.is_some()),
        ];
        options.into_iter().find(|(_, given)| *given).map(|(option, _)| option)
    }

    /// The options that were given although no fleet's pods get them, each with what those pods use instead.
    pub(crate) fn ignored_by_fleets(&self) -> Vec<IgnoredOption> {
        const SHUTDOWN: &str = "their EnvoyProxy's spec.shutdown";
        let mut ignored = Vec::new();
        if self.session_secret_file.is_some() {
            ignored.push(IgnoredOption { name: "--session-secret-file", instead: "a key that they share" });
        }
        if self.drain_delay.is_some() {
            ignored.push(IgnoredOption { name: "--drain-delay", instead: SHUTDOWN });
        }
        if self.drain_timeout.is_some() {
            ignored.push(IgnoredOption { name: "--drain-timeout", instead: SHUTDOWN });
        }
        ignored
    }

    /// These options as command-line arguments for the pods of a native fleet. `--admin`, `--session-secret-file` and the
    /// options of `first_per_process_option` are not among them.
    pub(crate) fn arguments(&self) -> Vec<String> {
        let mut arguments = Vec::new();
        let mut push = |name: &str, value: String| arguments.push(format!("{name}={value}"));

        for network in &self.admin_allow_from {
            push("--admin-allow-from", network.to_string());
        }
        for name in &self.admin_allow_host {
            push("--admin-allow-host", name.clone());
        }
        for network in &self.trusted_proxies {
            push("--trusted-proxies", network.to_string());
        }
        for port in &self.proxy_protocol {
            push("--proxy-protocol", port.to_string());
        }
        if let Some(AccessLogOptions { format, path }) = &self.access_log {
            let format = match format {
                AccessLogFormat::Text => "text",
                AccessLogFormat::Json => "json",
            };
            let path = path.as_ref().map_or_default(|path| format!("={}", path.display()));
            push("--access-log", format!("{format}{path}"));
        }
        if let Some(name) = &self.debug_header {
            push("--debug-header", name.as_str().to_owned());
        }

        if let Some(directory) = &self.spool_dir {
            push("--spool-dir", directory.display().to_string());
        }
        if let Some(bytes) = self.spool_bytes {
            push("--spool-bytes", bytes.to_string());
        }
        if let Some(controller) = self.quic_congestion_control {
            push("--quic-congestion-control", controller.name().to_owned());
        }
        for limit in &self.limits {
            push("--limit", limit.clone());
        }
        arguments
    }

    /// The default limits, with each `--limit` applied.
    fn limits(&self) -> Result<Limits, FatalError> {
        let mut limits = Limits::default();
        for setting in &self.limits {
            let (name, value) = setting.split_once('=').ok_or_else(|| {
                FatalError::usage(format!("--limit {setting}: expected NAME=VALUE"))
                    .hint("for example --limit head-timeout=5s")
            })?;
            limits.set(name, value).map_err(|error| limit_error(setting, &error))?;
        }
        Ok(limits)
    }
}

/// The error for an invalid `--limit`, with a suggestion for a misspelled name.
fn limit_error(setting: &str, error: &LimitError) -> FatalError {
    let failure = FatalError::usage(format!("--limit {setting}: {error}"));
    let LimitError::Unknown(name) = error else { return failure };
    match nearest(name, Limits::table().iter().map(|limit| limit.name)) {
        Some(suggestion) => failure.hint(format!("did you mean {suggestion}?")),
        None => failure.hint("docs/reference/limits.md lists the limits"),
    }
}

/// Parses a thread count. More threads than CPUs do not help, and each costs memory and a socket per port.
fn workers(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|number| (1..=MAX_WORKERS).contains(number));
    number.ok_or_else(|| format!("expected a number from 1 to {MAX_WORKERS}"))
}

/// The admin address, or `None` for `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Admin(Option<SocketAddr>);

impl FromStr for Admin {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "off" => Ok(Self(None)),
            _ => text
                .parse()
                .map(|address| Self(Some(address)))
                .map_err(|_| "expected an address and port such as 127.0.0.1:9975, or off".to_owned()),
        }
    }
}

impl std::fmt::Display for Admin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some(address) => address.fmt(f),
            None => f.write_str("off"),
        }
    }
}

/// Parses the value of `--access-log`: `text` or `json`, optionally followed by `=PATH`.
fn access_log(text: &str) -> Result<AccessLogOptions, String> {
    const EXPECTED: &str = "expected text or json, and =PATH for a file";
    let (format, path) = match text.split_once('=') {
        Some((_, "")) => return Err(EXPECTED.to_owned()),
        Some((format, path)) => (format, Some(PathBuf::from(path))),
        None => (text, None),
    };
    let format = match format {
        "text" => AccessLogFormat::Text,
        "json" => AccessLogFormat::Json,
        _ => return Err(EXPECTED.to_owned()),
    };
    Ok(AccessLogOptions { format, path })
}

fn congestion_control(text: &str) -> Result<CongestionControl, String> {
    let all = [CongestionControl::LossTolerant, CongestionControl::Cubic];
    all.into_iter()
        .find(|controller| controller.name() == text)
        .ok_or_else(|| "expected loss-tolerant or cubic".to_owned())
}

fn header_name(text: &str) -> Result<HeaderName, String> {
    HeaderName::new(text).ok_or_else(|| "expected a header name".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use portcullis_api::envoy_proxy::EnvoyProxySpec;
    use portcullis_proxy::Drain;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: DataPlaneOptions,
    }

    fn parse(line: &str) -> Result<DataPlaneOptions, clap::Error> {
        let words = std::iter::once("serve").chain(line.split_whitespace());
        Line::try_parse_from(words).map(|line| line.options)
    }

    #[test]
    fn defaults_match_the_documentation() {
        let options = parse("").unwrap();
        assert_eq!(
            options.overrides().drain(None),
            Drain { delay: Duration::ZERO, timeout: Duration::from_secs(60) }
        );
        let proxy = options.proxy(0).unwrap();
        assert_eq!(proxy.admin, Some("127.0.0.1:9975".parse().unwrap()));
        assert_eq!((proxy.access_log, proxy.limits), (None, Limits::default()));
    }

    /// Command-line options take precedence; the EnvoyProxy supplies the rest.
    #[test]
    fn options_override_the_envoy_proxy() {
        let settings = serde_json::json!({"concurrency": 3, "shutdown": {"drainTimeout": "20s"}});
        let settings: EnvoyProxySpec = serde_json::from_value(settings).unwrap();
        let options = parse("").unwrap();
        let seconds = Duration::from_secs;
        assert_eq!(
            options.overrides().drain(Some(&settings)),
            Drain { delay: seconds(10), timeout: seconds(10) }
        );
        assert_eq!(options.overrides().workers(Some(&settings)), Some(3));
        let with_delays = serde_json::json!({"shutdown": {
            "healthCheckFailureDelay": "2s", "minDrainDuration": "3s", "drainTimeout": "30s",
        }});
        let with_delays: EnvoyProxySpec = serde_json::from_value(with_delays).unwrap();
        assert_eq!(
            options.overrides().drain(Some(&with_delays)),
            Drain { delay: seconds(5), timeout: seconds(27) }
        );
        let options = parse("--workers 2 --drain-delay 1s").unwrap();
        assert_eq!(
            options.overrides().drain(Some(&settings)),
            Drain { delay: seconds(1), timeout: seconds(10) }
        );
        assert_eq!(options.overrides().workers(Some(&settings)), Some(2));
    }

    /// A controller passes its options on to its fleets.
    #[test]
    fn arguments_round_trip() {
        let line = "--trusted-proxies 10.0.0.0/8,::1 --proxy-protocol 80,443 --access-log json=/tmp/a --debug-header x-why \
                    --limit head-timeout=2s --limit slow-start=0s --admin-allow-from 10.1.0.0/16 --admin-allow-host a.test,b.test";
        let original = parse(line).unwrap();
        let again = parse(&original.arguments().join(" ")).unwrap();
        let (original, again) = (original.proxy(0).unwrap(), again.proxy(0).unwrap());
        assert_eq!(format!("{original:?}"), format!("{again:?}"));
        assert_eq!(parse("").unwrap().arguments(), [""; 0]);
        assert_eq!(parse("--zone a").unwrap().first_per_process_option(), Some("--zone"));
    }

    #[test]
    fn values_are_checked_when_the_command_line_is_read() {
        let options = parse("--admin off --access-log json=/tmp/a --limit head-timeout=2s --trusted-proxies 10.0.0.0/8,::1/128").unwrap();
        let proxy = options.proxy(0).unwrap();
        assert_eq!(proxy.admin, None);
        assert_eq!(proxy.access_log.unwrap().path, Some(PathBuf::from("/tmp/a")));
        assert_eq!(proxy.limits.head_timeout, Duration::from_secs(2));
        assert_eq!(proxy.trusted_proxies.len(), 2);
        for wrong in [
            "--admin on",
            "--admin-allow-host a:80",
            "--admin-allow-from a",
            "--access-log xml",
            "--access-log json=",
            "--drain-delay 5",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
        for wrong in ["--limit nonsense=1", "--limit head-timeout", "--limit head-timeout=9"] {
            assert!(parse(wrong).unwrap().proxy(0).is_err(), "{wrong}");
        }
    }
}
