//! The image: its contents, and that `cargo xtask image` and the Containerfile agree on them.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use portcullis_cluster_testing::{
    image::{self, CA_BUNDLE, Config},
    is_possible,
};
use tempfile::TempDir;

/// Any executable will do, because these tests run none.
const BINARY: &str = "/usr/bin/true";

fn containerfile() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/image/Containerfile")
}

/// Runs a shell script in a directory, and returns its output.
fn shell(folder: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-e", "-c", script]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs buildah with its storage in this directory.
fn buildah(folder: &Path, arguments: &str) -> String {
    shell(
        folder,
        &format!("buildah --root \"$PWD/storage\" --runroot \"$PWD/run\" --storage-driver vfs {arguments}"),
    )
}

/// A directory with the image as `ours.tar`.
fn folder_with_image() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let archive = folder.path().join("ours.tar");
    image::write(Path::new(BINARY), Path::new(CA_BUNDLE), image::NAME, &archive).unwrap();
    folder
}

/// Asserts everything that the archive's image holds.
fn assert_contents(archive: &Path) {
    assert_contents_with(archive, Path::new(BINARY));
}

fn assert_contents_with(archive: &Path, binary: &Path) {
    let root = archive.with_extension("root");
    let expected = Config {
        user: "65532:65532".to_owned(),
        env: vec!["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned()],
        entrypoint: vec!["/portcullis".to_owned()],
        cmd: Vec::new(),
    };
    assert_eq!(image::unpack(archive, &root).unwrap(), expected);
    let files = "\
etc drwxr-xr-x 0:0
etc/ssl drwxr-xr-x 0:0
etc/ssl/certs drwxr-xr-x 0:0
etc/ssl/certs/ca-certificates.crt -rw-r--r-- 0:0
portcullis -rwxr-xr-x 0:0
";
    assert_eq!(shell(&root, "find . -mindepth 1 -printf '%P %M %U:%G\\n' | LC_ALL=C sort"), files);
    assert_eq!(shell(&root, "getcap -r ."), "./portcullis cap_net_bind_service=p\n");
    shell(&root, &format!("cmp portcullis {}; cmp .{CA_BUNDLE} {CA_BUNDLE}", binary.display()));
}

/// The build stage needs a registry, so a directory with its results replaces it.
#[test]
fn the_containerfile_and_xtask_give_the_same_contents() {
    if !is_possible() {
        return;
    }
    let folder = folder_with_image();
    let folder = folder.path();
    assert_contents(&folder.join("ours.tar"));

    let text = fs::read_to_string(containerfile()).unwrap();
    let steps = text.lines().filter_map(|line| line.strip_prefix("RUN "));
    let steps: Vec<String> = steps
        .filter(|step| step.ends_with(" /portcullis"))
        .map(|step| step.replace(" /", " stage/"))
        .collect();
    shell(
        folder,
        &format!(
            "install -D {BINARY} target/dist/portcullis; install -D -m 644 {CA_BUNDLE} stage{CA_BUNDLE}"
        ),
    );
    shell(folder, &steps.join("\n"));
    fs::copy(containerfile(), folder.join("target/Containerfile")).unwrap();
    buildah(
        folder,
        "build --pull-never --build-context build=\"$PWD/stage\" --tag oci-archive:theirs.tar target",
    );
    assert_contents(&folder.join("theirs.tar"));
}

#[test]
fn the_archive_can_be_loaded_in_the_formats_of_oci_and_docker() {
    if !is_possible() {
        return;
    }
    for format in ["oci-archive", "docker-archive"] {
        let folder = folder_with_image();
        buildah(folder.path(), &format!("pull --quiet {format}:ours.tar"));
        buildah(folder.path(), &format!("push --quiet {} oci-archive:loaded.tar", image::NAME));
        assert_contents(&folder.path().join("loaded.tar"));
    }
}

#[test]
fn each_architecture_of_an_index_has_those_contents_with_its_own_binary() {
    if !is_possible() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let machines = [("amd64", 62), ("arm64", 183)];
    let binaries = machines.map(|(architecture, machine)| {
        let mut program = fs::read(BINARY).unwrap();
        program[18] = machine; // `e_machine` in the ELF header
        fs::write(folder.join(architecture), program).unwrap();
        folder.join(architecture)
    });
    image::write_index(&binaries, Path::new(CA_BUNDLE), &[], image::NAME, &folder.join("index.tar")).unwrap();
    for (architecture, _) in machines {
        let id = buildah(folder, &format!("pull --quiet --arch {architecture} oci-archive:index.tar"));
        buildah(folder, &format!("push --quiet {} oci-archive:{architecture}.tar", id.trim()));
        assert_contents_with(&folder.join(format!("{architecture}.tar")), &folder.join(architecture));
    }
}

#[test]
fn the_same_inputs_give_the_same_archive() {
    let [first, second] = [folder_with_image(), folder_with_image()]
        .map(|folder| fs::read(folder.path().join("ours.tar")).unwrap());
    assert!(first == second);
}
