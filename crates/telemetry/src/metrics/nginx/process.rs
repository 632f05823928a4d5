//! What the metrics say about the process. Memory and CPU time are known only on Linux.

use std::{env, fs};

/// The unit of the times in `/proc/PID/stat`: `USER_HZ`.
const TICKS_PER_SECOND: f64 = 100.0;

/// The pod's namespace. Empty outside a cluster.
pub(super) fn namespace() -> String {
    env::var("POD_NAMESPACE").unwrap_or_default()
}

/// The pod's name, or else the host's.
pub(super) fn pod() -> String {
    env::var("POD_NAME").unwrap_or_else(|_| rustix::system::uname().nodename().to_string_lossy().into_owned())
}

pub(super) fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = value.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024)
}

pub(super) fn cpu_seconds() -> Option<f64> {
    parse_cpu_seconds(&fs::read_to_string("/proc/self/stat").ok()?)
}

/// The user and system CPU time in the text of `/proc/PID/stat`.
///
/// Source: `proc_pid_stat(5)`. The times are fields 14 and 15. Field 2 is a name in parentheses, which may have spaces.
fn parse_cpu_seconds(stat: &str) -> Option<f64> {
    let (_, from_field_3) = stat.rsplit_once(')')?;

    // The text starts at field 3, so skipping 11 fields leads to field 14.
    let mut times = from_field_3.split_whitespace().skip(11);
    let user: f64 = times.next()?.parse().ok()?;
    let system: f64 = times.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_that_of_user_and_system() {
        assert_eq!(parse_cpu_seconds("1 (a) b) S 4 5 6 7 8 9 10 11 12 13 100 50 16 17"), Some(1.5));
    }
}
