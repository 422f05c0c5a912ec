"""Delays the traffic between nodes on 127.0.0.1, without needing any privileges."""

import asyncio
import collections
import contextlib
import functools
import multiprocessing
import selectors
from collections.abc import Iterator
from typing import cast

HOST = "127.0.0.1"


class End(asyncio.Protocol):
    """One of the two sockets of a relayed connection. It passes what it reads to the other."""

    other: "End"

    def __init__(self, delay_s: float) -> None:
        self.delay_s = delay_s
        self.loop = asyncio.get_running_loop()
        # Empty data stands for the end of the connection.
        self.delayed: collections.deque[tuple[float, bytes]] = collections.deque()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)

    def connection_lost(self, _: Exception | None) -> None:
        self.data_received(b"")

    def data_received(self, data: bytes) -> None:
        self.delayed.append((self.loop.time() + self.delay_s, data))
        if len(self.delayed) == 1:
            self.deliver()

    def deliver(self) -> None:
        while self.delayed and self.delayed[0][0] <= self.loop.time():
            _, data = self.delayed.popleft()
            if data and not self.other.transport.is_closing():
                self.other.transport.write(data)
            else:
                self.other.transport.close()
        if self.delayed:
            self.loop.call_at(self.delayed[0][0], self.deliver)


class Accepted(End):
    def __init__(self, delay_s: float, target: int) -> None:
        super().__init__(delay_s)
        self.target = target
        self.other = self

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.transport.pause_reading()
        self.dialling = asyncio.create_task(self.dial())

    async def dial(self) -> None:
        far = End(self.delay_s)
        far.other = self
        try:
            await self.loop.create_connection(lambda: far, HOST, self.target)
        except OSError:
            self.transport.close()
        else:
            self.other = far
            self.transport.resume_reading()


def serve(targets: dict[int, int], delay_s: float) -> None:
    # The default selector rounds each wait up to a whole millisecond.
    loop = asyncio.SelectorEventLoop(selectors.SelectSelector())
    for port, target in targets.items():
        accept = functools.partial(Accepted, delay_s, target)
        loop.run_until_complete(loop.create_server(accept, HOST, port))
    loop.run_forever()


@contextlib.contextmanager
def relay(targets: dict[int, int], round_trip_ms: float) -> Iterator[None]:
    """Passes the connections to each port on to its target port."""
    process = multiprocessing.Process(target=serve, args=(targets, round_trip_ms / 2_000), daemon=True)
    process.start()
    try:
        yield
    finally:
        process.kill()
        process.join()
