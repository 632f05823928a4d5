"""Runs one check of a real application through all of its frontends.

    PORTCULLIS_PROGRAM=... PORTCULLIS_ENVOY=... /usr/bin/python3 -m unittest discover -s testing/applications

Add `-k WORD` to select tests. A missing program fails its tests.
"""

import unittest
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import requests
from frontends import PASSWORD, USER, Frontend, create_certificate
from processes import TIMEOUT_SECONDS, Workspace


@dataclass
class AnyOf:
    """The results of a race that no configuration decides."""

    results: list[object]

    def __eq__(self, other: object) -> bool:
        return other in self.results


class ApplicationCase(unittest.TestCase):
    workspace: Workspace
    frontends: list[Frontend]
    maxDiff = None

    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        """Starts the application and its frontends."""
        raise NotImplementedError

    @classmethod
    def setUpClass(cls) -> None:
        cls.workspace = cls.enterClassContext(Workspace())
        create_certificate(cls.workspace)
        cls.frontends = cls.start(cls.workspace)

    def assert_everywhere(
        self,
        check: Callable[[Frontend], object],
        expected: object,
        differences: Mapping[str, object] | None = None,
    ) -> None:
        """Checks all frontends in parallel. `differences` has the results of those that differ, by name."""
        with ThreadPoolExecutor(len(self.frontends)) as threads:
            results = {frontend.name: threads.submit(check, frontend) for frontend in self.frontends}
        for name, result in results.items():
            with self.subTest(name):
                self.assertEqual(result.result(), (differences or {}).get(name, expected))

    def request(self, method: str, url: str, **options: object) -> requests.Response:
        """Sends a request with the password, on a new connection."""
        with requests.Session() as session:
            session.trust_env = False
            session.verify = str(self.workspace.folder / "tls.crt")
            options = {"auth": (USER, PASSWORD), "allow_redirects": False} | options
            return session.request(method, url, timeout=TIMEOUT_SECONDS, **options)
