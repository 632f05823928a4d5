//! The parts of a scenario: cases, each with proxies under test and the targets that they must meet.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::harness::Harness;
use super::metric::Metric;
use super::site::{Protocol, Site};
use super::workload::Workload;

const PORTCULLIS: &str = "Portcullis";
pub(super) const NGINX: &str = "nginx";
/// The current release of nginx. Targets and headlines that name [`NGINX`] use the better of the two builds.
pub(super) const NGINX_MAINLINE: &str = "nginx mainline";
pub(super) const HAPROXY: &str = "HAProxy";
pub(super) const ENVOY: &str = "Envoy";
pub(super) const TRAEFIK: &str = "Traefik";
pub(super) const CADDY: &str = "Caddy";
pub(super) const FLOOR: &str = "floor";
/// The binary of `--beside`.
pub(super) const OTHER_BUILD: &str = "the other build";

/// The speed of a shared machine changes within seconds. Short runs bring the two sides of a ratio closer in time, and
/// many of them narrow its confidence interval.
const SHORT_RUN: Duration = Duration::from_millis(400);
const SHORT_ROUNDS: u32 = 60;

/// Cases that are run and recorded together.
pub(super) struct Scenario {
    pub(super) name: &'static str,
    /// The description shown above the figures.
    pub(super) description: &'static str,
    pub(super) cases: Vec<Case>,
}

/// One table of figures.
pub(super) struct Case {
    pub(super) name: String,
    /// The main proxy under test. Targets apply to it, and ratios are its figures divided by the others'.
    pub(super) subject: ProxyUnderTest,
    pub(super) others: Vec<ProxyUnderTest>,
    pub(super) targets: Vec<Target>,
    /// How often every proxy runs, if that is not to depend on the targets.
    pub(super) rounds: Option<u32>,
    /// How long each run lasts, unless `--seconds` is given.
    pub(super) run_time: Duration,
    /// Whether `--quick` includes this case.
    pub(super) quick: bool,
}

/// A proxy, its configuration and its workload.
#[derive(Clone)]
pub(super) struct ProxyUnderTest {
    pub(super) label: &'static str,
    pub(super) proxy: Proxy,
    pub(super) site: Site,
    pub(super) workload: Workload,
}

#[derive(Clone, PartialEq)]
pub(super) enum Proxy {
    Portcullis,
    OtherBuild(PathBuf),
    /// An Envoy that `portcullis run --envoy` configures.
    ManagedEnvoy,
    /// Debian's build.
    Nginx,
    /// conda-forge's build.
    NginxMainline,
    Haproxy,
    Envoy,
    Traefik,
    Caddy,
    /// A relay that parses nothing.
    Floor,
}

/// A limit for a figure: absolute, or as a multiple of another proxy's figure. It is an upper limit, unless
/// [`Metric::is_higher_better`].
pub(super) struct Target {
    pub(super) metric: Metric,
    pub(super) limit: f64,
    pub(super) compared_with: Option<&'static str>,
}

impl Case {
    /// A case with only Portcullis.
    pub(super) fn new(name: impl Into<String>, site: Site, workload: Workload) -> Case {
        let subject = ProxyUnderTest { label: PORTCULLIS, proxy: Proxy::Portcullis, site, workload };
        Case {
            name: name.into(),
            subject,
            others: Vec::new(),
            targets: Vec::new(),
            rounds: None,
            run_time: Duration::from_secs(1),
            quick: false,
        }
    }

    /// Adds a proxy under test that is a modified copy of the subject.
    pub(super) fn compared_with(
        mut self,
        label: &'static str,
        modify: impl FnOnce(&mut ProxyUnderTest),
    ) -> Case {
        let mut other = ProxyUnderTest { label, ..self.subject.clone() };
        modify(&mut other);
        self.others.push(other);
        self
    }

    pub(super) fn with_nginx(self) -> Case {
        let case = self.compared_with(NGINX, |it| it.proxy = Proxy::Nginx);
        if case.subject.site.protocol == Protocol::Passthrough {
            return case; // conda-forge's build lacks `ssl_preread`
        }
        case.compared_with(NGINX_MAINLINE, |it| it.proxy = Proxy::NginxMainline)
    }

    pub(super) fn with_envoy(self) -> Case {
        self.compared_with(ENVOY, |it| it.proxy = Proxy::Envoy)
    }

    pub(super) fn with_peers(self) -> Case {
        self.with_nginx().compared_with(HAPROXY, |it| it.proxy = Proxy::Haproxy).with_envoy()
    }

    /// Also adds Traefik and Caddy, which are configured only for one HTTP route without policies.
    pub(super) fn with_all_peers(self) -> Case {
        self.with_peers()
            .compared_with(TRAEFIK, |it| it.proxy = Proxy::Traefik)
            .compared_with(CADDY, |it| it.proxy = Proxy::Caddy)
    }

    /// Adds the floor relay, which gets the same requests but writes no log.
    pub(super) fn with_floor(self) -> Case {
        self.compared_with(FLOOR, |it| (it.proxy, it.site.access_log) = (Proxy::Floor, false))
    }

    pub(super) fn with_rounds(self, rounds: u32) -> Case {
        Case { rounds: Some(rounds), ..self }
    }

    /// Runs every proxy in many short rounds. For requests so small that those in flight at the end of a run hardly count.
    pub(super) fn with_short_rounds(self) -> Case {
        Case { rounds: Some(SHORT_ROUNDS), run_time: SHORT_RUN, ..self }
    }

    /// Adds another build of Portcullis, if the subject is the native data plane.
    pub(super) fn with_build(self, program: &Path) -> Case {
        if self.subject.proxy != Proxy::Portcullis {
            return self;
        }
        self.compared_with(OTHER_BUILD, |it| it.proxy = Proxy::OtherBuild(program.to_owned()))
    }

    pub(super) fn at_most(self, metric: Metric, limit: f64) -> Case {
        debug_assert!(!metric.is_higher_better());
        self.with_limit(metric, limit)
    }

    pub(super) fn at_least(self, metric: Metric, limit: f64) -> Case {
        debug_assert!(metric.is_higher_better());
        self.with_limit(metric, limit)
    }

    fn with_limit(mut self, metric: Metric, limit: f64) -> Case {
        self.targets.push(Target { metric, limit, compared_with: None });
        self
    }

    pub(super) fn at_most_times(mut self, metric: Metric, limit: f64, other: &'static str) -> Case {
        self.targets.push(Target { metric, limit, compared_with: Some(other) });
        self
    }

    pub(super) fn quick(self) -> Case {
        Case { quick: true, ..self }
    }

    /// All proxies under test, the subject first.
    pub(super) fn proxies(&self) -> impl Iterator<Item = &ProxyUnderTest> {
        std::iter::once(&self.subject).chain(&self.others)
    }

    /// Whether any target depends on this proxy's figures.
    pub(super) fn has_target_for(&self, under_test: &ProxyUnderTest) -> bool {
        let is_portcullis =
            under_test.label == self.subject.label || matches!(under_test.proxy, Proxy::OtherBuild(_));
        self.targets
            .iter()
            .any(|target| is_portcullis || target.compared_with == Some(product(under_test.label)))
    }
}

/// The name under which targets and headlines know the proxy with this label.
pub(super) fn product(label: &str) -> &str {
    if label == NGINX_MAINLINE { NGINX } else { label }
}

impl ProxyUnderTest {
    /// The Portcullis binary that serves the traffic or configures Envoy.
    pub(super) fn build<'a>(&'a self, harness: &'a Harness) -> &'a Path {
        if let Proxy::OtherBuild(program) = &self.proxy { program } else { &harness.portcullis }
    }
}

impl Proxy {
    /// Whether this is a proxy that runs without Portcullis.
    pub(super) fn is_peer(&self) -> bool {
        !matches!(self, Proxy::Portcullis | Proxy::OtherBuild(_) | Proxy::ManagedEnvoy)
    }
}
