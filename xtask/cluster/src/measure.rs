//! CPU and memory usage of a process and its children, read from `/proc`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A snapshot of the counters of all threads. They are kept per thread, so that a thread's exit does not reduce the
/// total.
#[derive(Debug)]
pub(crate) struct CpuSnapshot(BTreeMap<PathBuf, Counters>);

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Counters {
    nanoseconds: u64,
    user_ticks: u64,
    system_ticks: u64,
}

/// CPU time between two readings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Cpu {
    /// User and system time, as measured by the scheduler.
    pub(crate) total: Duration,
    /// The part in user mode, from 0 to 1. The kernel only samples this, some hundred times a second.
    pub(crate) user_share: f64,
}

impl CpuSnapshot {
    pub(crate) fn of(pid: u32) -> CpuSnapshot {
        let counters = |thread: PathBuf| {
            let counters = Counters::parse(&read(&thread, "schedstat"), &read(&thread, "stat"))?;
            Some((thread, counters))
        };
        CpuSnapshot(with_children(pid).into_iter().flat_map(threads).filter_map(counters).collect())
    }

    pub(crate) fn since(&self, earlier: &CpuSnapshot) -> Cpu {
        let increase = |counter: fn(&Counters) -> u64| -> u64 {
            let before = |thread| earlier.0.get(thread).map_or(0, counter);
            self.0.iter().map(|(thread, now)| counter(now).saturating_sub(before(thread))).sum()
        };
        let (user, system) = (increase(|it| it.user_ticks), increase(|it| it.system_ticks));
        Cpu {
            total: Duration::from_nanos(increase(|it| it.nanoseconds)),
            user_share: user as f64 / (user + system).max(1) as f64,
        }
    }
}

impl Counters {
    /// Ticks are fields 14 and 15 of `stat`; the program's name, field 2, may hold spaces and ends at the last `)`.
    fn parse(schedstat: &str, stat: &str) -> Option<Counters> {
        let mut ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
        Some(Counters {
            nanoseconds: schedstat.split_whitespace().next()?.parse().ok()?,
            user_ticks: ticks.next()?.parse().ok()?,
            system_ticks: ticks.next()?.parse().ok()?,
        })
    }
}

/// The steal time of all CPUs since boot: how long the hypervisor has kept them from running.
pub(crate) fn steal_time() -> Duration {
    parse_steal_time(&read(Path::new("/proc"), "stat")).unwrap_or_default()
}

/// It is the eighth number, in hundredths of a second.
fn parse_steal_time(stat: &str) -> Option<Duration> {
    Some(Duration::from_millis(10 * stat.split_whitespace().nth(8)?.parse::<u64>().ok()?))
}

/// Resident memory, in millions of bytes.
pub(crate) fn resident(pid: u32) -> f64 {
    memory(pid, "status", "VmRSS:")
}

/// The highest resident memory so far, in millions of bytes.
pub(crate) fn peak_resident(pid: u32) -> f64 {
    memory(pid, "status", "VmHWM:")
}

/// Resident memory without mapped files, whose pages come and go with the page cache. In millions of bytes.
pub(crate) fn anonymous_resident(pid: u32) -> f64 {
    memory(pid, "status", "RssAnon:")
}

/// Like [`anonymous_resident`], but a page that forked processes share counts once.
pub(crate) fn anonymous_proportional(pid: u32) -> f64 {
    memory(pid, "smaps_rollup", "Pss_Anon:")
}

/// The CPU time so far, in steps of 10 ms. Unlike a [`CpuSnapshot`], it includes children that have ended.
pub(crate) fn cumulative_cpu(pid: u32) -> Duration {
    // Fields 14 to 17: user and system time, of the process and of the children that it has waited for.
    let ticks = |pid: u32| -> Option<u64> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let fields = stat.rsplit_once(')')?.1.split_whitespace();
        fields.skip(11).take(4).map(|field| field.parse::<u64>().ok()).sum()
    };
    Duration::from_millis(10 * with_children(pid).into_iter().filter_map(ticks).sum::<u64>())
}

/// The number of open file descriptors.
pub(crate) fn open_files(pid: u32) -> usize {
    with_children(pid).into_iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd"))).flatten().count()
}

fn memory(pid: u32, file: &str, field: &str) -> f64 {
    let kibibytes = |pid: u32| {
        let status = fs::read_to_string(format!("/proc/{pid}/{file}")).ok()?;
        let line = status.lines().find(|line| line.starts_with(field))?;
        line.split_whitespace().nth(1)?.parse::<f64>().ok()
    };
    with_children(pid).into_iter().filter_map(kibibytes).sum::<f64>() * 1024.0 / 1e6
}

fn with_children(pid: u32) -> Vec<u32> {
    let mut pids = vec![pid];
    for thread in threads(pid) {
        pids.extend(read(&thread, "children").split_whitespace().filter_map(|pid| pid.parse::<u32>().ok()));
    }
    pids
}

fn threads(pid: u32) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn read(thread: &Path, file: &str) -> String {
    fs::read_to_string(thread.join(file)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counters(nanoseconds: u64, user_ticks: u64, system_ticks: u64) -> Counters {
        Counters { nanoseconds, user_ticks, system_ticks }
    }

    #[test]
    fn steal_time_is_that_of_all_cpus() {
        let stat = "cpu  1 2 3 4 5 6 7 80 9 10\ncpu0 1 2 3 4 5 6 7 40 9 10";
        assert_eq!(parse_steal_time(stat), Some(Duration::from_millis(800)));
    }

    #[test]
    fn a_name_may_hold_spaces_and_brackets() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 90 0 0 0 12 34 0 0 20";
        assert_eq!(Counters::parse("4567 89 3", stat), Some(counters(4567, 12, 34)));
    }

    #[test]
    fn threads_may_come_and_go() {
        let before =
            CpuSnapshot([("stays".into(), counters(10, 1, 1)), ("goes".into(), counters(900, 9, 9))].into());
        let after =
            CpuSnapshot([("stays".into(), counters(40, 2, 3)), ("comes".into(), counters(5, 0, 1))].into());
        assert_eq!(after.since(&before), Cpu { total: Duration::from_nanos(35), user_share: 0.25 });
    }
}
