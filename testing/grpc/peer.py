"""The service test.Peer and its client on grpcio, with the options and the output of peer.go."""

import argparse
import asyncio
import collections
import json
from collections.abc import AsyncIterator, Awaitable, Callable

import grpc

REPLY_DELAY = 0.1
# Twenty calls a second.
CANCEL_AFTER = 0.05
# Only a call that is blocked for good takes this long.
CALL_TIMEOUT = 300

Messages = AsyncIterator[bytes]


async def echo(messages: Messages, _context: grpc.aio.ServicerContext) -> Messages:
    async for message in messages:
        yield message


async def delay(messages: Messages, _context: grpc.aio.ServicerContext) -> Messages:
    await asyncio.sleep(REPLY_DELAY)
    async for message in messages:
        yield message


async def hang(_messages: Messages, _context: grpc.aio.ServicerContext) -> None:
    await asyncio.Event().wait()


async def reply_and_hang(_messages: Messages, _context: grpc.aio.ServicerContext) -> Messages:
    yield b""
    await asyncio.Event().wait()


async def serve(max_streams: int | None) -> None:
    methods = {"Echo": echo, "Delay": delay, "Hang": hang, "ReplyAndHang": reply_and_hang}
    handlers = {name: grpc.stream_stream_rpc_method_handler(method) for name, method in methods.items()}
    options = [("grpc.max_concurrent_streams", max_streams)] if max_streams else []
    service = grpc.method_handlers_generic_handler("test.Peer", handlers)
    server = grpc.aio.server(handlers=[service], options=options)
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    print(f"127.0.0.1:{port}", flush=True)
    await server.wait_for_termination()


class Client:
    """Counts the outcomes of its calls by their gRPC status."""

    def __init__(self, channel: grpc.aio.Channel) -> None:
        self._channel = channel
        self.outcomes: collections.Counter[str] = collections.Counter()

    def _start(self, method: str) -> grpc.aio.Call:
        return self._channel.unary_unary(f"/test.Peer/{method}")(b"", timeout=CALL_TIMEOUT)

    async def _record(self, call: grpc.aio.Call) -> None:
        number, _name = (await call.code()).value
        self.outcomes[f"grpc-status {number}"] += 1

    async def _cancelled_call(self) -> None:
        call = self._start("Hang")
        await asyncio.sleep(CANCEL_AFTER)
        call.cancel()
        await self._record(call)

    async def sequence(self, count: int) -> None:
        for _ in range(count):
            await self._record(self._start("Echo"))

    async def burst(self, count: int) -> None:
        await asyncio.gather(*(self._record(self._start("Delay")) for _ in range(count)))

    async def stream(self, count: int, between: Callable[[], Awaitable[None]] | None = None) -> None:
        """Has messages echoed one at a time, and calls `between` after each."""
        call = self._channel.stream_stream("/test.Peer/Echo")(timeout=CALL_TIMEOUT)
        try:
            for _ in range(count):
                await call.write(b"")
                await call.read()
                if between:
                    await between()
            await call.done_writing()
        except grpc.aio.AioRpcError, asyncio.InvalidStateError:
            pass  # The call's status says why.
        await self._record(call)

    async def cancel(self, count: int) -> None:
        await self.stream(count, self._cancelled_call)


async def run_scenario(address: str, scenario: str, count: int) -> None:
    async with grpc.aio.insecure_channel(address, options=[("grpc.enable_http_proxy", 0)]) as channel:
        client = Client(channel)
        await getattr(client, scenario)(count)
        print(json.dumps(client.outcomes))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--max-streams", type=int, help="the server's limit on concurrent streams")
    parser.add_argument("--call", help="be a client of this address")
    parser.add_argument("--scenario", choices=["sequence", "burst", "stream", "cancel"])
    parser.add_argument("--count", type=int, help="the scenario's number of calls or messages")
    arguments = parser.parse_args()
    if arguments.call:
        asyncio.run(run_scenario(arguments.call, arguments.scenario, arguments.count))
    else:
        asyncio.run(serve(arguments.max_streams))


if __name__ == "__main__":
    main()
