"""Chromium, driven over the pipes of the DevTools protocol."""

import itertools
import json
import select
import subprocess
from dataclasses import dataclass
from threading import Lock
from typing import Any

from frontends import PASSWORD, USER
from processes import TIMEOUT_SECONDS, Workspace


@dataclass
class Visit:
    password_prompts: int
    value: object


class Browser:
    def __init__(self, workspace: Workspace) -> None:
        # Chromium reads commands from descriptor 3, and writes to 4.
        self._process = workspace.start(
            """sh -c 'exec chromium "$@" 3<&0 4>&1 1>&2' sh --remote-debugging-pipe --headless=new"""
            " --no-sandbox --disable-gpu --disable-dev-shm-usage --no-first-run --no-startup-window"
            " --disable-background-networking --disable-component-update --no-proxy-server"
            " '--host-resolver-rules=MAP localhost 127.0.0.1, MAP * ~NOTFOUND'"
            " --ignore-certificate-errors --user-data-dir=chromium",
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        )
        self._ids = itertools.count(1)
        self._unread = b""
        self._session: dict[str, str] = {}
        self._tab = Lock()

        target = self._call("Target.createTarget", url="about:blank")
        self._session = self._call("Target.attachToTarget", flatten=True, **target)
        self._call("Page.enable")
        self._call("Fetch.enable", handleAuthRequests=True)

    def visit(self, url: str, expression: str) -> Visit:
        """Loads a page, enters the password at each prompt, and then evaluates the expression."""
        with self._tab:
            prompts = self._load(url)
            result = self._call("Runtime.evaluate", expression=expression, returnByValue=True)["result"]
            return Visit(prompts, result.get("value", result))

    def _load(self, url: str) -> int:
        credentials = {"response": "ProvideCredentials", "username": USER, "password": PASSWORD}
        prompts = 0
        has_navigated = False
        self._send("Page.navigate", url=url)
        while True:
            match self._receive():
                case {"method": "Fetch.requestPaused", "params": {"requestId": request}}:
                    self._send("Fetch.continueRequest", requestId=request)
                case {"method": "Fetch.authRequired", "params": {"requestId": request}}:
                    prompts += 1
                    self._send("Fetch.continueWithAuth", requestId=request, authChallengeResponse=credentials)
                case {"method": "Page.frameNavigated", "params": {"frame": frame}}:
                    has_navigated = frame["url"] != "about:blank"
                case {"method": "Page.loadEventFired"} if has_navigated:
                    return prompts

    def _call(self, method: str, **params: object) -> dict[str, Any]:
        command_id = self._send(method, **params)
        while True:
            message = self._receive()
            if message.get("id") == command_id:
                if "error" in message:
                    raise AssertionError(f"{method}: {message['error']}")
                return message["result"]

    def _send(self, method: str, **params: object) -> int:
        command_id = next(self._ids)
        command = {"id": command_id, "method": method, "params": params} | self._session
        self._process.child.stdin.write(json.dumps(command).encode() + b"\0")
        return command_id

    def _receive(self) -> dict[str, Any]:
        pipe = self._process.child.stdout
        while b"\0" not in self._unread:
            readable, _, _ = select.select([pipe], [], [], TIMEOUT_SECONDS)
            data = pipe.read(65536) if readable else b""
            if not data:
                raise AssertionError(f"Chromium exited or timed out:\n{self._process.output()}")
            self._unread += data
        message, self._unread = self._unread.split(b"\0", 1)
        return json.loads(message)
