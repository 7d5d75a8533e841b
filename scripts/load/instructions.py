#!/usr/bin/env python3
"""Counts the instructions and the allocations that one server needs for an operation, with digests and an accounts file.

    scripts/load/instructions.py --load target/release/vedette-load BINARY [OTHER_BINARY...]

The count shows differences that are too small for the CPU time. It includes the server's idle work. Use a quiet machine: on a busy one
more requests share a log entry, and a key seems up to 8 % cheaper. On an overloaded one a key can seem twice as dear. Each binary runs
for about three minutes under valgrind's callgrind.

An allocation is a call of mimalloc that allocates or resizes a block. The calls are found by name, so the binary needs its symbols.

The output is a Markdown table. Exit status: 0 measured, 1 a run failed, 2 wrong usage.
"""

import argparse
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from dataclasses import asdict, dataclass
from pathlib import Path

USERS = 100
DOMAIN = "vedette.test"
# For a minute after its start a manager checks each new subscription a second time.
SETTLE_SECONDS = 65
START_SECONDS = 180
# A load lasts 20 s. A server that falls behind it gets retransmissions, and would need minutes to fail.
LOAD_SECONDS = 90
ALLOCATOR = re.compile(r"_*mi_")
ALLOCATION = re.compile(r"mi_\w*(malloc|zalloc|calloc|realloc)")
# The calling and the called function in callgrind's format. Only the first mention of a function has its name.
FUNCTION = re.compile(r"(c?fn)=\((\d+)\)(?: (.*))?")


@dataclass(frozen=True)
class Operation:
    title: str
    # Keeps the users of the operations apart.
    prefix: str
    mode: str
    count: int


@dataclass(frozen=True)
class Cost:
    instructions: int
    allocations: int


# The rates are low enough for a server under callgrind.
OPERATIONS = [
    Operation("a new key; 20 for each phone", "a", f"power --phones {USERS} --lamps 20 --within 20", USERS * 20),
    Operation("a PUBLISH without watchers", "b", "publish --presentities 10 --rate 50 --duration 20", 1000),
    Operation("a change with 10 lamps", "c", "fanout --presentities 2 --watchers 10 --rate 20 --duration 20", 400),
]


class Server:
    def __init__(self, binary: str, load: str, folder: Path) -> None:
        self.load = load
        self.folder = folder
        self.sip = free_address()
        accounts = folder / "accounts.toml"
        users = [f"{operation.prefix}{role}{number}" for operation in OPERATIONS for role in "pw" for number in range(USERS)]
        accounts.write_text("".join(f'[[account]]\nuri = "sip:{user}@{DOMAIN}"\npassword = "{user}-pw"\n' for user in users))
        command = ["valgrind", "--tool=callgrind", "--fair-sched=yes", f"--callgrind-out-file={folder}/profile", binary, "up"]
        command += ["--managers", "1", "--sip", self.sip, "--http", free_address(), "--data", f"{folder}/data", "--accounts", str(accounts)]
        # All phones have one address.
        environment = {**os.environ, "VEDETTE_LIMITS__REQUESTS_PER_SECOND": "0", "XDG_RUNTIME_DIR": str(folder)}
        with (folder / "log").open("w") as log:
            self.process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def wait_until_serving(self) -> None:
        deadline = time.monotonic() + START_SECONDS
        while self.generate("b", "publish --presentities 1 --rate 1 --duration 1").returncode != 0:
            if self.process.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"the server does not serve; its log:\n{(self.folder / 'log').read_text()}")
            time.sleep(1)

    def measure(self, operation: Operation) -> Cost:
        self.dump()
        run = self.generate(operation.prefix, operation.mode)
        if run.returncode != 0:
            sys.exit(f"{operation.title}: requests were lost or refused; try a quieter machine\n{run.stdout}{run.stderr}")
        total = read_profile(self.dump())
        if total.allocations == 0:
            sys.exit("the profile names no function of mimalloc; measure a binary that is not stripped")
        return Cost(total.instructions // operation.count, round(total.allocations / operation.count))

    def generate(self, prefix: str, mode: str) -> subprocess.CompletedProcess[str]:
        options = ["--target", self.sip, "--domain", DOMAIN, "--prefix", prefix, "--password", "%u-pw", "--patience", "32", "--leave"]
        try:
            return subprocess.run([self.load, *options, *mode.split()], capture_output=True, text=True, check=False, timeout=LOAD_SECONDS)
        except subprocess.TimeoutExpired:
            sys.exit(f"under callgrind the server cannot keep up with `{mode}`; use a faster or quieter machine")

    def dump(self) -> Path:
        """Returns the profile since the last dump."""
        subprocess.run(["callgrind_control", "--dump", str(self.process.pid)], capture_output=True, check=True)
        return max(self.folder.glob("profile.*"), key=lambda path: int(path.suffix[1:]))


def read_profile(profile: Path) -> Cost:
    names: dict[str, str] = {}
    current = {"fn": "", "cfn": ""}
    instructions = 0
    allocations = 0
    for line in profile.read_text().splitlines():
        if function := FUNCTION.match(line):
            role, number, name = function.groups()
            current[role] = names.setdefault(number, name)
        elif line.startswith("summary:"):
            instructions = int(line.split()[1])
        # mimalloc calls its own entry points too, which would count an allocation twice.
        elif line.startswith("calls=") and ALLOCATION.match(current["cfn"]) and not ALLOCATOR.match(current["fn"]):
            allocations += int(line.removeprefix("calls=").split()[0])
    return Cost(instructions, allocations)


def free_address() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


def measure(binary: str, load: str, folder: Path) -> dict[str, Cost]:
    print(f"measuring {binary}", file=sys.stderr)
    folder.mkdir(parents=True)
    server = Server(binary, load, folder)
    try:
        server.wait_until_serving()
        time.sleep(SETTLE_SECONDS)
        return {operation.title: server.measure(operation) for operation in OPERATIONS}
    finally:
        server.process.terminate()
        server.process.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binaries", nargs="+", metavar="BINARY", type=os.path.abspath, help="an optimised vedette")
    parser.add_argument("--load", required=True, type=os.path.abspath, help="vedette-load")
    parser.add_argument("--folder", type=Path, help="a new folder that keeps the profiles, for callgrind_annotate")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the figures to this file, by binary and operation")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as temporary:
        folder = options.folder or Path(temporary)
        columns = [measure(binary, options.load, folder / str(number)) for number, binary in enumerate(options.binaries)]
    print(f"| instructions; allocations | {' | '.join(options.binaries)} |\n|---|{'---|' * len(columns)}")
    for operation in OPERATIONS:
        costs = [column[operation.title] for column in columns]
        print(f"| {operation.title} | {' | '.join(f'{cost.instructions:,}; {cost.allocations}' for cost in costs)} |")
    if options.json:
        figures = dict(zip(options.binaries, columns, strict=True))
        options.json.write_text(json.dumps(figures, default=asdict, indent=2) + "\n")


if __name__ == "__main__":
    main()
