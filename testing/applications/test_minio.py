"""MinIO, with rclone. Its signatures cover the path, `Host` and `Accept-Encoding`."""

import os

from case import ApplicationCase
from frontends import Application, Frontend, http_frontends
from processes import Workspace

ACCESS_KEY = "storage"
SECRET_KEY = "storage-secret"


class Minio(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        port = workspace.port()
        workspace.environment |= {
            "MINIO_ROOT_USER": ACCESS_KEY,
            "MINIO_ROOT_PASSWORD": SECRET_KEY,
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
            "MINIO_CALLHOME_ENABLE": "off",
        }
        minio = workspace.start(f"minio server --address 127.0.0.1:{port} buckets")
        minio.wait_until(lambda: workspace.responds(port, "/minio/health/cluster"))
        return http_frontends(workspace, Application(port, password_path="/private"))

    def rclone(self, frontend: Frontend, command: str) -> str:
        return self.workspace.run(
            f"rclone {command} --s3-provider Minio --s3-endpoint {frontend.url} --s3-upload-cutoff 5M"
            f" --s3-access-key-id {ACCESS_KEY} --s3-secret-access-key {SECRET_KEY}"
            " --retries 1 --low-level-retries 1"
        )

    def test_files_are_uploaded_downloaded_unchanged_and_listed(self) -> None:
        files = {
            "compressible.html": b"<p>A paragraph.</p>\n" * 1000,
            "empty": b"",
            "folder/résumé 100% #1+2;a=b.bin": b"an escaped name",
            "multipart.bin": os.urandom(12_000_000),
        }
        for name, content in files.items():
            self.workspace.write(f"files/{name}", content)

        def check(frontend: Frontend) -> list[str]:
            bucket = f":s3:{frontend.name}"
            self.rclone(frontend, f"copy files {bucket}")
            self.rclone(frontend, f"copy {bucket} downloaded-{frontend.name}")
            self.workspace.run(f"diff --recursive files downloaded-{frontend.name}")
            return sorted(self.rclone(frontend, f"lsf --recursive --files-only {bucket}").splitlines())

        self.assert_everywhere(check, sorted(files))
