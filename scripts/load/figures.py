#!/usr/bin/env python3
"""Measures one build on this machine, and writes the figures of docs/performance.md and of the README.

    scripts/load/figures.py FOLDER --binary FILE --load FILE [--old FILE] [PART...]

  one            each operation of one server, beside Kamailio with MariaDB, Kamailio in memory, and OLD
  cluster        each operation of the cluster, beside a Kamailio cluster and OLD
  instructions   the instructions and allocations of a new key and of other operations
  power          the power returns at one server, at Kamailio in memory, and at OLD
  power-cluster  the power returns at the cluster, and at a Kamailio cluster
  tenth          the provider's day with a tenth of its size
  day            the provider's day; it compares its cost with that of `tenth`, so measure `tenth` first

FOLDER keeps the result of each part. Without a PART, the parts that it lacks are measured, so the same command continues a run that was
interrupted. A named part is measured again. A FOLDER belongs to one binary and one machine; for another, name a new FOLDER.

The pages are then written from FOLDER alone. A table whose part is missing says so, and keeps no figure of an earlier run.
Use a quiet machine with two cores. `.ci/install load` installs the programs that the parts need.

Exit status: 0 measured and written, also if a target is missed; 1 a part failed; 2 wrong usage, or FOLDER belongs to another run.
"""

import argparse
import hashlib
import json
import os
import shlex
import shutil
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

import compare  # noqa: E402
import figure_pages  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
PARTS = ["one", "cluster", "instructions", "power", "power-cluster", "tenth", "day"]
DAY_SIZES = {"tenth": "0.1", "day": "1"}
# Variables of the caller that would change what a part measures, without a trace on the page.
CLEARED_VARIABLES = ("VEDETTE_", "OLD", "SHIPPED", "DIGEST", "SETTLE", "ALLOCATOR", "AT_ONCE", "SECONDS_EACH", "USERS", "TLS", "INNER")
# The time for which other work on the machine is measured, before and after a part.
SAMPLE_SECONDS = 2


@dataclass(frozen=True)
class Command:
    """What a part runs, and the file to which that writes its result."""

    words: list[str]
    output: Path
    variables: dict[str, str] = field(default_factory=dict)


def main() -> None:
    options = read_options()
    run = open_folder(options)
    missing = [part for part in PARTS if not (options.folder / f"{part}.json").exists()]
    wanted = [] if options.pages_only else options.parts or missing

    failed = [part for part in wanted if not measure(part, options)]

    if not options.no_pages:
        files = {part: options.folder / f"{part}.json" for part in PARTS}
        parts = {part: json.loads(file.read_text()) for part, file in files.items() if file.exists()}
        figure_pages.write(ROOT, run, parts)
    if failed:
        sys.exit(f"figures.py: these parts failed: {', '.join(failed)}; the lines above give the reason")


def open_folder(options: argparse.Namespace) -> dict[str, str]:
    """Returns what the run measures. Refuses a folder with results of another build or machine."""
    run = {
        "version": version_of(options.binary),
        "built_by": options.built_by,
        "binary_sha256": hashlib.sha256(options.binary.read_bytes()).hexdigest(),
        "machine": compare.machine(),
        "memory": f"{os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGE_SIZE') / 2**30:.0f} GiB",
        "host": os.uname().nodename,
    }
    if options.shipped and version_of(options.shipped) != run["version"]:
        refuse(f"--shipped is {version_of(options.shipped)} and --binary is {run['version']}; build both from one commit")
    file = options.folder / "run.json"
    if not file.exists():
        if any((options.folder / f"{part}.json").exists() for part in PARTS):
            refuse(f"{options.folder} has results, but no run.json that names their build; name a new folder")
        options.folder.mkdir(parents=True, exist_ok=True)
        store(file, run)
    stored = json.loads(file.read_text())
    for name, value in run.items():
        if stored.get(name) != value:
            refuse(f"{options.folder} has the {name} {stored.get(name)!r}, and this run has {value!r}; name a new folder")
    return run


def measure(part: str, options: argparse.Namespace) -> bool:
    """Runs a part, and returns whether its result was stored. A part that fails leaves its earlier result."""
    print(f"figures.py: measuring {part}", file=sys.stderr, flush=True)
    work = options.folder / f"{part}.work"
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir()
    command = command_of(part, options, work)
    environment = {name: value for name, value in os.environ.items() if not name.startswith(CLEARED_VARIABLES)}

    others_before = busy_cores()
    sync_seconds = compare.sync_time()
    begun = time.monotonic()
    with subprocess.Popen(command.words, cwd=ROOT, env=environment | command.variables) as process:
        try:
            process.wait()
        finally:
            # After an interruption the part must stop its servers, which SIGKILL would not let it do.
            process.terminate()
    # A part writes its output at its end, also if a target is missed.
    if not command.output.exists():
        return False

    record = {
        "result": json.loads(command.output.read_text()),
        "minutes": (time.monotonic() - begun) / 60,
        "other_cores": max(others_before, busy_cores()),
        "sync_ms": sync_seconds * 1000,
        "old": version_of(options.old) if options.old else None,
        "variables": {name: value for name, value in command.variables.items() if name in ("REPEAT", "SECONDS_EACH", "USERS")},
    }
    if part in DAY_SIZES:
        record["flags"] = options.day_flags
        record["plot"] = command.output.with_suffix(".svg").read_text()
    store(options.folder / f"{part}.json", record)
    print(f"figures.py: {part} took {record['minutes']:.1f} minutes", file=sys.stderr, flush=True)
    return True


def command_of(part: str, options: argparse.Namespace, work: Path) -> Command:
    if part in DAY_SIZES:
        return day_command(part, options, work)
    output = work / "result.json"
    if part == "instructions":
        return Command(["scripts/load/instructions.py", "--load", str(options.load), "--json", str(output), str(options.binary)], output)
    return comparison_command(part, options, output)


def day_command(part: str, options: argparse.Namespace, work: Path) -> Command:
    folder = work / "day"
    words = ["scripts/load/day.py", str(folder), "--binary", str(options.binary), "--load", str(options.load), "--size", DAY_SIZES[part]]
    tenth = options.folder / "tenth.json"
    if part == "day" and tenth.exists():
        record = json.loads(tenth.read_text())
        # A tenth with other calls or events would give a ratio that says nothing about the size.
        if record["flags"] != options.day_flags:
            refuse(f"the tenth was measured with --day-flags={record['flags']!r}; give the same flags, or measure the tenth again")
        store(work / "tenth.json", record["result"])
        words += ["--beside", str(work / "tenth.json")]
    return Command([*words, *shlex.split(options.day_flags)], folder / "day.json")


def comparison_command(part: str, options: argparse.Namespace, output: Path) -> Command:
    tables = {
        "one": ["one", "database", "old-one", "shipped"],
        "cluster": ["cluster", "old"],
        "power": ["one", "old-one", "shipped"],
        "power-cluster": ["cluster"],
    }[part]
    variables = {"BIN": options.binary, "PRESLOAD": options.load, "JSON": output, "REPEAT": options.rounds, "COUNT": 0}
    if part.startswith("power"):
        variables |= {"ROWS": "power", "USERS": options.phones}
    else:
        variables |= {"ROWS": "paced,saturated", "SECONDS_EACH": f"{options.seconds:g}"}
    for name, binary, its_tables in (("OLD", options.old, ("old", "old-one")), ("SHIPPED", options.shipped, ("shipped",))):
        if binary:
            variables[name] = binary
        else:
            tables = [table for table in tables if table not in its_tables]
    return Command(["scripts/load/compare.sh", *tables], output, {name: str(value) for name, value in variables.items()})


def busy_cores() -> float:
    """Returns how many cores are in use, while no part runs."""
    before = busy_seconds()
    time.sleep(SAMPLE_SECONDS)
    return (busy_seconds() - before) / SAMPLE_SECONDS


def busy_seconds() -> float:
    user, nice, system, _idle, _iowait, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


def version_of(binary: Path) -> str:
    return compare.first_line([str(binary), "--version"]).removeprefix("vedette ")


def store(file: Path, value: Any) -> None:
    """Gives the file its name last, so that an interrupted write does not count as a result."""
    unfinished = file.with_suffix(".new")
    unfinished.write_text(json.dumps(value, indent=2) + "\n")
    unfinished.replace(file)


def refuse(reason: str) -> None:
    print(f"figures.py: {reason}", file=sys.stderr)
    sys.exit(2)


def program(text: str) -> Path:
    if not os.path.isfile(text) or not os.access(text, os.X_OK):
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    return Path(text).resolve()


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", metavar="FOLDER", type=lambda text: Path(text).resolve())
    parser.add_argument("parts", metavar="PART", nargs="*")
    parser.add_argument("--binary", metavar="FILE", required=True, type=program, help="an optimised vedette")
    parser.add_argument("--built-by", metavar="COMMAND", default="cargo install", help="how it was built, for the pages [%(default)s]")
    parser.add_argument("--load", metavar="FILE", required=True, type=program, help="vedette-load")
    parser.add_argument("--old", metavar="FILE", type=program, help="the last release, built like --binary")
    parser.add_argument("--shipped", metavar="FILE", type=program, help="the commit of --binary, built by scripts/release.sh")
    parser.add_argument("--rounds", metavar="N", type=int, default=5, help="the rounds of each comparison [%(default)s]")
    parser.add_argument("--seconds", metavar="N", type=float, default=1, help="the length of a row in each round [%(default)s]")
    parser.add_argument("--phones", metavar="N", type=int, default=10_000, help="the phones of the power return [%(default)s]")
    parser.add_argument("--day-flags", metavar="TEXT", default="", help="more flags of day.py for both days; write --day-flags='...'")
    pages = parser.add_mutually_exclusive_group()
    pages.add_argument("--no-pages", action="store_true", help="only measure")
    pages.add_argument("--pages-only", action="store_true", help="only write the pages")
    options = parser.parse_intermixed_args()
    for part in options.parts:
        if part not in PARTS:
            parser.error(f"{part!r} is not a part; choose from {', '.join(PARTS)}")
    if options.pages_only and options.parts:
        parser.error("--pages-only measures no part; leave out the parts or the flag")
    if min(options.rounds, options.seconds, options.phones) <= 0:
        parser.error("--rounds, --seconds and --phones must be positive")
    return options


if __name__ == "__main__":
    compare.exit_at_signals()
    main()
