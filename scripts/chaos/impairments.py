"""Faults that leave a host half alive. Each is a context manager that holds the fault at one host of a cluster.

The firewall rules spare the phones and the operator, so the host looks healthy from outside. A slow disk needs strace.
"""

import contextlib
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from far_link import FarLink
from service import DISPATCHERS, Cluster, until

# A process with a slow CPU runs for this time between two stops, as under a CPU quota.
RUNNING_SECONDS = 0.05
# Longer than the time in which a slow member loses its duties, and than its first hold-down.
COMING_SECONDS = 4
# The ports of the listeners. Outgoing connections have higher ones.
TO_A_LISTENER = "tcp dport 7000-7200"
LARGE = "meta length > 1400"


@contextlib.contextmanager
def slow_disk(cluster: Cluster, host: int, seconds: float) -> Iterator[None]:
    """Delays each sync of the log. Traces only the threads that write it, because strace slows every system call of a thread."""
    threads = Path(f"/proc/{cluster.processes[host].pid}/task")
    writers = until("the writer of the log", lambda: [thread for thread in threads.iterdir() if is_log_writer(thread)] or None)
    command = ["strace", "-qq", "--output=/dev/null", "--trace=fdatasync,fsync"]
    command.append(f"--inject=fdatasync,fsync:delay_enter={seconds * 1e6:.0f}")
    with subprocess.Popen([*command, *(f"--attach={writer.name}" for writer in writers)]) as tracer:
        try:
            until("strace", lambda: all(f"TracerPid:\t{tracer.pid}\n" in (writer / "status").read_text() for writer in writers), 10)
            yield
        finally:
            tracer.terminate()


@contextlib.contextmanager
def slow_cpu(cluster: Cluster, host: int, seconds: float) -> Iterator[None]:
    """Stops the process for `seconds`, again and again."""

    def throttle(lifted: threading.Event) -> None:
        while not lifted.wait(RUNNING_SECONDS):
            cluster.send_signal(host, signal.SIGSTOP)
            lifted.wait(seconds)
            cluster.send_signal(host, signal.SIGCONT)

    with in_background(throttle):
        yield


@contextlib.contextmanager
def slow_link(cluster: Cluster, host: int, seconds: float) -> Iterator[FarLink]:
    """Adds `seconds` to each round trip of the host."""
    hosts = cluster.hosts
    hosts.add_bridge("far")
    link = FarLink(hosts, hosts, seconds, "far")
    hosts.plug(host, "far")
    yield link
    hosts.plug(host, "bridge")


@contextlib.contextmanager
def slow_link_at_times(cluster: Cluster, host: int, seconds: float) -> Iterator[None]:
    def alternate(lifted: threading.Event) -> None:
        while not lifted.wait(COMING_SECONDS):
            link.round_trip = 0 if link.round_trip else seconds

    with slow_link(cluster, host, seconds) as link, in_background(alternate):
        yield


@contextlib.contextmanager
def firewall(cluster: Cluster, host: int, sent: str | None = None, received: str | None = None) -> Iterator[None]:
    """Drops the packets that the host sends to the cluster, or receives from it, and that fit an expression of nft. "" fits all."""
    for other in {*cluster.managers, *cluster.standbys, *DISPATCHERS} - {host}:
        if sent is not None:
            cluster.hosts.drop(host, other, sent)
        if received is not None:
            cluster.hosts.drop(other, host, received)
    yield
    cluster.hosts.heal()


@contextlib.contextmanager
def small_packets_to_dispatcher(cluster: Cluster, host: int) -> Iterator[None]:
    """Drops the large packets from a manager to the first dispatcher. The pings of that dispatcher still arrive."""
    cluster.hosts.drop(host, DISPATCHERS[0], LARGE)
    yield
    cluster.hosts.heal()


@contextlib.contextmanager
def in_background(work: Callable[[threading.Event], None]) -> Iterator[None]:
    """Runs `work` beside the block. It must return when its argument is set."""
    ended = threading.Event()
    thread = threading.Thread(target=work, args=[ended])
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def is_log_writer(thread: Path) -> bool:
    try:
        return (thread / "comm").read_text() == "log-writer\n"
    except (FileNotFoundError, ProcessLookupError):
        return False  # The thread has ended.
