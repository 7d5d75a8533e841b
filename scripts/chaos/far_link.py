"""A slow link between two bridges of hosts.py. It delays Ethernet frames, so TCP meets the real round trip, and needs no netem."""

import collections
import fcntl
import os
import select
import struct
import subprocess
import threading
import time

from hosts import Hosts

# From linux/if_tun.h.
TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000
MAX_FRAME = 2048


class FarLink:
    def __init__(self, one: Hosts, other: Hosts, round_trip: float, other_bridge: str = "bridge") -> None:
        self.round_trip, self.dropped_until = round_trip, 0.0
        ends = [open_end(one, "bridge", f"{one.name}-a"), open_end(other, other_bridge, f"{other.name}-b")]
        for direction in (ends, ends[::-1]):
            threading.Thread(target=self.carry, args=direction, daemon=True).start()

    def drop_for(self, seconds: float) -> None:
        """Drops the frames that are on their way too."""
        self.dropped_until = time.monotonic() + seconds

    def carry(self, source: int, target: int) -> None:
        frames: collections.deque[tuple[float, bytes]] = collections.deque()
        try:
            while True:
                if select.select([source], [], [], max(0, frames[0][0] - time.monotonic()) if frames else None)[0]:
                    frames.append((time.monotonic() + self.round_trip / 2, os.read(source, MAX_FRAME)))
                while frames and frames[0][0] <= time.monotonic():
                    arrival, frame = frames.popleft()
                    if arrival > self.dropped_until:
                        os.write(target, frame)
        except OSError:
            return  # The networks were removed.


def open_end(hosts: Hosts, bridge: str, name: str) -> int:
    end = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(end, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI))
    subprocess.run(["ip", "link", "set", name, "netns", f"{hosts.name}-switch"], check=True)
    subprocess.run(hosts.command("switch", "ip", "link", "set", name, "master", bridge, "up"), check=True)
    return end
