"""Django on gunicorn, with Python's requests, curl and Chromium."""

import io
import os
import re
import shlex
import time
from functools import partial
from pathlib import Path

import requests
from browser import Browser, Visit
from case import AnyOf, ApplicationCase
from django_app import ASSET_FOLDERS, CSV, describe
from frontends import PASSWORD, UPLOAD_LIMIT_BYTES, USER, Application, Frontend, http_frontends
from processes import Workspace

IMAGE_PATH = "/images/w:300;h:200/https%3A%2F%2Fcdn.test%2Fphotos%2F%2Fcat.jpg%3Bv%3D2%2Flarge"
ENVOY_FRONTENDS = ["route-envoy", "ingress-envoy"]
SLOW_UPLOAD_SECONDS = 3
# Statuses and upload lengths. The last response is the proxy's own.
EARLY_RESPONSES = [(202, 600_000), (303, 600_000), (413, 600_000), (413, UPLOAD_LIMIT_BYTES + 1)]


def start_gunicorn(workspace: Workspace) -> int:
    port = workspace.port()
    source = shlex.quote(str(Path(__file__).resolve().parent))
    # With threads, gunicorn keeps connections open, and reads the rest of an upload after its response.
    options = f"--bind 127.0.0.1:{port} --threads 32 --keep-alive 600 --graceful-timeout 0"
    gunicorn = workspace.start(f"gunicorn {options} --pythonpath {source} django_app")
    gunicorn.wait_until(lambda: workspace.responds(port, "/shop/page/"))
    return port


def fetch_image(case: ApplicationCase, frontend: Frontend) -> tuple[int, str]:
    response = case.request("GET", frontend.url + IMAGE_PATH)
    return response.status_code, response.text


class SlowUpload(io.BytesIO):
    """A body that takes SLOW_UPLOAD_SECONDS to send."""

    def __init__(self, length: int) -> None:
        super().__init__(bytes(length))
        self._seconds_per_byte = SLOW_UPLOAD_SECONDS / length

    def read(self, size: int = -1) -> bytes:
        data = super().read(size)
        time.sleep(len(data) * self._seconds_per_byte)
        return data


class Django(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        return http_frontends(workspace, Application(start_gunicorn(workspace)))

    def test_chromium_asks_for_the_password_once(self) -> None:
        browser = Browser(self.enterContext(Workspace()))
        self.assert_everywhere(
            lambda frontend: browser.visit(f"{frontend.url}/shop/page/", "loaded"),
            Visit(password_prompts=1, value=ASSET_FOLDERS),
            {"direct": Visit(password_prompts=0, value=ASSET_FOLDERS)},
        )

    def test_the_challenge_names_the_realm(self) -> None:
        def check(frontend: Frontend) -> str:
            response = self.request("GET", f"{frontend.url}/shop/page/", auth=None)
            return re.sub(r"\b[0-9a-f]{4}\b", "DIGEST", response.headers.get("WWW-Authenticate", ""))

        defaults = dict.fromkeys(["site", "route-native", "route-envoy"], 'Basic realm="Restricted DIGEST"')
        self.assert_everywhere(check, 'Basic realm="Staff"', defaults | {"direct": ""})

    def test_the_proxy_compresses_a_page(self) -> None:
        def check(frontend: Frontend) -> str | None:
            response = self.request("GET", f"{frontend.url}/shop/page/", headers={"Accept-Encoding": "gzip"})
            return response.headers.get("Content-Encoding")

        self.assert_everywhere(check, "gzip", {"direct": None})

    def test_django_compresses_a_csv_file(self) -> None:
        def check(frontend: Frontend) -> list[str | None]:
            response = self.request("GET", f"{frontend.url}/export.csv", headers={"Accept-Encoding": "gzip"})
            self.assertEqual(describe(response.content), describe(CSV.encode()))
            return [response.headers.get(name) for name in ("Seen-Accept-Encoding", "Content-Encoding")]

        self.assert_everywhere(check, ["gzip", "gzip"])

    def test_an_upload_with_a_length_arrives(self) -> None:
        body = os.urandom(12_000_000)
        self.assert_everywhere(
            lambda frontend: self.request("POST", f"{frontend.url}/upload", data=body).text, describe(body)
        )

    def test_a_chunked_upload_arrives_where_it_is_buffered(self) -> None:
        chunks = [os.urandom(100_000) for _ in range(120)]

        def check(frontend: Frontend) -> str:
            return self.request("POST", f"{frontend.url}/upload", data=iter(chunks)).text

        # Django takes a body without a length for an empty one.
        streamed = dict.fromkeys(["direct", "site", "route-native", "route-envoy"], describe(b""))
        envoy_cannot_spool = {"ingress-envoy": describe(b"")}
        self.assert_everywhere(check, describe(b"".join(chunks)), streamed | envoy_cannot_spool)

    def upload_with_requests(self, frontend: Frontend, status: int, length: int) -> int | str:
        try:
            return self.request("POST", f"{frontend.url}/early/{status}", data=SlowUpload(length)).status_code
        except requests.ConnectionError:
            return "connection lost"

    def upload_with_curl(self, frontend: Frontend, status: int, length: int) -> int | str:
        body = self.workspace.write(f"upload-{frontend.name}", bytes(length))
        result = self.workspace.attempt(
            f"curl --cacert tls.crt --user {USER}:{PASSWORD} --header Expect: --data-binary @{body}"
            f" --limit-rate {length // SLOW_UPLOAD_SECONDS} --max-time 20 --output /dev/null"
            f" --write-out '%{{http_version}} %{{http_code}}' {frontend.url}/early/{status}"
        )
        if result.returncode != 0:
            return f"curl error {result.returncode}"
        version, received_status = result.stdout.split()
        self.assertEqual(version, "2" if frontend.has_tls else "1.1")
        return int(received_status)

    def test_requests_gets_a_response_during_its_upload(self) -> None:
        envoy_closes_after_a_second = dict.fromkeys(ENVOY_FRONTENDS, "connection lost")
        for status, length in EARLY_RESPONSES:
            with self.subTest(status=status, length=length):
                check = partial(self.upload_with_requests, status=status, length=length)
                self.assert_everywhere(check, status, envoy_closes_after_a_second)

    def test_curl_gets_a_response_during_its_upload(self) -> None:
        for status, length in EARLY_RESPONSES:
            # curl 7.88 discards a response if it reads the reset together with it.
            envoy_resets_the_stream = dict.fromkeys(ENVOY_FRONTENDS, AnyOf([status, "curl error 92"]))
            with self.subTest(status=status, length=length):
                check = partial(self.upload_with_curl, status=status, length=length)
                self.assert_everywhere(check, status, envoy_resets_the_stream)

    def test_an_image_url_arrives_unchanged_behind_the_password(self) -> None:
        self.assert_everywhere(partial(fetch_image, self), (200, IMAGE_PATH))


class DjangoBesideAProtectedHost(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        port = start_gunicorn(workspace)
        application = Application(port, password_host="other.localhost", password_path="/private")
        return http_frontends(workspace, application)

    def test_an_image_url_arrives_unchanged(self) -> None:
        self.assert_everywhere(partial(fetch_image, self), (200, IMAGE_PATH))

    def test_the_other_host_enforces_its_allow_list(self) -> None:
        def check(frontend: Frontend) -> str:
            url = frontend.url.replace("localhost", "other.localhost")
            options = "--cacert tls.crt --connect-to ::127.0.0.1: --output /dev/null --write-out %{http_code}"
            return self.workspace.run(f"curl {options} {url}/shop/page/")

        self.assert_everywhere(check, "403", {"direct": "200"})


class DjangoBesideAProtectedPath(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        return http_frontends(workspace, Application(start_gunicorn(workspace), password_path="/private"))

    def test_an_image_url_arrives_unchanged(self) -> None:
        envoy_checks_only_16_variants = dict.fromkeys(ENVOY_FRONTENDS, (400, ""))
        self.assert_everywhere(partial(fetch_image, self), (200, IMAGE_PATH), envoy_checks_only_16_variants)
