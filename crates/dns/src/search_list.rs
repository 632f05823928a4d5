//! Lists the absolute names to query for a name, in order. They follow from `search`, `ndots` and `no-tld-query` in
//! `resolv.conf`.

use std::collections::VecDeque;

use hickory_proto::rr::Name;

use crate::Settings;

/// The search domains, and when they apply.
pub(crate) struct SearchList {
    domains: Vec<Name>,
    ndots: usize,
    /// Whether a name without a dot is also queried as it is, after the search domains.
    queries_dotless_names: bool,
}

/// An absolute name to query.
pub(crate) struct Candidate {
    pub(crate) name: Name,
    /// Whether a search domain was appended. False for the name as it was given.
    pub(crate) has_search_domain: bool,
}

impl SearchList {
    /// The search list of these settings. Domains that are not valid names are skipped.
    pub(crate) fn new(settings: &Settings) -> SearchList {
        // A leading dot is ignored. So the domain `.` becomes empty, and appending it gives the name as it is.
        let parse = |domain: &String| Name::from_ascii(domain.strip_prefix('.').unwrap_or(domain)).ok();
        SearchList {
            domains: settings.search.iter().filter_map(parse).collect(),
            ndots: settings.ndots,
            queries_dotless_names: !settings.no_tld_query || settings.search.is_empty(),
        }
    }

    /// The absolute names to query for `name`, in order and without repetitions.
    ///
    /// A name with at least `ndots` dots is tried as it is before the search domains, and any other name after them.
    pub(crate) fn candidates(&self, name: &Name) -> VecDeque<Candidate> {
        let mut absolute = name.clone();
        absolute.set_fqdn(true);
        let dots = name.iter().len().saturating_sub(1);

        let mut names = Vec::new();
        if name.is_fqdn() || dots >= self.ndots {
            names.push(absolute.clone());
        }
        if !name.is_fqdn() {
            names.extend(self.domains.iter().filter_map(|domain| name.clone().append_domain(domain).ok()));
        }

        // If the name was already added above, the loop below drops this repetition.
        if dots > 0 || self.queries_dotless_names {
            names.push(absolute.clone());
        }

        let mut candidates: VecDeque<Candidate> = VecDeque::new();
        for name in names {
            if !is_reserved(&name) && candidates.iter().all(|earlier| earlier.name != name) {
                candidates.push_back(Candidate { has_search_domain: name != absolute, name });
            }
        }
        candidates
    }
}

/// Whether a name is one that no nameserver may be asked for (RFC 6761 §6.4, RFC 7686 §2).
fn is_reserved(name: &Name) -> bool {
    let Some(top_level) = name.iter().next_back() else { return false };
    top_level.eq_ignore_ascii_case(b"invalid") || top_level.eq_ignore_ascii_case(b"onion")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_list_and_its_options_decide_the_names_and_their_order() {
        for (resolv_conf, name, expected) in [
            ("search .a.test b..test c.test.", "db", "db.a.test. db.c.test. db."),
            ("search a.test a.test", "db.x", "db.x. db.x.a.test."),
            ("search a.test", "db.", "db."),
            ("search a.test . c.test", "db", "db.a.test. db. db.c.test."),
            ("search a.test\noptions no-tld-query", "db", "db.a.test."),
            ("search a.test\noptions no-tld-query ndots:2", "db.x", "db.x.a.test. db.x."),
            ("search a.test\noptions no-tld-query ndots:0", "db", "db. db.a.test."),
            ("options no-tld-query", "db", "db."),
        ] {
            let list = SearchList::new(&Settings::from_resolv_conf(resolv_conf));
            let candidates = list.candidates(&Name::from_ascii(name).unwrap());
            let names: Vec<String> = candidates.iter().map(|candidate| candidate.name.to_ascii()).collect();
            assert_eq!(names.join(" "), expected, "{resolv_conf}");
        }
    }
}
