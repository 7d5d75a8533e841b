"""Hosts on one machine: network namespaces on a bridge, whose connections can be cut, made lossy and restored.

Needs root, `ip` and `nft`. Several networks with different names can exist at once.
"""

import ctypes
import json
import subprocess


class Hosts:
    def __init__(self, name, hosts, subnet):
        """`subnet`: the first three bytes of the addresses, such as 10.78.1. Host N gets the address N."""
        self.name, self.hosts, self.subnet = name, list(hosts), subnet
        self.remove()
        try:
            self._create()
        except BaseException:
            self.remove()
            raise

    def _create(self):
        self._run("ip", "netns", "add", self._space("switch"))
        self._in("switch", "ip link add bridge type bridge; ip link set bridge up; ip link set lo up")
        for host in self.hosts:
            self._run("ip", "netns", "add", self._space(host))
            switch = self._space("switch")
            self._in(host, f"ip link add net0 type veth peer name port{host} netns {switch}")
            self._in("switch", f"ip link set port{host} master bridge up")
            self._in(host, f"ip link set lo up; ip address add {self.address(host)}/24 dev net0; ip link set net0 up")
            self._in(host, "nft add table inet faults")
            self._in(host, "nft add chain inet faults input '{ type filter hook input priority -300; }'")

    def address(self, host):
        return f"{self.subnet}.{host}"

    def command(self, host, *words):
        """Returns the command that runs `words` on a host."""
        return ["ip", "netns", "exec", self._space(host), *map(str, words)]

    def enter(self, host: int) -> None:
        """Moves the calling thread, and the threads that it starts later, to a host."""
        with open(f"/run/netns/{self._space(host)}") as namespace:
            if ctypes.CDLL(None).setns(namespace.fileno(), 0) != 0:
                raise OSError("cannot enter a network namespace")

    def share_address(self, number: int, hosts: tuple[int, ...]) -> None:
        """Lets these hosts listen on a virtual address, and gives the address to the first host."""
        for host in hosts:
            self._in(host, "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
        self.move_address(number, hosts[0])

    def move_address(self, number: int, to: int) -> None:
        """Moves a virtual address. The neighbours forget its former host, as after the gratuitous ARP of keepalived."""
        for host in self.hosts:
            self._in(host, f"ip address flush dev net0 to {self.address(number)}/32")
        self._in(to, f"ip address add {self.address(number)}/32 dev net0")
        for host in self.hosts:
            self._in(host, f"ip neighbour flush to {self.address(number)}")

    def count_packets(self, sender: int, receivers: tuple[int, ...]) -> None:
        addresses = ", ".join(map(self.address, receivers))
        self._in(sender, "nft add counter inet faults sent; nft add chain inet faults output '{ type filter hook output priority 0; }'")
        self._in(sender, f"nft add rule inet faults output ip daddr '{{ {addresses} }}' counter name sent")

    def counted_packets(self, sender: int) -> int:
        listed = subprocess.check_output(self.command(sender, "nft", "--json", "list", "counter", "inet", "faults", "sent"))
        return json.loads(listed)["nftables"][-1]["counter"]["packets"]

    def cut(self, one, other, both=True):
        """Drops the packets from `one` to `other`, and in the other direction if `both`, without an error to the sender."""
        self.drop(one, other)
        if both:
            self.drop(other, one)

    def isolate(self, host, but=()):
        for other in self.hosts:
            if other != host and other not in but:
                self.cut(host, other)

    def close_port(self, host: int, port: int) -> None:
        """Drops the packets to a TCP port. The host's own connections stay."""
        self._in(host, f"nft add rule inet faults input tcp dport {port} drop")

    def drop(self, sender: int, receiver: int, match: str = "") -> None:
        """Drops the packets from `sender` to `receiver`, or those of them that fit `match`, an expression of nft."""
        self._in(receiver, f"nft 'add rule inet faults input ip saddr {self.address(sender)} {match} drop'")

    def add_bridge(self, name: str) -> None:
        """Adds a bridge without a connection to the first one, whose name is `bridge`."""
        self._in("switch", f"ip link add {name} type bridge; ip link set {name} up")

    def plug(self, host: int, bridge: str) -> None:
        """Moves a host to another bridge, without an interruption of its link."""
        self._in("switch", f"ip link set port{host} master {bridge}")

    def lose(self, percent):
        """Makes every host lose this percentage of the packets that it receives."""
        for host in self.hosts:
            self._in(host, f"nft add rule inet faults input iifname net0 numgen random mod 100 '<' {percent} drop")

    def heal(self):
        for host in self.hosts:
            self._in(host, "nft flush chain inet faults input")

    def remove(self):
        for host in [*self.hosts, "switch"]:
            subprocess.run(["ip", "netns", "delete", self._space(host)], stderr=subprocess.DEVNULL, check=False)

    def _space(self, host):
        return f"{self.name}-{host}"

    def _in(self, host, script):
        self._run("ip", "netns", "exec", self._space(host), "sh", "-ec", script)

    @staticmethod
    def _run(*words):
        subprocess.run(words, check=True)
