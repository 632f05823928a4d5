//! The files, the environment and the zone of one lookup.

use std::collections::BTreeMap;

use fastrand::Rng;

const NAMES: [&str; 7] = ["db", "db", "DB", "db.x", "db.x.y", "db.", "db.x."];
const HOSTNAMES: [&str; 3] = ["node", "node.a.test", "node.c.test"];
const HOSTS_LINES: [&str; 5] = [
    "127.9.0.1 db",
    "fd09::1\tother DB # db.x",
    "# 127.9.0.2 db",
    "nonsense db",
    "127.9.0.3 db.a.test db.x.y",
];

/// The addresses of servers that work, in several notations.
const WORKING_NAMESERVERS: [&str; 9] = [
    "127.0.0.1",
    "127.0.0.2",
    "127.2",
    "0x7f.0.0.02",
    "2130706434",
    "::1",
    "0:0::1%lo",
    "fe80::53%lo",
    "fe80::53%1",
];
/// The server with the case's fault, and an address without a server.
const FAILING_NAMESERVERS: [&str; 2] = ["127.0.0.3", "127.0.0.4"];
const INVALID_NAMESERVERS: [&str; 7] =
    ["ns.test", "127.0.0.2:53", "127.0.0.2,", "127.0.0.2#x", "127.0.0.258", "[::1]", "127.0.0.2."];

const DOMAINS: [&str; 9] = ["a.test", "b.test", "c.test", ".a.test", "b.test.", "C.Test", ".", "#", ";x"];
const OPTIONS: [&str; 29] = [
    "ndots:0",
    "ndots:1",
    "ndots:2",
    "ndots:3",
    "ndots:99",
    "ndots: 2",
    "ndots:2x",
    "ndots:x",
    "ndots",
    "ndots=2",
    "timeout:20",
    "timeout:99",
    "attempts:1",
    "attempts:9",
    "rotate",
    "use-vc",
    "edns0",
    "edns0,",
    "EDNS0",
    "no-tld-query",
    "no_tld_query",
    "no-aaaa",
    "single-request",
    "single-request-reopen",
    "trust-ad no-reload",
    "inet6 debug",
    "no-check-names",
    "#",
    "unknown:1",
];
const ODD_LINES: [&str; 13] = [
    "",
    "# nameserver 127.0.0.3",
    ";search c.test",
    " nameserver 127.0.0.2",
    "\tsearch c.test",
    "Nameserver 127.0.0.2",
    "nameserver127.0.0.2",
    "nameserver",
    "search ",
    "domain",
    "sortlist 127.1.0.0/255.255.0.0 nonsense",
    "lookup file bind",
    "größe",
];

/// How the nameservers respond for a name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Entry {
    Ordinary,
    Ipv4Only,
    Ipv6Only,
    NoData,
    ServerFailure,
    Silent,
    /// This many addresses in one datagram, without the TC bit.
    Many(u8),
    Truncated,
    Chain,
    WithOtherNames,
    UpperCase,
    /// The response follows one with another ID.
    AfterForgery,
    TrailingBytes,
}

const ENTRIES: [Entry; 13] = [
    Entry::Ordinary,
    Entry::Ipv4Only,
    Entry::Ipv6Only,
    Entry::NoData,
    Entry::ServerFailure,
    Entry::Many(22),
    Entry::Many(120),
    Entry::Truncated,
    Entry::Chain,
    Entry::WithOtherNames,
    Entry::UpperCase,
    Entry::AfterForgery,
    Entry::TrailingBytes,
];

/// How one of the nameservers responds for every name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    ServerFailure,
    Refused,
    Lame,
    Silent,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) hostname: &'static str,
    pub(crate) resolv_conf: String,
    pub(crate) hosts: String,
    pub(crate) environment: BTreeMap<&'static str, String>,
    pub(crate) zone: BTreeMap<String, Entry>,
    pub(crate) fault: Option<Fault>,
}

impl Case {
    /// Each timeout costs seconds, so these cases are not generated.
    pub(crate) fn with_timeouts() -> [Case; 3] {
        let case = |name, zone: &[(&str, Entry)]| Case {
            name,
            hostname: "node",
            resolv_conf: "nameserver 127.0.0.3\nsearch a.test b.test\noptions timeout:2 attempts:1\n".into(),
            zone: zone.iter().map(|(name, entry)| ((*name).to_owned(), *entry)).collect(),
            ..Case::default()
        };

        let mut silent_server = case("db", &[("db.a.test", Entry::Ordinary)]);
        silent_server.resolv_conf += "nameserver 127.0.0.2\n";
        silent_server.fault = Some(Fault::Silent);
        [
            silent_server,
            case("db.x", &[("db.x", Entry::Silent), ("db.x.b.test", Entry::Ordinary)]),
            case(
                "db",
                &[("db.a.test", Entry::Silent), ("db.b.test", Entry::Ordinary), ("db", Entry::Ordinary)],
            ),
        ]
    }

    pub(crate) fn generate(random: &mut Rng) -> Case {
        let mut case = Case {
            name: pick(random, &NAMES),
            hostname: pick(random, &HOSTNAMES),
            resolv_conf: resolv_conf(random),
            ..Case::default()
        };
        if random.u8(..8) == 0 {
            case.hosts = several(random, &HOSTS_LINES, "\n") + "\n";
        }
        if random.u8(..6) == 0 {
            case.environment.insert("LOCALDOMAIN", several(random, &DOMAINS, " "));
        }
        if random.u8(..6) == 0 {
            case.environment.insert("RES_OPTIONS", several(random, &OPTIONS, " "));
        }

        let name = case.name.trim_end_matches('.').to_lowercase();
        for domain in ["", ".a.test", ".b.test", ".c.test"] {
            if random.bool() {
                case.zone.insert(format!("{name}{domain}"), pick(random, &ENTRIES));
            }
        }
        case.fault = Some(pick(random, &[Fault::ServerFailure, Fault::Refused, Fault::Lame]));
        case.avoid_known_differences();
        case
    }

    fn avoid_known_differences(&mut self) {
        // glibc does not find `db.` in the hosts file.
        if self.name.ends_with('.') {
            self.hosts.clear();
        }

        // Over TCP, glibc takes an error response as final, and then tries no other nameserver.
        if self.has_option("use-vc") {
            self.fault = None;
            self.zone.retain(|_, entry| !matches!(entry, Entry::ServerFailure));
        }

        // glibc skips the other search domains if the last error response is not SERVFAIL.
        if self.zone.values().any(|entry| matches!(entry, Entry::ServerFailure)) {
            self.fault = Some(Fault::ServerFailure);
        }
    }

    pub(crate) fn has_option(&self, option: &str) -> bool {
        self.environment.values().chain([&self.resolv_conf]).any(|text| text.contains(option))
    }
}

fn resolv_conf(random: &mut Rng) -> String {
    let mut nameservers = Vec::new();
    for _ in 0..random.u8(..5) {
        nameservers.push(pick(random, &WORKING_NAMESERVERS));
    }
    if !nameservers.is_empty() && random.bool() {
        nameservers.insert(random.usize(..=nameservers.len()), pick(random, &FAILING_NAMESERVERS));
    }
    if random.bool() {
        nameservers.insert(random.usize(..=nameservers.len()), pick(random, &INVALID_NAMESERVERS));
    }

    let mut lines = Vec::new();
    for address in nameservers {
        let blank = pick(random, &[" ", "\t", " \t "]);
        lines.push(format!(
            "nameserver{blank}{address}{}",
            pick(random, &["", "", " ", " # x", " 127.0.0.3"])
        ));
    }
    for _ in 0..random.u8(..7) {
        let blank = pick(random, &[" ", "\t", "  "]);
        let line = match random.u8(..6) {
            0 => format!("domain{blank}{}", several(random, &DOMAINS, blank)),
            1 | 2 => format!("search{blank}{}", several(random, &DOMAINS, blank)),
            3 | 4 => format!("options{blank}{}", several(random, &OPTIONS, blank)),
            _ => pick(random, &ODD_LINES).to_owned(),
        };
        lines.insert(random.usize(..=lines.len()), line);
    }
    lines.join("\n") + pick(random, &["", "\n"])
}

fn pick<T: Copy>(random: &mut Rng, choices: &[T]) -> T {
    choices[random.usize(..choices.len())]
}

fn several(random: &mut Rng, choices: &[&str], separator: &str) -> String {
    let count = random.u8(1..=4);
    (0..count).map(|_| pick(random, choices)).collect::<Vec<_>>().join(separator)
}
