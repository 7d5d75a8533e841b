"""Records the verdict once a second in verdicts.jsonl, and compares it with the faults of the run.

* A part that has been broken for 10 s is named by a finding that is more than a warning.
* The verdict is well before the first fault, and from 30 s after each fault.
"""

import contextlib
import dataclasses
import json
import math
import threading
import time
from collections.abc import Iterator

from service import Cluster, until

NAMED_SECONDS, WELL_SECONDS = 10, 30


@dataclasses.dataclass
class Fault:
    # Empty if the fault need not break a part, as with lost packets.
    parts: tuple[str, ...]
    began: float
    ended: float = math.inf


@dataclasses.dataclass
class Sample:
    asked: float
    answered: float
    is_well: bool
    # The kind and the name of each finding that is more than a warning.
    findings: list[tuple[str, str]]


class Verdicts:
    def __init__(self, cluster: Cluster) -> None:
        """Begins when the cluster is well for the first time."""
        self.cluster = cluster
        self.faults: list[Fault] = []
        until("the first verdict that is well", lambda: self.read().is_well)
        self.samples = [self.read()]
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.record, daemon=True)
        self.thread.start()

    @contextlib.contextmanager
    def fault(self, *parts: str) -> Iterator[Fault]:
        fault = Fault(parts, time.time())
        self.faults.append(fault)
        try:
            yield fault
        finally:
            fault.ended = time.time()

    def await_well(self) -> list[int]:
        """Waits for a new verdict that is well. Returns the hosts whose processes have exited meanwhile, and were restarted."""
        since = time.time()
        exits = []

        def is_well() -> bool:
            exits.extend(self.cluster.restart_ended())
            sample = self.samples[-1]
            return sample.asked > since and sample.is_well

        until("a verdict that is well", is_well)
        return exits

    def finish(self) -> list[str]:
        """Ends the recording. Returns the first violation of each kind."""
        self.stopped.set()
        self.thread.join()
        violations: dict[str, float] = {}
        must_name = must_be_well = 0
        for sample in self.samples:
            overdue = [fault for fault in self.faults if fault.began + NAMED_SECONDS <= sample.asked and sample.answered <= fault.ended]
            broken = {part for fault in overdue for part in fault.parts}
            must_name += bool(broken)
            for part in broken - {name for _, name in sample.findings}:
                violations.setdefault(f"the verdict does not name {part}", sample.asked)
            if not any(fault.began <= sample.answered and sample.asked < fault.ended + WELL_SECONDS for fault in self.faults):
                must_be_well += 1
                if not sample.is_well:
                    violations.setdefault(f"the verdict has {sample.findings} without a fault", sample.asked)
        print(f"{len(self.samples)} verdicts: {must_name} had to name a part, {must_be_well} had to be well")
        return [f"{time.strftime('%T', time.localtime(at))} {text}" for text, at in violations.items()]

    def record(self) -> None:
        while not self.stopped.wait(1):
            sample = self.read()
            if sample.findings != self.samples[-1].findings:
                text = ", ".join(" ".join(finding).strip() for finding in sample.findings) or "well"
                print(f"{time.strftime('%T')}      verdict: {text}", flush=True)
            self.samples.append(sample)

    def read(self) -> Sample:
        asked = time.time()
        verdict = self.cluster.status().get("verdict")
        with (self.cluster.folder / "verdicts.jsonl").open("a") as file:
            print(json.dumps({"at": asked, "verdict": verdict}), file=file)
        if not verdict:
            return Sample(asked, time.time(), False, [("no answer", "")])
        findings = [(finding["kind"], finding["name"]) for finding in verdict["findings"] if finding["severity"] != "warning"]
        return Sample(asked, time.time(), verdict["is_well"], findings)
