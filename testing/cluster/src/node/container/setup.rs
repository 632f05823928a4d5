//! Resolves a container's program, environment and mounts.

use std::{collections::BTreeMap, fs, io, path::PathBuf};

use k8s_openapi::api::core::v1::{Container, VolumeMount};
use tokio::time::sleep;

use crate::image::PATH;
use crate::node::{
    dns::ResolvConf,
    environment::{EnvironmentError, environment},
    expansion::expand,
    fields::Addresses,
    images::{Image, Program},
    launch::{Launch, Mount},
    limits::RETRY,
    pod::PodRun,
    runc::{self, Security, SecurityError},
    sandbox::Sandbox,
    state::Phase,
    volumes::{self, Kind},
};

/// Why a container waits.
#[derive(Debug, thiserror::Error)]
enum WaitingReason {
    #[error("no program is configured for image {0:?}")]
    Image(String),
    #[error(transparent)]
    Pull(#[from] crate::Error),
    #[error(transparent)]
    Security(#[from] SecurityError),
    #[error(transparent)]
    Environment(#[from] EnvironmentError),
    #[error("there is no volume {0:?}")]
    Volume(String),
    #[error("cannot write resolv.conf: {0}")]
    ResolvConf(io::Error),
}

impl WaitingReason {
    fn reason(&self) -> &'static str {
        match self {
            Self::Image(_) | Self::Pull(_) => "ErrImagePull",
            Self::Security(_) | Self::Environment(_) | Self::Volume(_) | Self::ResolvConf(_) => {
                "CreateContainerConfigError"
            }
        }
    }
}

/// Waits until the container can start, reporting what is missing in its status.
pub(crate) async fn wait_until_launchable<'a>(
    run: &PodRun,
    sandbox: &Sandbox,
    container: &'a Container,
) -> Launch<'a> {
    let mut inputs = run.inputs.clone();
    loop {
        inputs.mark_unchanged();
        let waiting = match launch(run, sandbox, container).await {
            Ok(launch) => return launch,
            Err(waiting) => waiting,
        };
        run.update_container(&container.name, |record| {
            record.phase = Phase::Waiting { reason: waiting.reason(), message: waiting.to_string() };
        });
        if matches!(waiting, WaitingReason::Pull(_)) || inputs.changed().await.is_err() {
            sleep(RETRY).await;
        }
    }
}

/// The container's program, with its image if it runs under runc.
async fn pull(run: &PodRun, container: &Container) -> Result<(Program, Option<Image>), WaitingReason> {
    let name = container.image.as_deref().unwrap_or_default();
    let program = run.node.images.find(name).ok_or_else(|| WaitingReason::Image(name.to_owned()))?;
    let Some(source) = &program.runc else { return Ok((program.clone(), None)) };
    let image = run.node.image_store.pull(source).await?;
    Ok((Program::from(&image), Some(image)))
}

async fn launch<'a>(
    run: &PodRun,
    sandbox: &Sandbox,
    container: &'a Container,
) -> Result<Launch<'a>, WaitingReason> {
    let (program, image) = pull(run, container).await?;
    let mut variables = BTreeMap::from([
        ("PATH".to_owned(), PATH.to_owned()),
        ("HOME".to_owned(), if image.is_some() { "/" } else { "/root" }.to_owned()),
        ("HOSTNAME".to_owned(), run.name.clone()),
    ]);
    variables.extend(run.node.api_server_env.clone());
    variables.extend(program.env.clone());
    let addresses = Addresses { pod: &sandbox.addresses(&run.node.network), host: &run.node.network.hosts() };
    let pod = run.pod.borrow().clone();
    let environment = environment(container, &pod, addresses, &run.inputs.borrow(), &variables)?;
    let mut mounts = if image.is_some() { resolver_files() } else { run.node.host_mounts.clone() };
    let file = |(path, source): (&String, &PathBuf)| Mount {
        source: source.clone(),
        path: path.clone(),
        options: "bind,ro",
    };
    mounts.extend(program.files.iter().map(file));
    mounts.extend(resolv_conf(run).map_err(WaitingReason::ResolvConf)?);
    mounts.extend(volume_mounts(run, container, &environment)?);
    Ok(Launch {
        command: command(container, &program, &environment),
        runc: image.map(|image| under_runc(run, container, image)).transpose()?,
        cgroup: sandbox.cgroup.child(&container.name),
        mounts,
        environment,
        directory: container.working_dir.as_deref().unwrap_or("/"),
    })
}

fn under_runc(run: &PodRun, container: &Container, image: Image) -> Result<runc::Container, SecurityError> {
    let pod = run.spec.security_context.clone().unwrap_or_default();
    let container_context = container.security_context.clone().unwrap_or_default();
    Ok(runc::Container {
        security: Security::new(&pod, &container_context, &image.config.user)?,
        root: image.root,
        host_pid: run.spec.host_pid == Some(true),
    })
}

/// The node's files for name resolution, which no image has.
fn resolver_files() -> Vec<Mount> {
    let mount = |path: &str| Mount { source: path.into(), path: path.to_owned(), options: "bind,ro" };
    ["/etc/hosts", "/etc/resolv.conf"].map(mount).into_iter().filter(|mount| mount.source.exists()).collect()
}

/// Source: `Container.command` and `Container.args` field documentation.
fn command(container: &Container, program: &Program, variables: &BTreeMap<String, String>) -> Vec<String> {
    let given = |words: &Option<Vec<String>>| -> Option<Vec<String>> {
        let words = words.as_ref().filter(|words| !words.is_empty())?;
        Some(words.iter().map(|word| expand(word, variables)).collect())
    };
    let args = given(&container.args);
    match given(&container.command) {
        Some(command) => [command, args.unwrap_or_default()].concat(),
        None => [program.command.clone(), args.unwrap_or_else(|| program.args.clone())].concat(),
    }
}

/// Writes the pod's resolv.conf and returns its mount, unless the pod uses the node's.
fn resolv_conf(run: &PodRun) -> io::Result<Option<Mount>> {
    let Some(config) = ResolvConf::of_pod(&run.spec, &run.namespace, run.node.cluster_dns) else {
        return Ok(None);
    };
    let source = run.folder.join("resolv.conf");
    // The pod's other containers may be reading it.
    if !source.exists() {
        fs::create_dir_all(&run.folder)?;
        fs::write(&source, config.to_string())?;
    }
    Ok(Some(Mount { source, path: "/etc/resolv.conf".to_owned(), options: "bind,ro" }))
}

/// The mounts of a container's volumes, outer paths first.
fn volume_mounts(
    run: &PodRun,
    container: &Container,
    variables: &BTreeMap<String, String>,
) -> Result<Vec<Mount>, WaitingReason> {
    let mounts = container.volume_mounts.iter().flatten();
    let mounts: Result<Vec<Mount>, WaitingReason> =
        mounts.map(|mount| volume_mount(run, mount, variables)).collect();
    let mut mounts = mounts?;
    mounts.sort_by(|one, other| one.path.cmp(&other.path));
    Ok(mounts)
}

fn volume_mount(
    run: &PodRun,
    mount: &VolumeMount,
    variables: &BTreeMap<String, String>,
) -> Result<Mount, WaitingReason> {
    let missing = || WaitingReason::Volume(mount.name.clone());
    let volume =
        run.spec.volumes.iter().flatten().find(|volume| volume.name == mount.name).ok_or_else(missing)?;
    let kind = volumes::kind(volume).ok_or_else(missing)?;
    let mut source = volumes::host_path_of(volume, run);
    let expanded = mount.sub_path_expr.as_ref().map(|path| expand(path, variables));
    if let Some(path) = expanded.or_else(|| mount.sub_path.clone()).filter(|path| !path.is_empty()) {
        source.push(path);
        if matches!(kind, Kind::Empty | Kind::HostOrCreate(_)) {
            // A missing subPath is created as a directory. If that fails, the mount fails and reports the error.
            _ = fs::create_dir_all(&source);
        }
    }
    let read_only = mount.read_only.unwrap_or_default() || matches!(kind, Kind::Files(_));
    let options = if read_only { "bind,ro" } else { "bind" };
    Ok(Mount { source, path: mount.mount_path.clone(), options })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn command_and_args_override_those_of_the_image() {
        let program =
            Program { command: vec!["echo".into()], args: vec!["image".into()], ..Program::default() };
        let variables = BTreeMap::from([("A".to_owned(), "1".to_owned())]);
        let words = |container: Value| {
            let mut container = container;
            container["name"] = json!("c");
            command(&serde_json::from_value(container).unwrap(), &program, &variables)
        };
        assert_eq!(words(json!({})), ["echo", "image"]);
        assert_eq!(words(json!({"args": ["$(A)"]})), ["echo", "1"]);
        assert_eq!(words(json!({"command": ["sh"]})), ["sh"]);
        assert_eq!(words(json!({"command": ["sh"], "args": ["-c"]})), ["sh", "-c"]);
    }
}
