//! The work for the samples of a host. That no request is missed is tested with `diff` and with `check`.

use portcullis_model::{Match, Rule};

use super::*;
use crate::offline::{Offline, sample};

struct Selected<'m>(&'m Rule, &'m Match);

impl<'m> Indexed<'m> for Selected<'m> {
    fn matched(&self) -> Option<(&'m Rule, &'m Match)> {
        Some((self.0, self.1))
    }

    fn is_selected(&self) -> bool {
        true
    }
}

#[test]
fn a_sample_meets_only_the_paths_that_it_starts_with_however_many_ingresses_share_the_host() {
    let ingress = |number| {
        sample::ingress(&format!("i{number}"), "use-regex: 'true'", &format!("/app{number:03}(/|$)(.*)"))
    };
    let ingresses: String = (0..2 * MAX_EXPRESSIONS).map(ingress).collect();
    let offline = Offline::read_text(&(sample::shop() + &ingresses));
    let port = offline.resolver.resolved().model.ports.values().next().unwrap();
    let mut by_host = ByHost::new();
    for rule in port.listeners.iter().flat_map(|listener| &listener.routes).flat_map(|route| &route.rules) {
        by_host.entry(HostPattern::Any).or_default().insert(Selected(rule, &rule.matches[0]));
    }
    let mut samples = HostSamples::among(&HostPattern::Any, &by_host[&HostPattern::Any], &by_host);
    let paths = samples.paths();
    assert_eq!(samples.undecided.len(), 0);
    // Each Ingress has a path that it matches and one that it does not, and the host has two of its own.
    assert_eq!(paths.len(), 2 * 2 * MAX_EXPRESSIONS + 2);
    assert_eq!(paths.iter().map(|path| samples.along(path).count()).max(), Some(2));
}
