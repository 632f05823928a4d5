"""Apache's WebDAV, with the test suite litmus."""

import re
from threading import Lock

from case import ApplicationCase
from frontends import PASSWORD, USER, Application, Frontend, http_frontends, render
from processes import Workspace


class WebDav(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        port = workspace.port()
        config = render(workspace, "apache.conf", ".", port=port)
        user = workspace.unprivileged("dav")
        apache = workspace.start(f"apache2 -D FOREGROUND -d {workspace.folder}/dav -f {config}", **user)
        apache.wait_for_output("resuming normal operations")
        return http_frontends(workspace, Application(port))

    def test_litmus_passes(self) -> None:
        lock_database = Lock()

        def check(frontend: Frontend) -> dict[str, object]:
            url = f"{frontend.url}/{frontend.name}/"
            # Apache's database of WebDAV locks is not safe for parallel writers.
            with lock_database:
                self.assertEqual(self.request("MKCOL", url).status_code, 201)
                report = self.workspace.run(f"litmus --keep-going {url} {USER} {PASSWORD}", errors="replace")
            passed = sum(map(int, re.findall(r"tests run: (\d+) passed", report)))
            return {"passed": passed, "failed": re.findall(r"\w+\.* FAIL.*", report)}

        # litmus tests `Expect: 100-continue` only without TLS.
        self.assert_everywhere(
            check, {"passed": 103, "failed": []}, {"direct": {"passed": 104, "failed": []}}
        )
