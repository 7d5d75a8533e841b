"""Many writes beside the faults, for long runs: `vedette-load` changes publications at a fixed rate.

Each PUBLISH names the entity-tag of the last 200, so a lost write is answered 412. A PUBLISH without an answer may have been stored, and
then the next one gets 412 too; `lost_publications` leaves those out.
"""

import json
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path

PUBLICATIONS = 2_000
# Longer than any outage.
PATIENCE_SECONDS = 600
# All load comes from one address.
LIMITS = "[limits]\nrequests_per_second = 0\nrefusals_per_second = 0\n"
MIB = 1 << 20


class Writes:
    def __init__(self, at_host: Callable[..., list[str]], program: Path, dispatchers: list[str], rate: int, seconds: float) -> None:
        targets = [f"--target={dispatcher}:5060" for dispatcher in dispatchers]
        common = [*targets, "--allow-remote", "--sockets", len(targets), "--domain", "chaos.test", "--prefix", "load", "--json", "--leave"]
        common += ["--patience", PATIENCE_SECONDS]
        command = at_host(program, *common, "publish", "--presentities", PUBLICATIONS, "--rate", rate, "--duration", seconds)
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        assert self.process.stderr
        # A fault during the preparation would end the program.
        for line in self.process.stderr:
            sys.stderr.write(line)
            if line.startswith("publish: "):
                break
        threading.Thread(target=sys.stderr.writelines, args=[self.process.stderr], daemon=True).start()

    def violations(self) -> list[str]:
        """Waits for the end, and prints the counters."""
        assert self.process.stdout
        output = self.process.stdout.read()
        if self.process.wait() not in (0, 1):
            return ["vedette-load has no figures"]
        report = json.loads(output)
        losses, figures = report["losses"], report["figures"]
        print(f"{figures['publish_per_s'] * figures['seconds']:.0f} acknowledged writes; {json.dumps(losses)}")
        lost = losses.get("lost_publications", 0)
        return [f"{lost} acknowledged writes are lost"] if lost > 0 else []


def usage(pid: int, data: Path) -> str:
    """Returns the memory of a manager, and the size of its log and snapshots. The record grows until its own limit."""
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    memory = int(status.get("VmRSS", "0").split()[0]) * 1024
    # Files vanish while they are counted.
    counted = subprocess.run(["du", "--summarize", "--block-size=1", "--exclude=record", data], capture_output=True, text=True, check=False)
    return f"{memory // MIB}/{int(counted.stdout.split()[0]) // MIB}"
