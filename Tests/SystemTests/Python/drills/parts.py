"""Unit tests of the drills' checkers, relays and timeline."""

import asyncio
import contextlib
import os
import subprocess
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

from drill import Skipped, Unavailable, checks, cluster, report, timeline
from drill.balancer import Balancer, CallCounter
from drill.disk import SmallDisk
from drill.faults import DiskHung
from drill.gateway import Connection
from drill.history import Event, History, Lease, Read, Write
from drill.limits import LIMITS
from drill.network import Network
from drill.runner import LOST, Result
from drill.syncs import SyncGate
from drill.system import connection_owner, reserve_port, spawn
from harness import HANG_SECONDS
from harness.processes import wait_for

FIRST = Write("n1", "a", "1", 0, 1, 2)
SECOND = Write("n1", "b", "2", 2, 3, 3)
UNKNOWN = Write("n1", "c", "3", 4, 7, None)


def history(**parts):
    return History(writes=[FIRST, SECOND, UNKNOWN], **parts)


class Checks(unittest.TestCase):
    def test_lost_writes(self):
        def lost(stored):
            return list(checks.lost_writes(history().acknowledged, {"n1": {"a": "1", "b": "2"}, "n2": stored}))

        self.assertEqual(lost({"a": "1", "b": "2", "c": "3"}), [])
        self.assertEqual(lost({"a": "1"}), [SECOND])
        self.assertEqual(lost({"a": "other", "b": "2"}), [FIRST])

    def test_stale_reads(self):
        def stale(*reads):
            return len(checks.stale_reads(history(reads=[Read("n2", *read) for read in reads])))

        self.assertEqual(stale(("b", "2", 4, 5, 3)), 0)
        self.assertEqual(stale(("b", None, 2.5, 5, 2)), 0, "concurrent with the write")
        self.assertEqual(stale(("b", None, 4, 5, 3)), 1, "misses the value")
        self.assertEqual(stale(("a", "1", 4, 5, 2)), 1, "older than a write")
        self.assertEqual(stale(("c", "3", 5, 6, 4), ("c", None, 6.5, 7, 3)), 1, "older than a read")

    def test_missed_events(self):
        def missed(stored, *events):
            return len(checks.missed_events(history(events={"n2": [Event(*event) for event in events]}), stored))

        self.assertEqual(missed("ab", ("a", 2), ("b", 3)), 0)
        self.assertEqual(missed("ab", ("b", 3)), 1)
        self.assertEqual(missed("abc", ("a", 2), ("b", 3)), 1, "committed but not acknowledged")
        self.assertEqual(missed("ab", ("a", 2), ("b", 3), ("b", 3)), 1, "duplicate")
        self.assertEqual(missed("ab", ("b", 3), ("a", 2)), 1, "reordered")
        self.assertEqual(missed("ab", ("a", 2), ("b", 4)), 1, "wrong revision")

    def test_early_expiries(self):
        found = checks.early_expiries(history(leases=[Lease(1, 4), Lease(2, 4, 4.1), Lease(3, 4, 3.9)]))
        self.assertEqual(found, ["lease 3 expired at least 0.100 s early"])

    def test_figures(self):
        self.assertEqual(checks.longest_gap(history(), 0, 4), (1, 3))
        self.assertEqual(checks.longest_gap(history(), 0, 9), (3, 9), "writes never resume")
        self.assertEqual(checks.percentile(range(200, 0, -1), 0.99), 198)
        self.assertIsNone(checks.percentile([], 0.99))


class Output(unittest.TestCase):
    def test_text_stays_text(self):
        result = Result("<b>", history(), 0, 1, 5, 8, violations={LOST: ["gone"]})
        root = ElementTree.fromstring(timeline.draw("</text><script>&\x1b", [result]))
        texts = list(root.itertext())
        for text in ("</text><script>&\ufffd", "<b>", "lost writes: 1", "no writes for 5,000 ms"):
            self.assertIn(text, texts)

    def test_a_check_that_did_not_run_is_not_zero(self):
        result = Result("x", history(), 0, 1, 5, 8, violations={LOST: []})
        self.assertEqual(report.summary([result]).split()[-4:], ["0", "?", "?", "?"])

    def test_puts_are_reported_for_the_majority_side(self):
        writes = [
            Write("n2", "before", "", 0, 0.5, None), Write("n2", "quick", "", 2, 2.25, 2),
            Write("n2", "failed", "", 2, 5, None), Write("n1", "slow", "", 2, 4, 3), Write("n1", "cut", "", 2, 5, None),
        ]
        result = Result("x", History(writes=writes), 0, 1, 5, 8, minority=frozenset({"n1"}))
        self.assertEqual(report.summary([result]).split()[-7:-4], ["250", "ms", "1/2"])


class Recovery(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    async def test_a_silent_or_crashed_member_fails(self):
        scratch = cluster.Cluster(cluster.Server(Path("/bin/false"), False), self.directory, [cluster.Placement("a")])
        self.enterContext(scratch.resources)
        self.addCleanup(scratch.network.close)
        with mock.patch.object(LIMITS, "wait_seconds", 0.1), self.assertRaisesRegex(Unavailable, "n1 to serve"):
            await scratch.serving(scratch.members)
        await scratch.start(scratch.members[0])
        with self.assertRaisesRegex(Unavailable, "n1 exited by itself"):
            await scratch.serving(scratch.members)

    async def test_a_majority_that_accepts_no_write_is_an_outage(self):
        layout = [cluster.Placement("a")] * 3
        scratch = cluster.Cluster(cluster.Server(Path("/bin/false"), False), self.directory, layout)
        self.enterContext(scratch.resources)
        with mock.patch.object(DiskHung, "PROBE_SECONDS", 0):
            self.assertIn("accept no write", await DiskHung(scratch).outage())

    def test_a_hung_disk_holds_syncs_until_it_returns(self):
        stack = self.enterContext(contextlib.ExitStack())
        try:
            gate = SyncGate(stack)
        except Skipped as reason:
            self.skipTest(str(reason))
        gate.is_hung = True
        child = stack.enter_context(spawn(["sync", str(self.directory)], subprocess.DEVNULL, gate.attach))
        stack.callback(child.kill)
        self.assertTrue(wait_for(lambda: gate.held_count))
        self.assertRaises(subprocess.TimeoutExpired, child.wait, 0.5)
        gate.is_hung = False
        self.assertEqual(child.wait(HANG_SECONDS), 0)

    def test_a_full_disk_is_skipped_without_unshare(self):
        with mock.patch.dict(os.environ, PATH=str(self.directory)), contextlib.ExitStack() as stack:
            self.assertRaisesRegex(Skipped, "util-linux", SmallDisk, self.directory / "disk", 1 << 20, stack)


class Relays(unittest.IsolatedAsyncioTestCase):
    """This process is member a, and its server is member b."""

    async def asyncSetUp(self):
        self.accepted, self.pids = asyncio.Queue(), {"a": os.getpid()}
        server = await asyncio.start_server(lambda *ends: self.accepted.put_nowait(ends), "127.0.0.1", 0)
        self.addCleanup(server.close)
        self.network = Network(lambda *ports: connection_owner(*ports, self.pids), lambda source, target: 0.02)
        self.addCleanup(self.network.close)
        self.port = reserve_port(self.enterContext(contextlib.ExitStack()))
        await self.network.listen("b", self.port, server.sockets[0].getsockname()[1])

    async def connect(self):
        ends = *await asyncio.open_connection("127.0.0.1", self.port), *await self.accepted.get()
        for writer in ends[1::2]:
            self.addCleanup(writer.close)
        return ends

    async def test_a_cut_holds_one_direction_until_it_heals(self):
        a_reads, a_writes, b_reads, b_writes = await self.connect()
        self.network.cut(["a"], ["b"])
        a_writes.write(b"held")
        arrival = asyncio.create_task(b_reads.read(1))
        for _ in range(3):
            start = time.monotonic()
            b_writes.write(b"x")
            self.assertEqual(await a_reads.read(1), b"x")
            self.assertGreaterEqual(time.monotonic() - start, 0.02)
        a_writes.close()
        self.assertFalse((await asyncio.wait([arrival], timeout=0.1))[0])
        self.network.heal()
        self.assertEqual(await arrival + await b_reads.read(), b"held")

    async def test_jitter_keeps_the_order_beyond_the_queue_limit(self):
        _, a_writes, b_reads, _ = await self.connect()
        self.network.jitter_seconds = (0.01, 0.05)
        data = os.urandom(10 << 20)
        a_writes.write(data)
        a_writes.close()
        self.assertTrue(await b_reads.read() == data)

    async def test_the_owner_is_found_without_sock_diag(self):
        _, a_writes, _, _ = await self.connect()
        with mock.patch("drill.system.NETLINK_SOCK_DIAG", 255):
            self.assertEqual(self.network.owner(a_writes.get_extra_info("sockname")[1], self.port), "a")

    async def test_strangers_and_dead_members_are_refused(self):
        self.pids.clear()
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        self.assertEqual(await reader.read(), b"")
        writer.close()
        self.assertTrue(self.accepted.empty())
        self.network.refuse("b")
        with self.assertRaises(ConnectionRefusedError):
            await asyncio.open_connection("127.0.0.1", self.port)


class ClientRelays(unittest.IsolatedAsyncioTestCase):
    """Each member answers a probe with its readiness, and any other line with its port."""

    async def asyncSetUp(self) -> None:
        self.resources, self.ports, self.unready = self.enterContext(contextlib.ExitStack()), [], set()
        self.enterContext(mock.patch.object(LIMITS, "probe_seconds", HANG_SECONDS))
        for _ in range(2):
            server = await asyncio.start_server(self.serve, "127.0.0.1", 0)
            self.addCleanup(server.close)
            self.ports.append(server.sockets[0].getsockname()[1])

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        port = writer.get_extra_info("sockname")[1]
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            async for line in reader:
                if line.startswith(b"GET /readyz "):
                    return writer.write(b"HTTP/1.1 503" if port in self.unready else b"HTTP/1.1 200")
                writer.write(b"%d\n" % port)

    async def connect(self, port: int) -> Connection:
        connection = await asyncio.open_connection("127.0.0.1", port)
        self.addCleanup(connection[1].close)
        return connection

    async def member_of(self, connection: Connection) -> int:
        connection[1].write(b"\n")
        return int(await connection[0].readline())

    async def test_the_balancer_moves_only_new_connections(self) -> None:
        balancer = Balancer(self.resources, self.ports, "/readyz")
        await balancer.open()
        old = [await self.connect(balancer.port) for _ in range(2)]
        self.assertEqual({await self.member_of(each) for each in old}, {self.ports[0]})
        self.unready.add(self.ports[0])
        balancer.balance()
        async with asyncio.timeout(HANG_SECONDS):
            while balancer.ready != {self.ports[1]}:
                await asyncio.sleep(cluster.POLL_SECONDS)
        self.assertEqual({await self.member_of(await self.connect(balancer.port)) for _ in range(2)}, {self.ports[1]})
        self.assertEqual({await self.member_of(each) for each in old}, {self.ports[0]})

    async def test_only_headers_count_as_calls(self) -> None:
        counter = CallCounter(self.resources, self.ports[0])
        await counter.open()
        connection = await self.connect(counter.port)
        headers, data = (b"\0\0\1" + kind + bytes(5) for kind in (b"\1", b"\0"))
        connection[1].write(bytes(24) + (headers + b"x") * 2 + data)
        await self.member_of(connection)
        self.assertEqual((counter.calls, counter.connections), (2, 1))


if __name__ == "__main__":
    unittest.main()
