"""A load balancer for run.py that keeps the addresses and ports of phones: a route of this computer over the nodes that have a dispatcher.

Like the balancer of a cloud, it asks kube-proxy on each node whether the Service has a ready pod there. The kernel chooses among these
nodes by a hash of addresses and ports, so a change of the nodes also moves flows whose dispatcher still runs.
"""

import contextlib
import http.client
import subprocess
import threading
from collections.abc import Iterator

CHECK_SECONDS = 1
# A node is out after this many failed checks in a row.
FAILURES = 3


class Balancer:
    """`used` has the addresses of the nodes that get new datagrams."""

    def __init__(self, address: str, health_port: int) -> None:
        self.address = address
        self.health_port = health_port
        self.used: frozenset[str] = frozenset()
        self.lock = threading.Lock()
        self.ended = threading.Event()

    def follow(self, node: str) -> None:
        failures = FAILURES
        while not self.ended.wait(CHECK_SECONDS):
            failures = 0 if self.is_healthy(node) else failures + 1
            with self.lock:
                self.route_over(self.used | {node} if failures < FAILURES else self.used - {node})

    def is_healthy(self, node: str) -> bool:
        with contextlib.closing(http.client.HTTPConnection(node, self.health_port, timeout=CHECK_SECONDS)) as connection:
            try:
                connection.request("GET", "/")
                return connection.getresponse().status == 200
            except (OSError, http.client.HTTPException):
                return False

    def route_over(self, nodes: frozenset[str]) -> None:
        if nodes == self.used:
            return
        hops = [word for node in sorted(nodes) for word in ["nexthop", "via", node]]
        subprocess.run(["ip", "route", "replace" if nodes else "delete", self.address, *hops], check=True)
        self.used = nodes


@contextlib.contextmanager
def running(address: str, nodes: list[str], health_port: int) -> Iterator[Balancer]:
    # By default the hash omits the ports, and all phones of this computer would use one node.
    family = "ipv6" if ":" in address else "ipv4"
    subprocess.run(["sysctl", "--quiet", f"net.{family}.fib_multipath_hash_policy=1"], check=True)
    balancer = Balancer(address, health_port)
    threads = [threading.Thread(target=balancer.follow, args=(node,), daemon=True) for node in nodes]
    for thread in threads:
        thread.start()
    try:
        yield balancer
    finally:
        balancer.ended.set()
        for thread in threads:
            thread.join()
        balancer.route_over(frozenset())
