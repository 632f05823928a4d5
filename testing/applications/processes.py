"""Runs servers and clients on loopback, in a temporary folder."""

import os
import pwd
import shlex
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

TIMEOUT_SECONDS = 60
POLL_SECONDS = 0.02


@dataclass
class Process:
    child: subprocess.Popen
    log: Path

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def wait_until(self, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            # Read first, since a process may meet the condition just before it exits.
            has_exited = self.child.poll() is not None
            if condition():
                return
            if has_exited or time.monotonic() > deadline:
                raise AssertionError(f"{self.child.args} exited or timed out:\n{self.output()}")
            time.sleep(POLL_SECONDS)

    def wait_for_output(self, text: str) -> None:
        self.wait_until(lambda: text in self.output())

    def stop(self) -> None:
        self.child.terminate()
        with suppress(subprocess.TimeoutExpired):
            self.child.wait(5)
        with suppress(ProcessLookupError):
            os.killpg(self.child.pid, signal.SIGKILL)
        self.child.wait()


class Workspace(ExitStack):
    """Owns a folder, ports and processes. Commands run in the folder, and are split as by a shell."""

    def __init__(self) -> None:
        super().__init__()
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="applications-")))
        self.folder.chmod(0o755)
        # Nothing else is inherited, so that no program finds the user's proxies or credentials.
        self.environment = {
            "PATH": f"{os.environ['PATH']}:/usr/sbin",
            "HOME": str(self.folder),
            "LANG": "C.UTF-8",
        }

    def port(self) -> int:
        """Reserves a port. A server can still bind it with SO_REUSEADDR, as this socket never listens."""
        reservation = self.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return reservation.getsockname()[1]

    def write(self, name: str, content: str | bytes) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return path

    def unprivileged(self, data_folder: str) -> dict[str, Any]:
        """Creates a folder for a server that refuses to run as root, and returns the options to run it."""
        path = self.folder / data_folder
        path.mkdir()
        if os.getuid() != 0:
            return {}
        nobody = pwd.getpwnam("nobody")
        os.chown(path, nobody.pw_uid, nobody.pw_gid)
        return {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}

    def attempt(self, command: str, **options: Any) -> subprocess.CompletedProcess[str]:
        options = {"cwd": self.folder, "env": self.environment, "timeout": TIMEOUT_SECONDS} | options
        return subprocess.run(shlex.split(command), capture_output=True, text=True, check=False, **options)

    def run(self, command: str, **options: Any) -> str:
        """Returns the output of a command that must succeed."""
        result = self.attempt(command, **options)
        if result.returncode != 0:
            raise AssertionError(f"{command} exited with {result.returncode}:\n{result.stderr}")
        return result.stdout

    def start(self, command: str, **options: Any) -> Process:
        with tempfile.NamedTemporaryFile("a", dir=self.folder, suffix=".log", delete=False) as log:
            options = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log} | options
            child = subprocess.Popen(
                shlex.split(command), cwd=self.folder, env=self.environment, start_new_session=True, **options
            )
        process = Process(self.enter_context(child), Path(log.name))
        self.callback(process.stop)
        return process

    def responds(self, port: int, path: str) -> bool:
        return self.attempt(f"curl --fail http://127.0.0.1:{port}{path}").returncode == 0
