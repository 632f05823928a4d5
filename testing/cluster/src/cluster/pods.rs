//! Reaching into running pods: their processes and their network.

use std::{
    fs::{self, File},
    io,
    os::fd::AsFd,
    path::PathBuf,
    thread,
};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::Cluster;
use crate::{Cgroup, Error};

impl Cluster {
    /// The parents of the nodes' cgroups, one in each hierarchy. They are removed with the cluster.
    #[must_use]
    pub fn cgroups(&self) -> &[Cgroup] {
        &self.cgroups
    }

    /// The ID, outside the node, of a container's first process.
    ///
    /// # Errors
    /// If the container in this version of the pod is not running.
    pub fn container_process(&self, pod: &Pod, container: &str) -> Result<i32, Error> {
        let statuses = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
        let status = statuses.into_iter().find(|status| status.name == container);
        let id = status.and_then(|status| status.container_id.as_deref()?.strip_prefix("containerd://"));
        let processes = self.pod_processes(pod).into_iter();
        let found = processes.filter(|(_, cgroup)| id.is_some_and(|id| cgroup.ends_with(id))).min();
        found.map(|(process, _)| process).ok_or_else(|| not_running(pod))
    }

    /// Calls a function on a new thread in the network namespace of a running pod. The sockets that it opens and the
    /// threads that it starts remain there.
    ///
    /// # Errors
    /// If the pod is not running.
    pub fn in_pod_network<T: Send>(
        &self,
        pod: &Pod,
        function: impl FnOnce() -> T + Send,
    ) -> Result<T, Error> {
        let is_pause = |(process, _): &(i32, PathBuf)| {
            fs::read(format!("/proc/{process}/cmdline")).is_ok_and(|line| line == b"/pause\0")
        };
        let (pause, _) =
            self.pod_processes(pod).into_iter().find(is_pause).ok_or_else(|| not_running(pod))?;
        let namespace = format!("/proc/{pause}/ns/net");
        let enter = || -> io::Result<()> {
            Ok(move_into_link_name_space(File::open(&namespace)?.as_fd(), Some(LinkNameSpaceType::Network))?)
        };
        let joined = thread::scope(|scope| scope.spawn(|| enter().map(|()| function())).join());
        joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map_err(Error::file(namespace))
    }

    /// A pod's processes with their cgroups. The kubelet names the cgroup of a pod after its UID.
    fn pod_processes(&self, pod: &Pod) -> Vec<(i32, PathBuf)> {
        let name = format!("pod{}", pod.uid().unwrap_or_default());
        let mut processes = self.cgroups.first().map_or_default(Cgroup::processes);
        processes.retain(|(_, cgroup)| cgroup.parent().is_some_and(|parent| parent.ends_with(&name)));
        processes
    }
}

fn not_running(pod: &Pod) -> Error {
    Error::NotRunning(pod.name_any())
}
