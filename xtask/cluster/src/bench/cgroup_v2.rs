//! `cargo xtask bench cgroup-v2`: runs `testing/bench/cgroup-v2/init.sh` on Debian's kernel under qemu. Only cgroups v2
//! hold socket buffers against a memory limit, and the host may have version 1.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use xtask::process::{self, Failure};
use xtask::tools::{self, BUSYBOX, QEMU_SYSTEM};

use super::certificate::self_signed;
use super::harness::{Harness, source, write};
use super::site::Key;

/// It depends on the package of the current kernel.
const KERNEL_METAPACKAGE: &str = "linux-image-cloud-amd64";
/// The machine has no network but its loopback. It is emulated, because the KVM of some virtual hosts starts the guest,
/// and then stops it for good at an instruction that it cannot handle.
const MACHINE: &str = "-accel tcg -cpu max -smp 2 -m 4G -nic none -display none -serial stdio -no-reboot";
const KERNEL_OPTIONS: &str = "console=ttyS0 quiet panic=-1 mitigations=off rdinit=/init.sh";
const TIMEOUT: &str = "40m";

/// Adds the programs' shared libraries to the current folder, and prints it as an archive.
const PACK: &str = "ldd load portcullis 2>&1 | grep -o '/[^ ]*' | sort -u | xargs -r cp --parents -t .
find . | ./busybox cpio -o -H newc";

/// The host of the tenant whose clients stall, as in `site.yaml`.
const NOISY_HOST: &str = "noisy.overload.test";

/// The last line of `init.sh`.
const PASSED: &str = "cgroup-v2: passed";

pub(super) fn run() -> Result<(), Failure> {
    if std::env::consts::ARCH != "x86_64" {
        return Err(Failure::Missing("needs an x86-64 machine".to_owned()));
    }
    tools::need(&[QEMU_SYSTEM, BUSYBOX])?;
    let harness = Harness::new(false)?;
    let folder = tempfile::tempdir().map_err(Failure::other)?;

    let mut qemu = process::command("timeout", &["--foreground", TIMEOUT]);
    qemu.arg(tools::path(&QEMU_SYSTEM)).args(MACHINE.split(' ')).args(["-append", KERNEL_OPTIONS]);
    qemu.arg("-kernel").arg(download_kernel(folder.path())?);
    qemu.arg("-initrd").arg(build_initramfs(&harness, folder.path())?);
    let mut machine = process::spawn(qemu.stdin(Stdio::null()).stdout(Stdio::piped()))?;

    let console = machine.stdout.take().into_iter().flat_map(|output| BufReader::new(output).lines());
    let mut has_passed = false;
    for line in console.map_while(Result::ok) {
        println!("{line}");
        has_passed |= line == PASSED;
    }
    process::wait(machine, &qemu)?;
    if has_passed { Ok(()) } else { Err(Failure::other("the run in the virtual machine did not pass")) }
}

/// Unpacks the kernel without installing it.
fn download_kernel(folder: &Path) -> Result<PathBuf, Failure> {
    let mut list = process::command("apt-cache", &["depends", KERNEL_METAPACKAGE]);
    let dependencies = process::output(list.env("LC_ALL", "C"))?;
    let version = dependencies.lines().find_map(|line| line.trim().strip_prefix("Depends: linux-image-"));
    let version = version.ok_or_else(|| Failure::Missing(format!("needs Debian's {KERNEL_METAPACKAGE}")))?;

    let script = r#"apt-get -qq download "linux-image-$1"; dpkg-deb --extract ./*.deb kernel"#;
    process::run(Command::new("sh").args(["-ec", script, "sh", version]).current_dir(folder))?;
    Ok(folder.join(format!("kernel/boot/vmlinuz-{version}")))
}

fn build_initramfs(harness: &Harness, folder: &Path) -> Result<PathBuf, Failure> {
    let root = folder.join("root");
    fs::create_dir(&root).map_err(Failure::file(&root))?;
    for (name, original) in [
        ("busybox", Path::new("/bin/busybox")),
        ("portcullis", &harness.portcullis),
        ("load", &harness.load),
        ("init.sh", &source("cgroup-v2/init.sh")),
        ("site.yaml", &source("cgroup-v2/site.yaml")),
    ] {
        fs::copy(original, root.join(name)).map_err(Failure::file(original))?;
    }
    write(root.join("secret.yaml"), self_signed(NOISY_HOST, Key::P256).secret("noisy"))?;

    let archive = folder.join("initramfs");
    let mut pack = Command::new("sh");
    pack.args(["-ec", PACK]).current_dir(&root);
    process::run(pack.stdout(File::create(&archive).map_err(Failure::file(&archive))?))?;
    Ok(archive)
}
