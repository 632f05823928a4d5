"""An OCI registry, with skopeo."""

import gzip
import hashlib
import json
import os

from case import ApplicationCase
from frontends import PASSWORD, USER, Application, Frontend, http_frontends, render
from processes import Workspace

MEDIA_TYPE = "application/vnd.oci.image"


class Registry(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        port = workspace.port()
        config = render(workspace, "registry.yaml", ".", port=port)
        workspace.start(f"docker-registry serve {config}").wait_for_output("listening on")
        # As root, skopeo would keep its cache in /var/lib.
        workspace.environment["_CONTAINERS_ROOTLESS_UID"] = "1"
        workspace.environment["REGISTRY_AUTH_FILE"] = str(workspace.write("auth.json", "{}"))
        return http_frontends(workspace, Application(port))

    def write_blob(self, kind: str, content: bytes) -> dict[str, object]:
        digest = hashlib.sha256(content).hexdigest()
        self.workspace.write(f"image/{digest}", content)
        return {"mediaType": f"{MEDIA_TYPE}.{kind}", "digest": f"sha256:{digest}", "size": len(content)}

    def write_image(self) -> None:
        layer = gzip.compress(os.urandom(10_000_000), compresslevel=0)
        manifest = {
            "schemaVersion": 2,
            "mediaType": f"{MEDIA_TYPE}.manifest.v1+json",
            "config": self.write_blob("config.v1+json", b'{"architecture": "amd64", "os": "linux"}'),
            "layers": [self.write_blob("layer.v1.tar+gzip", layer)],
        }
        self.workspace.write("image/manifest.json", json.dumps(manifest))

    def test_an_image_is_pushed_pulled_unchanged_and_listed(self) -> None:
        self.write_image()
        run = self.workspace.run

        def check(frontend: Frontend) -> list[str]:
            repository = f"docker://localhost:{frontend.port}/team/{frontend.name}"
            credentials = f"creds={USER}:{PASSWORD}"
            tls = f"tls-verify={frontend.has_tls}"
            copy = "skopeo --insecure-policy copy"

            run(f"{copy} --dest-{credentials} --dest-{tls} dir:image {repository}:v1")
            run(f"{copy} --src-{credentials} --src-{tls} {repository}:v1 dir:pulled-{frontend.name}")
            run(f"diff --exclude version image pulled-{frontend.name}")
            return json.loads(run(f"skopeo list-tags --{credentials} --{tls} {repository}"))["Tags"]

        self.assert_everywhere(check, ["v1"])
