//! What a scenario is made of: cases, each with contestants who take turns and targets that they have to meet.

use std::path::{Path, PathBuf};

use super::metric::Metric;
use super::rig::Rig;
use super::site::Site;
use super::trial::Trial;

const US: &str = "Portcullis";
pub(super) const NGINX: &str = "nginx";
const HAPROXY: &str = "HAProxy";
pub(super) const ENVOY: &str = "Envoy";

/// Cases that are run and recorded together.
pub(super) struct Scenario {
    pub(super) name: &'static str,
    /// What a reader of the figures has to know.
    pub(super) about: &'static str,
    pub(super) cases: Vec<Case>,
}

/// One table of figures.
pub(super) struct Case {
    pub(super) name: String,
    /// Whom the case is about: targets are for this one, and ratios are its figures over the others'.
    pub(super) subject: Contestant,
    pub(super) others: Vec<Contestant>,
    pub(super) targets: Vec<Target>,
    /// Whether `--quick` has it.
    pub(super) quick: bool,
}

/// A proxy, what it serves, and what is done to it in its turn.
#[derive(Clone)]
pub(super) struct Contestant {
    pub(super) label: &'static str,
    pub(super) proxy: Proxy,
    pub(super) site: Site,
    pub(super) trial: Trial,
}

#[derive(Clone, PartialEq)]
pub(super) enum Proxy {
    Portcullis,
    OtherBuild(PathBuf),
    /// An Envoy that `portcullis run --envoy` configures.
    SteeredEnvoy,
    Nginx,
    Haproxy,
    Envoy,
}

/// The most that a figure may be: as it is, or as a multiple of another contestant's.
pub(super) struct Target {
    pub(super) metric: Metric,
    pub(super) limit: f64,
    pub(super) beside: Option<&'static str>,
}

impl Case {
    /// Portcullis alone.
    pub(super) fn new(name: impl Into<String>, site: Site, trial: Trial) -> Case {
        let subject = Contestant { label: US, proxy: Proxy::Portcullis, site, trial };
        Case { name: name.into(), subject, others: Vec::new(), targets: Vec::new(), quick: false }
    }

    /// With another contestant, who is like the subject but for a difference.
    pub(super) fn beside(mut self, label: &'static str, differ: impl FnOnce(&mut Contestant)) -> Case {
        let mut other = Contestant { label, ..self.subject.clone() };
        differ(&mut other);
        self.others.push(other);
        self
    }

    pub(super) fn beside_nginx(self) -> Case {
        self.beside(NGINX, |it| it.proxy = Proxy::Nginx)
    }

    pub(super) fn beside_envoy(self) -> Case {
        self.beside(ENVOY, |it| it.proxy = Proxy::Envoy)
    }

    pub(super) fn beside_peers(self) -> Case {
        self.beside_nginx().beside(HAPROXY, |it| it.proxy = Proxy::Haproxy).beside_envoy()
    }

    /// With another build in the subject's place, where that is our own data plane.
    pub(super) fn beside_build(self, program: &Path) -> Case {
        if self.subject.proxy != Proxy::Portcullis {
            return self;
        }
        self.beside("the other build", |it| it.proxy = Proxy::OtherBuild(program.to_owned()))
    }

    pub(super) fn at_most(mut self, metric: Metric, limit: f64) -> Case {
        self.targets.push(Target { metric, limit, beside: None });
        self
    }

    pub(super) fn at_most_times(mut self, metric: Metric, limit: f64, other: &'static str) -> Case {
        self.targets.push(Target { metric, limit, beside: Some(other) });
        self
    }

    pub(super) fn quick(self) -> Case {
        Case { quick: true, ..self }
    }

    /// The subject first.
    pub(super) fn contestants(&self) -> impl Iterator<Item = &Contestant> {
        std::iter::once(&self.subject).chain(&self.others)
    }

    /// Whether a verdict hangs on this contestant's figures.
    pub(super) fn judges(&self, contestant: &Contestant) -> bool {
        let is_ours =
            contestant.label == self.subject.label || matches!(contestant.proxy, Proxy::OtherBuild(_));
        self.targets.iter().any(|target| is_ours || target.beside == Some(contestant.label))
    }
}

impl Contestant {
    /// The build of Portcullis that serves or steers.
    pub(super) fn build<'a>(&'a self, rig: &'a Rig) -> &'a Path {
        if let Proxy::OtherBuild(program) = &self.proxy { program } else { &rig.portcullis }
    }
}

impl Proxy {
    /// Whether nothing of ours has a part in its figures.
    pub(super) fn is_peer(&self) -> bool {
        matches!(self, Proxy::Nginx | Proxy::Haproxy | Proxy::Envoy)
    }
}
