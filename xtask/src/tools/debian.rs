//! Debian's packages: root installs them, and any other user unpacks them into the cache.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use portcullis_golang::{cache_folder, lock_directory};

use super::{Tool, find, links};
use crate::process::{self, Failure};

/// Where packages have their programs.
const PROGRAM_DIRECTORIES: [&str; 4] = ["usr/bin", "bin", "usr/sbin", "sbin"];

/// Installs as many of the tools as this user can.
pub(super) fn install(tools: &[&Tool]) -> Result<(), Failure> {
    if find("apt-get").is_none() {
        return Ok(());
    }
    // apt-get fails if another step is running it.
    let _lock = lock_directory(&cache_folder().join("apt")).map_err(Failure::other)?;
    if process::is_root()? {
        return download_and_install(tools, apt_get, &[]);
    }

    let relocatable: Vec<&Tool> = tools.iter().copied().filter(|tool| !tool.relocatable.is_empty()).collect();
    if relocatable.is_empty() {
        return Ok(());
    }
    unpack(&relocatable)?;
    relocatable.iter().flat_map(|tool| tool.relocatable).try_for_each(|file| add_script(file))
}

/// How a user gets the tools that [`install`] has left out.
pub(super) fn instruction(tools: &[&Tool]) -> String {
    let packages = packages(tools).join(" ");
    if find("apt-get").is_some() {
        format!("run `sudo apt-get install {packages}`")
    } else {
        format!("install what Debian has as `{packages}`")
    }
}

fn packages(tools: &[&Tool]) -> Vec<&'static str> {
    tools.iter().map(|tool| tool.package).collect()
}

fn download_and_install(tools: &[&Tool], apt_get: fn() -> Command, options: &[&str]) -> Result<(), Failure> {
    let packages = packages(tools);
    println!("installing {}", packages.join(", "));
    process::run(apt_get().arg("update"))?;
    process::run(apt_get().args(["install", "--yes", "--no-install-recommends"]).args(options).args(packages))
}

fn apt_get() -> Command {
    let mut command = process::command("apt-get", &["-qq"]);
    command.env("DEBIAN_FRONTEND", "noninteractive").stdout(Stdio::null());
    command
}

/// It has its own lists and downloads, but knows the machine's packages, and so fetches only what those lack.
fn unprivileged_apt_get() -> Command {
    let mut command = apt_get();
    command.args(["-o", "Debug::NoLocking=true"]);
    command.arg("-o").arg(format!("Dir::State::Lists={}", home().join("lists").display()));
    command.arg("-o").arg(format!("Dir::Cache={}", home().display()));
    command
}

fn home() -> PathBuf {
    cache_folder().join("debian")
}

fn unpack(tools: &[&Tool]) -> Result<(), Failure> {
    for directory in ["lists/partial", "archives/partial", "root"].map(|name| home().join(name)) {
        fs::create_dir_all(&directory).map_err(Failure::file(&directory))?;
    }
    download_and_install(tools, unprivileged_apt_get, &["--download-only"])?;

    let archives = home().join("archives");
    for entry in fs::read_dir(&archives).map_err(Failure::file(&archives))? {
        let archive = entry.map_err(Failure::file(&archives))?.path();
        if archive.extension().is_some_and(|extension| extension == "deb") {
            process::run(
                process::command("dpkg-deb", &["--extract"]).arg(&archive).arg(home().join("root")),
            )?;
            fs::remove_file(&archive).map_err(Failure::file(&archive))?;
        }
    }
    Ok(())
}

/// Adds a script that runs an unpacked program with the unpacked libraries.
fn add_script(file: &str) -> Result<(), Failure> {
    // Such as `nc.openbsd`, whose usual name comes from the package's installation script.
    let name = file.split('.').next().unwrap_or(file);
    links::add_script(name, &script(&home().join("root"), file))
}

/// The script has no absolute path of the cache, which would need quoting.
fn script(root: &Path, file: &str) -> String {
    let directory = PROGRAM_DIRECTORIES.iter().find(|directory| root.join(directory).join(file).exists());
    let program = match directory {
        Some(directory) => format!("$root/{directory}/{file}"),
        // The machine has Python, and lacked only its modules.
        None => format!("/usr/bin/{file}"),
    };
    let libraries = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
    format!(
        r#"#!/bin/sh
root=${{0%/*}}/../debian/root
export LD_LIBRARY_PATH="$root/usr/{libraries}:$root/{libraries}${{LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}}"
export PYTHONPATH="${{PYTHONPATH:+$PYTHONPATH:}}$root/usr/lib/python3/dist-packages"
exec "{program}" "$@"
"#
    )
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn an_unpacked_program_gets_its_arguments_and_libraries_wherever_the_cache_is() {
        let cache = tempfile::Builder::new().prefix("it's a $cache").tempdir().unwrap();
        let root = cache.path().join("debian/root");
        fs::create_dir_all(root.join("bin")).unwrap();
        fs::create_dir_all(cache.path().join("bin")).unwrap();
        symlink(find("printenv").unwrap(), root.join("bin/printenv")).unwrap();
        let file = cache.path().join("bin/printenv");
        fs::write(&file, script(&root, "printenv")).unwrap();

        let mut run = Command::new("sh");
        run.arg(&file).arg("LD_LIBRARY_PATH").env("LD_LIBRARY_PATH", "/mine");

        let root = cache.path().join("bin/../debian/root");
        let libraries = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
        let expected = format!("{0}/usr/{libraries}:{0}/{libraries}:/mine\n", root.display());
        assert_eq!(process::output(&mut run).unwrap(), expected);
    }
}
