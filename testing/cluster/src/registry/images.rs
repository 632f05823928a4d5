//! What the registry's images are made from.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Command,
};

use serde::{Deserialize, Serialize};

use crate::{
    Error, conformance, control_plane, controller,
    image::{
        self, Built, CA_BUNDLE, Config, PATH,
        layer::{self, EXECUTABLE},
    },
    programs,
};

/// Tells the loader where the libraries outside its default directories are, such as those of a GCC in `/opt`.
const LOADER_CACHE: &str = "/etc/ld.so.cache";

/// Images by `NAME`, or by `NAME:TAG` for one tag only.
pub type Images = BTreeMap<String, Image>;

/// The source of an image.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Image {
    /// The project's own image with this binary, as `cargo xtask image` makes it. A debug build gets its shared
    /// libraries in a second layer.
    Portcullis(PathBuf),
    /// A substitute for another project's image.
    Programs(Programs),
}

/// Files of this machine, with the shared libraries that they need, and how to run them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Programs {
    /// The files, by their paths in the image. They need not exist before the image is pulled.
    files: BTreeMap<PathBuf, PathBuf>,
    /// Programs that are mounted into its containers, and so need only their libraries.
    mounted_programs: Vec<PathBuf>,
    config: Config,
}

impl Programs {
    /// An image that runs a program as root, from this path.
    pub(crate) fn run(path: &str, program: &Path) -> Self {
        let config = Config { entrypoint: vec![path.to_owned()], ..Config::default() };
        Self { config, ..Self::default() }.file(path, program)
    }

    /// Adds an argument that precedes those of a container.
    pub(crate) fn argument(mut self, argument: &str) -> Self {
        self.config.entrypoint.push(argument.to_owned());
        self
    }

    /// Adds a file at this path.
    pub(crate) fn file(mut self, path: impl Into<PathBuf>, source: &Path) -> Self {
        self.files.insert(path.into(), source.to_owned());
        self
    }

    /// Adds programs from `/usr/bin`.
    pub(crate) fn tools(self, names: &[&str]) -> Self {
        let paths = names.iter().map(|name| Path::new("/usr/bin").join(name));
        paths.fold(self, |image, path| image.file(&path, &path))
    }

    fn build(&self) -> Result<Built, Error> {
        let mut files = self.files.clone();
        for source in self.files.values().chain(&self.mounted_programs) {
            files.extend(libraries(source)?);
        }
        let mut config = self.config.clone();
        config.env.push(format!("PATH={PATH}"));
        let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        Ok(Built::new(vec![layer::of_files(&files, EXECUTABLE)?], architecture, &config))
    }
}

impl From<Programs> for Image {
    fn from(programs: Programs) -> Self {
        Self::Programs(programs)
    }
}

impl Image {
    pub(super) fn build(&self) -> Result<Built, Error> {
        match self {
            Self::Programs(programs) => programs.build(),
            Self::Portcullis(binary) => {
                let libraries = libraries(binary)?;
                let second_layer =
                    if libraries.is_empty() { None } else { Some(layer::of_files(&libraries, EXECUTABLE)?) };
                image::build(binary, Path::new(CA_BUNDLE), second_layer)
            }
        }
    }
}

/// The images of every cluster, and `additions`, which replace those of the same name. Programs that a cluster builds or
/// links later are in the directory `programs`.
pub(crate) fn all_images(programs: &Path, additions: Images) -> Result<Images, Error> {
    let shell_tools = ["bash", "cat", "curl", "dd", "grep", "sh", "sleep", "timeout"];
    let solver = Programs::run("/cert-manager", &programs.join("cert-manager")).argument("acmesolver");
    let mut images = Images::from([
        ("cert-manager-acmesolver".to_owned(), solver.into()),
        ("cluster-dns".to_owned(), Programs::run("/coredns", &programs.join("coredns")).into()),
        (
            "curl".to_owned(),
            Programs::run("/usr/bin/curl", Path::new("/usr/bin/curl")).tools(&shell_tools).into(),
        ),
        ("echo-basic".to_owned(), Programs::run("/echo-basic", &conformance::echo_basic()?).into()),
        ("pause".to_owned(), Programs::run("/pause", &build_pause(programs)?).into()),
        ("portcullis".to_owned(), Image::Portcullis(controller::path())),
    ]);
    images.extend(additions);
    match portcullis_envoy::program() {
        Ok(program) => {
            let envoy = envoy(&program, &images);
            images.entry("envoy".to_owned()).or_insert(envoy.into());
        }
        Err(error) => tracing::warn!(%error, "there is no Envoy for pods"),
    }
    Ok(images)
}

/// A substitute for Envoy's distroless image.
fn envoy(program: &Path, other_images: &Images) -> Programs {
    let mut envoy = Programs::run("/usr/local/bin/envoy", program).file(CA_BUNDLE, Path::new(CA_BUNDLE));
    "65532:65532".clone_into(&mut envoy.config.user);
    // The binary of any release can be the preStop hook.
    for image in other_images.values() {
        if let Image::Portcullis(binary) = image {
            envoy.mounted_programs.push(binary.clone());
        }
    }
    envoy
}

/// Compiles the program of Kubernetes' own pause image into a directory.
fn build_pause(folder: &Path) -> Result<PathBuf, Error> {
    let source = control_plane::sources()?.join("build/pause/linux/pause.c");
    let pause = folder.join("pause");
    programs::output(Command::new("cc").arg("-o").arg(&pause).arg(source))?;
    Ok(pause)
}

/// The shared libraries of a program, each at its own path, and the loader's cache. Other files have none.
fn libraries(program: &Path) -> Result<BTreeMap<PathBuf, PathBuf>, Error> {
    let mut files = image::shared_libraries(program)?;
    if !files.is_empty() && Path::new(LOADER_CACHE).exists() {
        files.push(LOADER_CACHE.into());
    }
    Ok(files.into_iter().map(|file| (file.clone(), file)).collect())
}
