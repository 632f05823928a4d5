"""Debian's PostgreSQL, with psql 17 or later, whose direct TLS requires the ALPN protocol `postgresql`."""

import signal
from pathlib import Path

from case import ApplicationCase
from frontends import Frontend, tcp_frontends
from processes import TIMEOUT_SECONDS, Workspace


def psql(frontend: Frontend) -> str:
    tls = "sslmode=disable"
    if frontend.has_tls:
        tls = "sslmode=verify-full sslnegotiation=direct sslrootcert=tls.crt"
    connection = f"host=localhost port={frontend.port} user=postgres gssencmode=disable {tls}"
    return f"psql --quiet --no-align --tuples-only '{connection}'"


class Postgresql(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        port = workspace.port()
        installed = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
        if not installed:
            raise FileNotFoundError("Debian's package postgresql is not installed")
        programs = installed[-1].parent

        user = workspace.unprivileged("data")
        workspace.run(f"{programs}/initdb --no-sync --auth trust --username postgres data", **user)
        server = workspace.start(f"{programs}/postgres -D data -F -h 127.0.0.1 -p {port} -k ''", **user)
        server.wait_for_output("ready to accept connections")
        return tcp_frontends(workspace, port, alpn="postgresql")

    def test_rows_are_copied_in_and_out_unchanged(self) -> None:
        rows = "".join(f"{number}\n" for number in range(100_000))
        commands = "-c 'CREATE TEMP TABLE t (n int)' -c 'COPY t FROM STDIN' -c 'SELECT n FROM t ORDER BY n'"

        def check(frontend: Frontend) -> bool:
            return self.workspace.run(f"{psql(frontend)} {commands}", input=rows) == rows

        self.assert_everywhere(check, True)

    def test_a_query_is_cancelled_over_a_second_connection(self) -> None:
        # psql sends its cancel request in plaintext, which no TLS listener accepts, nor does nginx's.
        self.frontends = [frontend for frontend in self.frontends if not frontend.has_tls]

        def check(frontend: Frontend) -> str:
            query = "DO $$ BEGIN RAISE NOTICE 'running'; PERFORM pg_sleep(600); END $$"
            client = self.workspace.start(f'{psql(frontend)} -v VERBOSITY=terse -c "{query}"')
            client.wait_for_output("NOTICE:  running")
            client.child.send_signal(signal.SIGINT)
            client.child.wait(TIMEOUT_SECONDS)
            return client.output().splitlines()[-1]

        self.assert_everywhere(check, "ERROR:  canceling statement due to user request")
