//! Reads manifests from a stream, or from the output of a command that the user gives with `--render`, such as
//! `helm template`.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use portcullis_controller_core::FatalError;
use portcullis_files::limits::MAX_FILE_BYTES;
use portcullis_files::{LoadResult, Loader};

/// The file name that diagnostics show for a command's output.
const OUTPUT_NAME: &str = "(rendered)";

/// The manifests that a command such as `kustomize build` has printed.
pub struct Rendered {
    pub(crate) name: PathBuf,
    pub(crate) bytes: Vec<u8>,
}

impl Rendered {
    /// Runs a command with `sh` in a directory. The command inherits standard error.
    ///
    /// # Errors
    /// A usage error if the command cannot be run, fails, prints nothing, or prints more than a file may have.
    pub fn by_command(command: &str, directory: &Path) -> Result<Rendered, FatalError> {
        let failure = |problem: String| FatalError::usage(format!("the command of --render {problem}"));
        let cannot_run = |error: io::Error| failure(format!("cannot be run: {error}"));

        let mut shell = Command::new("sh");
        shell.args(["-c", command]).current_dir(directory).stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = shell.spawn().map_err(cannot_run)?;

        // `read` stops at the size limit and then closes the pipe. A command that prints too much is ended by that, so
        // `wait` returns.
        let read = child.stdout.take().map(|output| Rendered::read(OUTPUT_NAME.as_ref(), output));
        let status = child.wait().map_err(cannot_run)?;
        let output = read.transpose().map_err(cannot_run)?;

        // Check the size before the exit status. A command that printed too much fails because of the closed pipe,
        // which would mislead.
        if output.as_ref().is_some_and(|output| output.bytes.len() as u64 > MAX_FILE_BYTES) {
            return Err(failure(format!("printed more than {} MiB", MAX_FILE_BYTES >> 20)));
        }
        if !status.success() {
            return Err(failure(format!("failed with {status}")));
        }
        // In a shell pipeline, only the last command's failure shows in the status. Empty output suggests that an
        // earlier one failed.
        match output {
            Some(output) if !output.bytes.trim_ascii().is_empty() => Ok(output),
            _ => Err(failure("printed nothing".to_owned())),
        }
    }

    /// Reads a stream. It stops one byte past the size limit of a file, so that an excess can be told from a full file.
    pub(crate) fn read(name: &Path, stream: impl Read) -> io::Result<Rendered> {
        let mut bytes = Vec::new();
        stream.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
        Ok(Rendered { name: name.to_owned(), bytes })
    }

    /// The objects in the output.
    #[doc(hidden)]
    pub fn load(&self, loader: &Loader, is_for_cluster: bool) -> LoadResult {
        loader.read_output(&self.name, &self.bytes, is_for_cluster)
    }
}
