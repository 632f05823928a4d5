//! Keeps a pod's volumes up to date for as long as it runs.

use std::{
    fs, io,
    os::unix::fs::{PermissionsExt, chown},
    path::{Path, PathBuf},
};

use k8s_openapi::api::core::v1::{Pod, Volume};

use super::{Kind, content::Files, files, kind, writing::write};
use crate::node::{
    limits::RETRY,
    pod::{PodRun, Preparation},
    sources::{Inputs, MissingInput},
};

/// Why a volume is not ready.
#[derive(Debug, thiserror::Error)]
enum VolumeError {
    #[error("volume {volume:?}: {cause}")]
    MissingInput { volume: String, cause: MissingInput },
    #[error("volume {volume:?}: {cause}")]
    Write { volume: String, cause: io::Error },
    #[error("volume {0:?} has an unsupported type")]
    Unknown(String),
}

/// A volume of files from the API.
struct ProjectedVolume {
    name: String,
    parts: Vec<super::Projection>,
    folder: PathBuf,
    /// The files last written, so that unchanged content is not written again.
    written: Option<Files>,
    /// Counts the writes, giving each version of the files its own number.
    generation: u64,
}

/// A volume's path on the host.
pub(crate) fn host_path_of(volume: &Volume, run: &PodRun) -> PathBuf {
    match kind(volume) {
        Some(Kind::Host(path)) => path,
        Some(Kind::HostOrCreate(path)) => {
            run.node.host_folder().join(path.strip_prefix("/").unwrap_or(&path))
        }
        _ => run.folder.join("volumes").join(&volume.name),
    }
}

/// Writes the volumes and updates them until dropped. Once they have been complete, they keep their files when a
/// source is deleted.
pub(crate) async fn keep_updated(run: &PodRun) {
    let (mut inputs, mut pod) = (run.inputs.clone(), run.pod.clone());
    let mut volumes = loop {
        match prepare(&pod.borrow(), run) {
            Ok(volumes) => break volumes,
            Err(error) => run.set_preparation(Preparation::Waiting(error.to_string())),
        }
        tokio::time::sleep(RETRY).await;
    };
    let mut was_complete = false;
    loop {
        let (current_inputs, current_pod) =
            (inputs.borrow_and_update().clone(), pod.borrow_and_update().clone());
        match volumes.iter_mut().try_for_each(|volume| volume.update(&current_pod, &current_inputs)) {
            Ok(()) if was_complete => {}
            Ok(()) => {
                was_complete = true;
                run.set_preparation(Preparation::Ready);
            }
            Err(error) if was_complete => {
                tracing::debug!(pod = %run.name, %error, "keeping the previous volume contents");
            }
            Err(error) => run.set_preparation(Preparation::Waiting(error.to_string())),
        }
        tokio::select! {
            changed = inputs.changed() => if changed.is_err() { return },
            changed = pod.changed() => if changed.is_err() { return },
        }
    }
}

/// Creates the directories of the volumes and returns the projected ones.
fn prepare(pod: &Pod, run: &PodRun) -> Result<Vec<ProjectedVolume>, VolumeError> {
    let mut projected = Vec::new();
    for volume in pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()) {
        let folder = host_path_of(volume, run);
        let failed = |cause| VolumeError::Write { volume: volume.name.clone(), cause };
        let create = || create(&folder, fs_group(pod)).map_err(failed);
        match kind(volume) {
            Some(Kind::Host(_)) => {}
            // It belongs to root, whatever the pod's `fsGroup`.
            Some(Kind::HostOrCreate(_)) => fs::create_dir_all(&folder).map_err(failed)?,
            Some(Kind::Empty) => create()?,
            Some(Kind::Files(parts)) => {
                create()?;
                projected.push(ProjectedVolume {
                    name: volume.name.clone(),
                    parts,
                    folder,
                    written: None,
                    generation: 0,
                });
            }
            None => return Err(VolumeError::Unknown(volume.name.clone())),
        }
    }
    Ok(projected)
}

/// Creates a volume's directory, to which any user may write. With an `fsGroup`, its files inherit that group.
fn create(folder: &Path, fs_group: Option<u32>) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    chown(folder, None, fs_group)?;
    fs::set_permissions(folder, fs::Permissions::from_mode(if fs_group.is_some() { 0o2777 } else { 0o777 }))
}

fn fs_group(pod: &Pod) -> Option<u32> {
    pod.spec.as_ref()?.security_context.as_ref()?.fs_group?.try_into().ok()
}

impl ProjectedVolume {
    /// Computes the files from the pod and the API objects in `inputs`, and writes them if they changed.
    fn update(&mut self, pod: &Pod, inputs: &Inputs) -> Result<(), VolumeError> {
        let mut files = files(&self.parts, pod, inputs)
            .map_err(|cause| VolumeError::MissingInput { volume: self.name.clone(), cause })?;
        if fs_group(pod).is_some() {
            files.values_mut().for_each(|file| file.mode |= 0o440);
        }
        if self.written.as_ref() == Some(&files) {
            return Ok(());
        }
        self.generation += 1;
        write(&self.folder, self.generation, &files)
            .map_err(|cause| VolumeError::Write { volume: self.name.clone(), cause })?;
        self.written = Some(files);
        Ok(())
    }
}
