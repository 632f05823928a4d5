//! A node with its own PID and network namespaces, its pods and its agents. The frontends are addresses of the node,
//! whose listeners stand in for kube-proxy.

use std::cell::{Cell, RefCell};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns, unshare};
use rustix::process::{Resource, Rlimit, geteuid, getrlimit, setrlimit};
use tempfile::TempDir;

use crate::agent_process;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) const WEB: &str = "10.96.0.1:80";
pub(crate) const WEB6: &str = "[fd96::1]:80";
pub(crate) const OTHER_PORT: &str = "10.96.0.1:81";
pub(crate) const OTHER_ADDRESS: &str = "10.96.0.2:80";

pub(crate) fn address(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

/// For states of the kernel, which have no event.
#[track_caller]
pub(crate) fn eventually(mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < TIMEOUT, "the condition did not come true");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn on_new_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join().unwrap())
}

pub(crate) struct Network(File);

impl Network {
    fn new() -> Self {
        let network = on_new_thread(|| {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            fs::write("/proc/sys/net/ipv6/conf/default/accept_dad", "0").unwrap();
            Self(File::open("/proc/thread-self/ns/net").unwrap())
        });
        network.shell("ip link set lo up");
        network
    }

    pub(crate) fn enter<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        on_new_thread(|| {
            setns(&self.0, CloneFlags::CLONE_NEWNET).unwrap();
            work()
        })
    }

    pub(crate) fn shell(&self, script: &str) -> String {
        let output = self.enter(|| Command::new("sh").args(["-ec", script]).output().unwrap());
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// The kernel completes a new IPv6 address in the background, even without duplicate address detection. Until it has
    /// a local route, it can neither be bound nor reached.
    fn await_ipv6(&self, address: &str) {
        eventually(|| !self.shell(&format!("ip -6 route show table local {address}")).is_empty());
    }

    pub(crate) fn connect(&self, to: &str) -> TcpStream {
        let stream = self.enter(|| TcpStream::connect_timeout(&address(to), TIMEOUT).unwrap());
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }
}

/// Killed when dropped.
pub(crate) struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) struct Node {
    pub(crate) network: Network,
    pub(crate) services: Vec<TcpListener>,
    /// Process 1. All others end with it, and it ends with the test's process.
    init: Process,
    directory: TempDir,
    cgroup: PathBuf,
    cgroups: RefCell<Vec<PathBuf>>,
    pods: Cell<u8>,
}

impl Node {
    /// `None` if the test is skipped. A test calls this first, because its agents' processes branch off here.
    pub(crate) fn start() -> Option<Self> {
        agent_process::run_if_agent();

        let has_nft = Command::new("nft").arg("--version").output().is_ok();
        let Some(parent) = own_cgroup().filter(|_| geteuid().is_root() && has_nft) else {
            portcullis_workspace::skip::report("needs cgroup v2 and `nft`: run it as root");
            return None;
        };
        // Some tests hold more than 1,024 sockets.
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap();
        let network = Network::new();
        network.shell("for address in 10.96.0.1 10.96.0.2 fd96::1; do ip address add $address dev lo; done");
        network.await_ipv6("fd96::1");
        let bind = |service| network.enter(|| TcpListener::bind(service).unwrap());
        let services = Vec::from([WEB, WEB6, OTHER_PORT, OTHER_ADDRESS].map(bind));
        services.iter().for_each(|service| service.set_nonblocking(true).unwrap());
        let init = Process(network.enter(|| {
            unshare(CloneFlags::CLONE_NEWPID).unwrap();
            Command::new("cat").stdin(Stdio::piped()).spawn().unwrap()
        }));
        let directory = tempfile::Builder::new().prefix("portcullis-mesh-").tempdir().unwrap();
        let cgroup = parent.join(directory.path().file_name().unwrap());
        fs::create_dir(&cgroup).unwrap();
        Some(Self {
            network,
            services,
            init,
            directory,
            cgroup,
            cgroups: RefCell::default(),
            pods: Cell::new(0),
        })
    }

    pub(crate) fn socket(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A pod whose sandbox has a network, but no process yet. The two cgroup drivers take turns.
    pub(crate) fn sandbox(&self) -> Pod {
        let number = self.pods.replace(self.pods.get() + 1);
        let uid = format!("00000000-0000-4000-8000-{number:012x}");
        let cgroup = match number % 2 {
            0 => format!("pod{uid}"),
            _ => format!("kubepods-burstable-pod{}.slice", uid.replace('-', "_")),
        };
        let network = Network::new();
        network.shell(&format!(
            "ip link add eth0 type veth peer name pod{number} netns {}
             ip address add 10.1.{number}.2/24 dev eth0; ip address add fd01:{number}::2/64 dev eth0
             ip link set eth0 up
             ip route add default via 10.1.{number}.1; ip route add default via fd01:{number}::1",
            self.init.0.id()
        ));
        self.network.shell(&format!(
            "ip address add 10.1.{number}.1/24 dev pod{number}; ip address add fd01:{number}::1/64 dev pod{number}
             ip link set pod{number} up"
        ));
        self.network.await_ipv6(&format!("fd01:{number}::1"));
        network.await_ipv6(&format!("fd01:{number}::2"));
        Pod { uid, network, cgroup, processes: Vec::new() }
    }

    pub(crate) fn pod(&self) -> Pod {
        let mut pod = self.sandbox();
        pod.processes.push(self.container(&pod, &pod.network));
        pod
    }

    /// An unprivileged process in the pod's cgroup.
    pub(crate) fn container(&self, pod: &Pod, network: &Network) -> Process {
        let script = "exec setpriv --reuid=65534 sh -c 'echo; exec cat'";
        let mut process = self.spawn(network, &pod.cgroup, script, |_| {});
        BufReader::new(process.0.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
        process
    }

    /// An agent with its own network and cgroup namespaces, which listens at [`Self::socket`].
    pub(crate) fn agent(&self, name: &str) -> Agent {
        let script = "exec unshare --net --cgroup --mount-proc \
            setpriv --bounding-set=-all,+sys_admin,+net_admin,+sys_ptrace \"$0\" \"$@\"";
        Agent(self.spawn(&self.network, name, script, |command| {
            agent_process::append_to(command, &self.socket(name), &self.socket("handover"));
        }))
    }

    fn spawn(
        &self,
        network: &Network,
        cgroup: &str,
        script: &str,
        configure: impl FnOnce(&mut Command),
    ) -> Process {
        let cgroup = self.cgroup.join(cgroup);
        fs::create_dir_all(&cgroup).unwrap();
        let mut command = Command::new("sh");
        command.args(["-ec", &format!("echo 0 > '{}/cgroup.procs'; {script}", cgroup.display())]);
        configure(command.stdin(Stdio::piped()).stdout(Stdio::piped()));
        self.cgroups.borrow_mut().push(cgroup);
        let pids = File::open(format!("/proc/{}/ns/pid", self.init.0.id())).unwrap();
        Process(network.enter(|| {
            setns(&pids, CloneFlags::CLONE_NEWPID).unwrap();
            command.spawn().unwrap()
        }))
    }

    /// The pods whose network namespace still exists, since its end deletes the veth pair.
    pub(crate) fn pod_interfaces(&self) -> usize {
        self.network.shell("ip -oneline link show type veth").lines().count()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        for cgroup in self.cgroups.borrow().iter().chain([&self.cgroup]) {
            let _ = fs::remove_dir(cgroup);
        }
    }
}

fn own_cgroup() -> Option<PathBuf> {
    let mounts = fs::read_to_string("/proc/self/mounts").ok()?;
    let mount = mounts.lines().find(|line| line.split(' ').nth(2) == Some("cgroup2"))?.split(' ').nth(1)?;
    let cgroups = fs::read_to_string("/proc/self/cgroup").ok()?;
    Some(Path::new(mount).join(cgroups.lines().find_map(|line| line.strip_prefix("0::/"))?))
}

pub(crate) struct Pod {
    pub(crate) uid: String,
    pub(crate) network: Network,
    pub(crate) processes: Vec<Process>,
    cgroup: String,
}

impl Pod {
    pub(crate) fn ruleset(&self) -> String {
        self.network.shell("nft list ruleset")
    }
}

pub(crate) struct Agent(Process);

impl Agent {
    pub(crate) fn shut_down(&mut self) {
        self.0.0.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
    }

    pub(crate) fn await_exit(&mut self) {
        eventually(|| self.0.0.try_wait().unwrap().is_some());
        assert_eq!(self.0.0.wait().unwrap().code(), Some(0));
    }

    /// Its open sockets and namespaces.
    pub(crate) fn descriptors(&self) -> usize {
        let entries = fs::read_dir(format!("/proc/{}/fd", self.0.0.id())).unwrap();
        let targets = entries.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
        targets.filter(|target| target.is_relative()).count()
    }
}
