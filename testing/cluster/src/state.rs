//! The on-disk state of clusters, one directory each, through which other processes find them.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::PathBuf,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use crate::{
    Cgroup, Error,
    network::{Network, Networking},
    processes::ProcessId,
};

/// The timeout for killed processes to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A cluster's record: its resources and its owner.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The cluster's number.
    pub(crate) number: u8,
    pub(crate) networking: Networking,
    /// The parents of its nodes' cgroups.
    pub(crate) cgroups: Vec<Cgroup>,
    /// The process responsible for removing the cluster; `None` if it was left running.
    pub(crate) owner: Option<ProcessId>,
    /// The control plane and the node, by name.
    pub(crate) processes: BTreeMap<String, ProcessId>,
}

impl Record {
    /// Whether the cluster is still in use.
    fn is_alive(&self) -> bool {
        match &self.owner {
            Some(owner) => owner.is_alive(),
            None => self.processes.values().any(ProcessId::is_alive),
        }
    }

    pub(crate) fn network(&self) -> Network {
        Network::numbered(self.number).with(self.networking)
    }
}

/// The names of all clusters, sorted.
///
/// # Errors
/// When their folder cannot be read.
pub fn names() -> Result<Vec<String>, Error> {
    let root = clusters_folder();
    if !root.exists() {
        return Ok(Vec::new());
    }
    let entries = fs::read_dir(&root).map_err(Error::file(&root))?.flatten();
    let folders = entries.filter(|entry| entry.path().is_dir());
    let mut names: Vec<String> = folders.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    Ok(names)
}

/// The folder of a cluster.
pub(crate) fn folder(name: &str) -> PathBuf {
    clusters_folder().join(name)
}

/// Creates a cluster's directory, network and record, after a [`sweep`]. Also returns its cgroups, which do not exist yet.
pub(crate) fn claim(
    name: &str,
    owner: ProcessId,
    networking: Networking,
) -> Result<(Network, Vec<Cgroup>), Error> {
    let _lock = lock()?;
    sweep_locked()?;
    if read(name).is_some() {
        return Err(Error::Taken(name.to_owned()));
    }
    let folder = folder(name);
    fs::create_dir(&folder).map_err(Error::file(&folder))?;
    let network = Network::create(networking)?;
    let parents = Cgroup::parents().map_err(Error::file("/proc/self/cgroup"))?;
    let cgroups: Vec<Cgroup> = parents.iter().map(|parent| parent.child(&network.name())).collect();
    let record = Record {
        number: network.number(),
        networking,
        cgroups: cgroups.clone(),
        owner: Some(owner),
        processes: BTreeMap::new(),
    };
    write(name, &record)?;
    Ok((network, cgroups))
}

/// Cleans up after crashes. Removes clusters whose owner has exited, detached clusters with no running process (as
/// after a reboot), and networks without a record.
///
/// # Errors
/// When something cannot be removed.
pub fn sweep() -> Result<(), Error> {
    let _lock = lock()?;
    sweep_locked()
}

fn sweep_locked() -> Result<(), Error> {
    let mut recorded = Vec::new();
    for name in names()? {
        match read(&name) {
            Some(record) if record.is_alive() => recorded.push(record.number),
            _ => remove_locked(&name)?,
        }
    }
    for network in Network::all()?.into_iter().filter(|network| !recorded.contains(&network.number())) {
        kill_processes(network)?;
        network.remove()?;
    }
    Ok(())
}

/// A cluster's record, if it exists.
pub(crate) fn read(name: &str) -> Option<Record> {
    serde_json::from_slice(&fs::read(folder(name).join(RECORD)).ok()?).ok()
}

/// Writes a cluster's record atomically.
pub(crate) fn write(name: &str, record: &Record) -> Result<(), Error> {
    let path = folder(name).join(RECORD);
    let temporary = path.with_extension("new");
    let text = serde_json::to_vec_pretty(record).unwrap_or_default();
    fs::write(&temporary, text).map_err(Error::file(&temporary))?;
    fs::rename(&temporary, &path).map_err(Error::file(&path))
}

/// Kills a cluster's processes and removes its network, cgroups and directory, if they exist. Mounts are private to
/// the nodes and disappear with them.
///
/// # Errors
/// When something cannot be removed.
pub fn remove(name: &str) -> Result<(), Error> {
    let _lock = lock()?;
    remove_locked(name)
}

fn remove_locked(name: &str) -> Result<(), Error> {
    let folder = folder(name);
    if let Some(record) = read(name) {
        record.processes.values().for_each(ProcessId::kill);
        if record.network().exists()? {
            kill_processes(record.network())?;
            record.network().remove()?;
        }
        for cgroup in &record.cgroups {
            cgroup.remove().map_err(Error::file(cgroup.path()))?;
        }
    }
    match fs::remove_dir_all(&folder) {
        Err(cause) if cause.kind() != std::io::ErrorKind::NotFound => Err(Error::file(&folder)(cause)),
        _ => Ok(()),
    }
}

/// Kills every process in the network namespace, including the components' children. Pods die with the node.
fn kill_processes(network: Network) -> Result<(), Error> {
    let start = Instant::now();
    loop {
        let remaining = network.processes()?;
        if remaining.is_empty() || start.elapsed() > EXIT_TIMEOUT {
            return Ok(());
        }
        for pid in remaining.into_iter().filter_map(Pid::from_raw) {
            // It may have exited just now, which is fine.
            let _ = kill_process(pid, Signal::KILL);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// A lock that serialises creating and removing clusters among processes.
fn lock() -> Result<File, Error> {
    let root = clusters_folder();
    fs::create_dir_all(&root).map_err(Error::file(&root))?;
    let path = root.join("lock");
    let file = File::create(&path).map_err(Error::file(&path))?;
    file.lock().map_err(Error::file(&path))?;
    Ok(file)
}

fn clusters_folder() -> PathBuf {
    portcullis_golang::cache_folder().join("clusters")
}

const RECORD: &str = "cluster.json";
