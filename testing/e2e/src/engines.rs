//! The same manifests served by both engines, side by side.

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use portcullis_testkit::wait_for;
use tempfile::TempDir;

use crate::http::{Connection, Response};
use crate::{Case, Portcullis, echo, files, manifests, ports, program};

/// A data plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// The native proxy.
    Native,
    /// Envoy.
    Envoy,
}

impl Engine {
    /// Both engines.
    pub const ALL: [Engine; 2] = [Engine::Native, Engine::Envoy];

    /// The loopback address of its listeners. The engines share a port, so that one text of manifests serves both.
    #[must_use]
    pub const fn ip(self) -> Ipv4Addr {
        match self {
            Engine::Native => Ipv4Addr::new(127, 0, 0, 1),
            Engine::Envoy => Ipv4Addr::new(127, 0, 0, 2),
        }
    }
}

/// One `portcullis run` process for each engine.
pub struct Engines {
    /// The port that the manifests were written for.
    pub port: u16,
    processes: Vec<(Engine, Portcullis)>,
    folder: TempDir,
}

impl Engines {
    /// Serves these manifests on both engines, together with the Gateway `web`, its listener `http`, and the Service `app`
    /// with an [`echo`] backend. `None` if Envoy is unavailable and the test may be skipped.
    #[must_use]
    pub fn start(yaml: &str) -> Option<Engines> {
        let app = echo::service("app");
        Engines::start_each(
            &Engine::ALL,
            |_| Vec::new(),
            |_, port| manifests::http_gateway(port) + &app + yaml,
        )
    }

    /// Starts these engines, each with its command-line options and its manifests for a free port. `None` if Envoy is among
    /// them and unavailable.
    pub fn start_each<'o>(
        engines: &[Engine],
        options: impl Fn(Engine) -> Vec<&'o str>,
        manifests: impl Fn(Engine, u16) -> String,
    ) -> Option<Engines> {
        Engines::start_binary(program::binary(), engines, options, manifests)
    }

    /// Like [`Self::start_each`], with another binary.
    pub fn start_binary<'o>(
        program: &Path,
        engines: &[Engine],
        options: impl Fn(Engine) -> Vec<&'o str>,
        manifests: impl Fn(Engine, u16) -> String,
    ) -> Option<Engines> {
        let envoy =
            if engines.contains(&Engine::Envoy) { portcullis_envoy::for_test()? } else { PathBuf::new() };
        let mut running =
            Engines { port: ports::free(), processes: Vec::new(), folder: tempfile::tempdir().unwrap() };
        for engine in engines.iter().copied() {
            let (file, ip) = (running.file(engine), engine.ip().to_string());
            fs::write(&file, manifests(engine, running.port)).unwrap();
            let mut arguments: Vec<&OsStr> = vec!["run".as_ref(), file.as_os_str()];
            let mut options = options(engine);
            if !options.contains(&"--workers") {
                options.extend(["--workers", "1"]);
            }
            arguments.extend(["--bind", &ip].into_iter().chain(options).map(OsStr::new));
            if engine == Engine::Envoy {
                arguments.extend(["--envoy".as_ref(), envoy.as_os_str()]);
            }
            running
                .processes
                .push((engine, Portcullis::begin_binary(program, &running.log_file(engine), arguments)));
        }
        running.processes.iter_mut().for_each(|(_, process)| process.wait_until_ready());
        Some(running)
    }

    /// The address of an engine's listener.
    #[must_use]
    pub fn address(&self, engine: Engine) -> SocketAddr {
        SocketAddr::from((engine.ip(), self.port))
    }

    /// An engine's process.
    #[must_use]
    pub fn process(&self, engine: Engine) -> &Portcullis {
        &self.processes.iter().find(|(started, _)| *started == engine).expect("the engine was started").1
    }

    /// The file of manifests that an engine serves.
    #[must_use]
    pub fn file(&self, engine: Engine) -> PathBuf {
        self.folder.path().join(format!("{engine:?}.yaml"))
    }

    /// What an engine has logged so far.
    #[must_use]
    pub fn log(&self, engine: Engine) -> String {
        String::from_utf8_lossy(&fs::read(self.log_file(engine)).unwrap_or_default()).into_owned()
    }

    /// Waits until an engine has logged this text.
    #[track_caller]
    pub fn wait_for_log(&self, engine: Engine, text: &str) {
        files::wait_for_line(&self.log_file(engine), &[text]);
    }

    fn log_file(&self, engine: Engine) -> PathBuf {
        self.folder.path().join(format!("{engine:?}.log"))
    }

    /// Replaces `from` with `to` in the manifests of all engines. [`Engines::eventually`] waits for the effect.
    pub fn replace_in_manifests(&self, from: &str, to: &str) {
        for (engine, _) in &self.processes {
            let text = fs::read_to_string(self.file(*engine)).unwrap();
            assert!(text.contains(from), "the manifests lack {from}");
            files::replace(&self.file(*engine), &text.replace(from, to));
        }
    }

    /// Sends a case's request on a new connection, and checks nothing.
    #[must_use]
    #[track_caller]
    pub fn send(&self, engine: Engine, case: &Case) -> Response {
        let mut connection = Connection::open(self.address(engine)).unwrap();
        let response =
            connection.send(case.request().as_bytes()).and_then(|()| connection.receive(&case.method));
        response.unwrap_or_else(|error| panic!("{engine:?}: {}: {error}", case.name))
    }

    /// Runs the cases in order on each engine, and fails with a list of all mismatches.
    #[track_caller]
    pub fn check(&self, cases: &[Case]) {
        let mut report = String::new();
        for (engine, _) in &self.processes {
            for case in cases.iter().filter(|case| case.applies_to(*engine)) {
                if let Err(mismatches) = case.compare(&self.send(*engine, case)) {
                    let _ = writeln!(report, "{engine:?}: {}: {mismatches}", case.name);
                }
            }
        }
        assert!(report.is_empty(), "\n{report}");
    }

    /// Repeats a case on each engine until it passes.
    #[track_caller]
    pub fn eventually(&self, case: &Case) {
        for (engine, _) in self.processes.iter().filter(|(engine, _)| case.applies_to(*engine)) {
            wait_for(&format!("{engine:?}: {}", case.name), || case.compare(&self.send(*engine, case)));
        }
    }
}

impl Drop for Engines {
    /// Shows the warnings and errors if the test fails.
    fn drop(&mut self) {
        for (engine, _) in self.processes.iter().filter(|_| std::thread::panicking()) {
            let log = self.log(*engine);
            let problems: Vec<&str> = log.lines().filter(|line| !line.contains(" INFO ")).collect();
            eprintln!("--- log of {engine:?}\n{}", problems.join("\n"));
        }
    }
}
