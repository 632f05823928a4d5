//! The settings that a pod applies inside its namespaces: sysctls and memory-backed volumes.

use k8s_openapi::api::core::v1::Volume;

use super::PodRun;
use crate::node::{
    sandbox::{SANDBOX_CGROUP, Sandbox},
    tools::{self, ToolError},
    volumes,
};

/// Sets the sysctls and mounts a tmpfs on each `emptyDir` whose medium is `Memory`.
pub(super) async fn configure(run: &PodRun, sandbox: &Sandbox) -> Result<(), ToolError> {
    let cgroup = sandbox.cgroup.child(SANDBOX_CGROUP);
    let security = run.spec.security_context.clone().unwrap_or_default();
    for sysctl in security.sysctls.iter().flatten() {
        // Others would change the host, because the pod has no namespace for them.
        if !sysctl.name.starts_with("net.") {
            return Err(ToolError::failed("sysctl", format!("{} is not supported", sysctl.name)));
        }
        let file = format!("/proc/sys/{}", sysctl.name.replace('.', "/"));
        tools::run(sandbox.enter(&cgroup).args(["tee", &file]), &sysctl.value).await?;
    }
    let options = security.fs_group.map_or("mode=1777".to_owned(), |group| format!("mode=3777,gid={group}"));
    for volume in run.spec.volumes.iter().flatten().filter(|volume| is_in_memory(volume)) {
        let mut mount = sandbox.enter(&cgroup);
        mount.args(["mount", "-t", "tmpfs", "-o", &options, "tmpfs"]);
        tools::run(mount.arg(volumes::host_path_of(volume, run)), "").await?;
    }
    Ok(())
}

fn is_in_memory(volume: &Volume) -> bool {
    volume.empty_dir.as_ref().is_some_and(|empty| empty.medium.as_deref() == Some("Memory"))
}
