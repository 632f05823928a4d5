"""etcd, with etcdctl over gRPC."""

from case import ApplicationCase
from frontends import Application, Frontend, http_frontends
from processes import Workspace


class Etcd(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        port = workspace.port()
        clients = f"http://127.0.0.1:{port}"
        peers = f"http://127.0.0.1:{workspace.port()}"
        etcd = workspace.start(
            f"etcd --listen-client-urls {clients} --advertise-client-urls {clients} --listen-peer-urls {peers}"
            f" --initial-advertise-peer-urls {peers} --initial-cluster default={peers}"
        )
        etcd.wait_until(lambda: workspace.responds(port, "/health"))
        return http_frontends(workspace, Application(port, password_path="/private", uses_grpc=True))

    def test_an_open_watch_gets_each_change(self) -> None:
        def check(frontend: Frontend) -> str:
            etcdctl = f"etcdctl --endpoints {frontend.url} --dial-timeout 30s --command-timeout 30s"
            watch = self.workspace.start(f"{etcdctl} watch --rev 1 {frontend.name}")
            for value in ("first", "second"):
                self.workspace.run(f"{etcdctl} put {frontend.name} {value}")
                watch.wait_for_output(f"{value}\n")
            return watch.output().replace(frontend.name, "key")

        self.assert_everywhere(check, "PUT\nkey\nfirst\nPUT\nkey\nsecond\n")
