"""The ways to reach an application: directly, through nginx, and through Portcullis on both engines."""

import base64
import hashlib
import os
import shlex
from dataclasses import dataclass
from pathlib import Path
from string import Template

from processes import Workspace

PORTCULLIS = shlex.quote(os.path.abspath(os.environ["PORTCULLIS_PROGRAM"]))
ENVOY = shlex.quote(os.path.abspath(os.environ["PORTCULLIS_ENVOY"]))
ENGINES = {"native": "", "envoy": f"--envoy {ENVOY}"}

USER = "ann"
PASSWORD = "correct-horse"
HTPASSWD = f"{USER}:{{SHA}}{base64.b64encode(hashlib.sha1(PASSWORD.encode()).digest()).decode()}"
UPLOAD_LIMIT_BYTES = 16_000_000


@dataclass(frozen=True)
class Application:
    port: int
    # Another path than the application's, if its clients cannot send a password.
    password_path: str = "/"
    password_host: str = "localhost"
    uses_grpc: bool = False


@dataclass(frozen=True)
class Frontend:
    name: str
    port: int
    has_tls: bool = True

    @property
    def url(self) -> str:
        return f"{'https' if self.has_tls else 'http'}://localhost:{self.port}"


def render(workspace: Workspace, template: str, folder: str, **values: object) -> Path:
    """Fills in a file of config/. Other variables stay, since nginx has the same syntax for its own."""
    text = (Path(__file__).parent / "config" / template).read_text()
    return workspace.write(f"{folder}/{template}", Template(text).safe_substitute(values))


def create_certificate(workspace: Workspace) -> None:
    """Writes tls.key and the self-signed tls.crt, which clients trust."""
    workspace.run(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt"
        " -subj /CN=localhost -addext subjectAltName=DNS:localhost,DNS:www.localhost,DNS:other.localhost"
    )
    workspace.environment["SSL_CERT_FILE"] = str(workspace.folder / "tls.crt")


def http_frontends(workspace: Workspace, application: Application) -> list[Frontend]:
    direct = Frontend("direct", application.port, has_tls=False)
    frontends = [direct, _nginx(workspace, application), _site(workspace, application)]
    for kind in ("route", "ingress"):
        frontends += [_gateway(workspace, application, kind, engine) for engine in ENGINES]
    return frontends


def tcp_frontends(workspace: Workspace, backend_port: int, alpn: str) -> list[Frontend]:
    """Each proxy forwards TCP on one port, and terminates TLS on another."""
    frontends = [Frontend("direct", backend_port, has_tls=False)]
    for proxy in ("nginx", *ENGINES):
        tcp = Frontend(f"tcp-{proxy}", workspace.port(), has_tls=False)
        tls = Frontend(f"tls-{proxy}", workspace.port())
        frontends += [tcp, tls]

        values = {"tcp_port": tcp.port, "tls_port": tls.port, "backend_port": backend_port, "alpn": alpn}
        if proxy == "nginx":
            _start_nginx(workspace, render(workspace, "nginx-stream.conf", ".", **values))
        else:
            _write_manifests(workspace, proxy, ["tcp.yaml"], app_protocol="null", **values)
            _start_portcullis(workspace, proxy, engine=proxy)
    return frontends


def _nginx(workspace: Workspace, application: Application) -> Frontend:
    frontend = Frontend("nginx", workspace.port())
    workspace.write("htpasswd", HTPASSWD)
    forward = "grpc_pass grpc" if application.uses_grpc else "proxy_pass http"
    values = _values(application, frontend)
    _start_nginx(workspace, render(workspace, "nginx.conf", ".", forward=forward, **values))
    return frontend


def _site(workspace: Workspace, application: Application) -> Frontend:
    frontend = Frontend("site", workspace.port())
    backend = f"127.0.0.1:{application.port}"
    common = f"--to {backend} --cert tls.crt --key tls.key"
    ports = f"--http-port {workspace.port()} --https-port {frontend.port}"
    workspace.run(f"{PORTCULLIS} init site --host localhost {common} {ports}")
    workspace.run(f"{PORTCULLIS} init site --host other.localhost {common}")

    site_set = f"{PORTCULLIS} site set --dir site"
    workspace.run(f"{site_set} other.localhost --allow 192.0.2.0/24")
    workspace.run(
        f"{site_set} localhost --allow 127.0.0.1 --www --path /second={backend} --compress --error-pages"
        f" --upload-limit {UPLOAD_LIMIT_BYTES} --rate-limit 10000/minute --timeout 60s"
    )
    password = f"--password {application.password_path} --user {USER}"
    workspace.run(f"{site_set} {application.password_host} {password}", input=f"{PASSWORD}\n")

    if application.uses_grpc:
        # `site` has no option for the backend's protocol.
        manifest = workspace.folder / "site/app.yaml"
        port = "    - name: http\n      port: 80\n"
        manifest.write_text(
            manifest.read_text().replace(port, f"{port}      appProtocol: kubernetes.io/h2c\n")
        )

    _start_portcullis(workspace, "site", engine="native")
    return frontend


def _gateway(workspace: Workspace, application: Application, kind: str, engine: str) -> Frontend:
    frontend = Frontend(f"{kind}-{engine}", workspace.port())
    templates = ["gateway.yaml", f"{kind}.yaml"]
    if application.password_path != "/":
        templates.append(f"{kind}-without-password.yaml")
    _write_manifests(workspace, frontend.name, templates, **_values(application, frontend))
    _start_portcullis(workspace, frontend.name, engine)
    return frontend


def _values(application: Application, frontend: Frontend) -> dict[str, object]:
    return {
        "port": frontend.port,
        "backend_port": application.port,
        "password_host": application.password_host,
        "password_path": application.password_path,
        "htpasswd": HTPASSWD,
        "upload_limit": UPLOAD_LIMIT_BYTES,
        "app_protocol": "kubernetes.io/h2c" if application.uses_grpc else "null",
        "backend_protocol": "GRPC" if application.uses_grpc else "HTTP",
    }


def _write_manifests(workspace: Workspace, folder: str, templates: list[str], **values: object) -> None:
    secret = workspace.run(f"{PORTCULLIS} secret certificate --cert tls.crt --key tls.key")
    workspace.write(f"{folder}/certificate.yaml", secret)
    for template in ("base.yaml", *templates):
        render(workspace, template, folder, **values)


def _start_portcullis(workspace: Workspace, folder: str, engine: str) -> None:
    admin_port = workspace.port()
    options = f"--bind 127.0.0.1 --admin 127.0.0.1:{admin_port} --workers 1 --drain-timeout 0s"
    proxy = workspace.start(f"{PORTCULLIS} run {folder} {options} {ENGINES[engine]}")
    proxy.wait_until(lambda: workspace.responds(admin_port, "/readyz"))


def _start_nginx(workspace: Workspace, config: Path) -> None:
    # Debian's stream module fits only Debian's nginx.
    settings = "daemon off; pid nginx.pid; error_log stderr notice;"
    nginx = workspace.start(f"/usr/sbin/nginx -e stderr -p {workspace.folder} -c {config} -g '{settings}'")
    nginx.wait_for_output("start worker process")
