"""Runs the configuration of docs/tasks/waf.md with Debian's ModSecurity, on both engines.

PORTCULLIS_PROGRAM and PORTCULLIS_ENVOY name the programs.
"""

import contextlib
import http.client
import http.server
import json
import os
import re
import socket
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path
from string import Template
from urllib.parse import urlencode

HERE = Path(__file__).resolve().parent
PAGE = (HERE / "../../docs/tasks/waf.md").read_text()
RULES, NGINX, POLICY, ANNOTATIONS = re.findall(r"```\w+\n(.*?)```", PAGE, re.DOTALL)
BODY_LIMIT = int(re.search(r"maxRequestBytes: (\d+)", POLICY)[1])
TIMEOUT = 60

XSS = "<script>alert(1)</script>"
XSS_QUERY = urlencode({"q": XSS})
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
JSON = {"Content-Type": "application/json"}
WEBSOCKET = {"Connection": "Upgrade", "Upgrade": "websocket"}
OWN_RULE = """
SecRule REQUEST_URI "@streq /not-from-loopback" "id:2,phase:1,deny,status:403,chain"
SecRule REQUEST_HEADERS:X-Forwarded-For "@beginsWith 127.0.0.1" "t:none"
"""


class Backend(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.bodies.append(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode())
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_POST = do_PUT = do_GET

    def log_message(self, *_):
        pass


def free_ports(count):
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [each.getsockname()[1] for each in sockets]


def stop(process):
    process.terminate()
    process.wait(TIMEOUT)


class Native(unittest.TestCase):
    engine_options = ()

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # Under root, nginx's workers run as nobody.
        self.folder.chmod(0o755)
        self.log = self.folder / "log"

        self.backend = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Backend))
        self.backend.bodies = []
        threading.Thread(target=self.backend.serve_forever).start()
        self.addCleanup(self.backend.shutdown)

        self.port, waf_port, allow_port = free_ports(3)
        self.waf = self.start_waf(waf_port, allow_port)
        self.start_gateway(waf_port)

    def start(self, port, *command):
        with self.log.open("a") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        self.addCleanup(stop, process)

        deadline = time.monotonic() + TIMEOUT
        while process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                if self.send(port, "route.test", "GET", "/") == 200:
                    return process
            time.sleep(0.1)
        self.fail(f"{command[0]} does not serve:\n{self.log.read_text()}")

    def start_waf(self, port, allow_port):
        local = {
            "8080": f"127.0.0.1:{port}",
            "8081": allow_port,
            "/tmp": self.folder,
            "/etc/waf": self.folder,
        }
        config = self.folder / "nginx.conf"
        config.write_text(re.sub("|".join(local), lambda found: str(local[found[0]]), NGINX))
        (self.folder / "rules.conf").write_text(RULES + OWN_RULE)
        return self.start(port, "/usr/sbin/nginx", "-c", config)

    def start_gateway(self, waf_port):
        template = Template((HERE / "gateway.yaml.in").read_text())
        ports = {"port": self.port, "waf_port": waf_port, "app_port": self.backend.server_port}
        manifests = self.folder / "gateway.yaml"
        manifests.write_text(template.substitute(ports, policy=POLICY, annotations=ANNOTATIONS))
        options = [
            "--bind=127.0.0.1",
            "--admin=off",
            "--workers=1",
            "--drain-timeout=1s",
            *self.engine_options,
        ]
        self.start(self.port, os.environ["PORTCULLIS_PROGRAM"], "run", manifests, *options)

    def send(self, port, host, method, path, headers=None, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)) as client:
            client.request(method, path, body, {"Host": host, **(headers or {})})
            return client.getresponse().status

    def expect(self, status, method, path, headers=None, body=None, hosts=("ingress.test", "route.test")):
        """Asserts the status, and that the backend gets the request, whole, only if that is 200."""
        for host in hosts:
            with self.subTest(host=host, method=method, path=path, headers=headers):
                self.backend.bodies.clear()
                self.assertEqual(self.send(self.port, host, method, path, headers, body), status)
                self.assertEqual(self.backend.bodies, [body or ""] if status == 200 else [])

    def test_ordinary_requests_pass(self):
        self.expect(200, "GET", "/?q=shoes", {"Cookie": "theme=dark"})
        self.expect(200, "POST", "/", FORM, "q=shoes")
        self.expect(200, "PUT", "/", JSON, json.dumps({"q": "shoes"}))

    def test_the_core_rule_set_denies(self):
        self.expect(403, "GET", f"/?{XSS_QUERY}")
        self.expect(403, "GET", f"/?{XSS_QUERY}", WEBSOCKET)
        self.expect(403, "GET", "/", {"User-Agent": XSS})
        self.expect(403, "POST", "/", FORM, XSS_QUERY)
        self.expect(403, "POST", "/chunked", FORM, [XSS_QUERY.encode()])
        self.expect(403, "POST", "/", JSON, json.dumps({"q": XSS}))

    def test_an_appended_rule_sees_the_clients_address(self):
        self.expect(403, "GET", "/not-from-loopback", {"X-Forwarded-For": "192.0.2.1"})

    def test_a_body_is_checked_to_its_end_or_refused(self):
        self.expect(200, "POST", "/", JSON, json.dumps({"q": "shoes"}).rjust(BODY_LIMIT))
        self.expect(403, "POST", "/", JSON, json.dumps({"q": XSS}).rjust(BODY_LIMIT))
        self.expect(413, "POST", "/", JSON, json.dumps({"q": "shoes"}).rjust(BODY_LIMIT + 1))

    def test_a_routes_policy_keeps_the_waf_only_if_merged(self):
        self.expect(200, "GET", f"/replaced?{XSS_QUERY}", hosts=["route.test"])
        self.expect(403, "GET", f"/merged?{XSS_QUERY}", hosts=["route.test"])

    def test_fails_closed_while_the_waf_is_down(self):
        stop(self.waf)
        self.expect(503, "GET", "/")


class Envoy(Native):
    engine_options = ("--envoy", os.environ["PORTCULLIS_ENVOY"])
