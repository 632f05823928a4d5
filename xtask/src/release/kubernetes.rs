//! What a cluster is installed from: the image, the packaged chart and the manifest.

use std::fs;
use std::path::{Path, PathBuf};

use xtask::process::{self, Failure};
use xtask::tools::{self, HELM, MOZILLA_CAS};

use super::binary::Binary;
use super::{DEFAULT_IMAGE, VERSION, read_replacing};
use crate::dist::licences;
use crate::{cluster_tasks, staging};

/// What `kubectl apply -f deploy/` installs besides `controller.yaml`, which comes first because it has the Namespace.
const MANIFESTS_WITHOUT_IMAGE: [&str; 3] = ["rbac.yaml", "rbac-fleets.yaml", "gateway-class.yaml"];

pub(super) fn image_name(repository: &str) -> String {
    format!("{repository}:{VERSION}")
}

pub(super) fn write_image(binaries: &[Binary], repository: &str, archive: &Path) -> Result<(), Failure> {
    let temporary = staging::directory()?;
    let ca_bundle = temporary.path().join("ca-certificates.crt");
    staging::write(&ca_bundle, &public_cas()?)?;
    let third_party_licences = temporary.path().join(licences::FILE);
    staging::write(&third_party_licences, &licences::text()?)?;
    let mut image = cluster_tasks::command("image")?;
    image.args(["--tag", &image_name(repository)]).arg("--ca-bundle").arg(ca_bundle);
    for licence in [process::root().join("LICENSE"), third_party_licences] {
        image.arg("--licence").arg(licence);
    }
    for binary in binaries {
        image.arg("--binary").arg(&binary.path);
    }
    process::output(image.arg("--output").arg(archive)).map(drop)
}

/// The bundle of a fresh Debian system, as in the Containerfile. This machine's own may have private CAs too.
pub(super) fn public_cas() -> Result<String, Failure> {
    tools::need(&[MOZILLA_CAS])?;
    let directory = tools::path(&MOZILLA_CAS);
    let entries =
        fs::read_dir(&directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = entries.map_err(Failure::file(directory))?;
    paths.sort();
    paths.iter().map(|path| Ok(format!("{}\n", staging::read(path)?.trim_end()))).collect()
}

/// Packages the chart into a directory, with this repository as the default of its image.
pub(super) fn write_chart(repository: &str, directory: &Path) -> Result<(), Failure> {
    let temporary = staging::directory()?;
    let chart = temporary.path().join("portcullis");
    staging::copy(&process::root().join("deploy/helm"), &chart)?;
    let setting = |repository: &str| format!("\n  repository: {repository}\n");
    let values =
        read_replacing(Path::new("deploy/helm/values.yaml"), &setting(DEFAULT_IMAGE), &setting(repository))?;
    staging::write(&chart.join("values.yaml"), &values)?;
    staging::set_mtimes(&chart)?;
    process::output(HELM.command()?.arg("package").arg(chart).arg("--destination").arg(directory)).map(drop)
}

/// The plain manifests for fleets of native proxies, as one file.
pub(super) fn manifest(repository: &str) -> Result<String, Failure> {
    let controller = Path::new("deploy/controller.yaml");
    let mut documents =
        vec![read_replacing(controller, &image_name(DEFAULT_IMAGE), &image_name(repository))?];
    for name in MANIFESTS_WITHOUT_IMAGE {
        documents.push(staging::read(&process::root().join("deploy").join(name))?);
    }
    Ok(format!("# Portcullis {VERSION}. Install the Gateway API's CRDs first.\n{}", documents.join("---\n")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manifest_has_every_file_that_kubectl_applies_from_deploy() {
        let manifest = manifest(DEFAULT_IMAGE).unwrap();
        let entries =
            fs::read_dir(process::root().join("deploy")).unwrap().map(|entry| entry.unwrap().path());
        let files = Vec::from_iter(entries.filter(|path| path.extension() == Some("yaml".as_ref())));
        assert_eq!(files.len(), 1 + MANIFESTS_WITHOUT_IMAGE.len());
        for file in files {
            assert!(manifest.contains(&fs::read_to_string(&file).unwrap()), "{}", file.display());
        }
    }
}
