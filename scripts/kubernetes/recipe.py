"""The parts of docs/kubernetes-edge.md that provider.py runs on this computer: Kamailio, the script that follows the pods, and billing.

The files are the named blocks of that page, and those that it links in docs/recipes. Only addresses, folders and the namespace are
replaced.
"""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
from pathlib import Path

from clients import PASSWORD
from edge_phones import USERS
from run import NAMESPACE, Failed, kubectl, until

PAGE = Path(__file__).resolve().parents[2] / "docs" / "kubernetes-edge.md"
RECIPES = PAGE.parent / "recipes"
# The edge's address for the phones, which run on this computer.
PUBLIC_ADDRESS = "127.0.0.40"


class Recipe:
    """`address` is the address of this computer that the pods reach. `folder` gets the files and the logs."""

    def __init__(self, folder: Path, address: str, billing: str) -> None:
        self.folder = folder
        self.address = address
        self.billing = billing
        self.certificate = folder / "edge.crt"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        with socket.create_server((address, 0)) as free:
            self.billing_port = free.getsockname()[1]

    def write(self, block: str) -> Path:
        """Writes a block of the page, or a file of docs/recipes, to a file of its name."""
        texts = {recipe.stem: recipe.read_text() for recipe in RECIPES.iterdir()}
        texts.update(re.findall(r"^```\w+ (\S+)\n(.*?)^```$", PAGE.read_text(), re.M | re.S))
        text = texts[block]
        replacements = {
            "192.0.2.40": PUBLIC_ADDRESS,
            "10.0.0.40": self.address,
            "10.0.0.50:7400": f"{self.address}:{self.billing_port}",
            "/etc/kamailio": str(self.folder),
            "/run/kamailio": str(self.folder),
            "namespace sip": f"namespace {NAMESPACE}",
            "-n sip": f"-n {NAMESPACE}",
            "=sip:edge": f"={NAMESPACE}:edge",
        }
        file = self.folder / block
        file.write_text(re.sub("|".join(map(re.escape, replacements)), lambda found: replacements[found.group()], text))
        return file

    def run(self, block: str) -> None:
        self.call("sh", "-e", str(self.write(block)))

    def start_billing(self, domains: list[str]) -> None:
        """Starts the example server, or restarts it, with the accounts of these customers."""
        accounts = self.folder / "customers.toml"
        entry = '[[customer]]\nuri = "sip:{}@{}"\npassword = "{}"\ntenant = "{}"\n'
        accounts.write_text("".join(entry.format(user, domain, PASSWORD, domain.partition(".")[0]) for domain in domains for user in USERS))
        self.stop("billing")
        self.start("billing", [self.billing, f"--listen={self.address}:{self.billing_port}", f"--accounts={accounts}"])
        self.await_port("billing", self.address, self.billing_port)

    def start_edge(self) -> None:
        self.run("provider-account")
        self.start("follow", ["sh", str(self.write("provider-follow"))], KUBECONFIG=str(self.write_edge_kubeconfig()))
        until((self.folder / "dispatcher.list").exists, "the list of dispatchers")

        names = ["-subj", "/CN=edge", "-addext", f"subjectAltName=IP:{PUBLIC_ADDRESS}"]
        self.call("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *names, "-keyout", "edge.key", "-out", str(self.certificate))
        self.start("kamailio", ["kamailio", "-DD", "-E", "-f", str(self.write("provider-kamailio")), "-Y", str(self.folder)])
        self.await_port("kamailio", PUBLIC_ADDRESS, 5061)

    def stop_all(self) -> None:
        for name in list(self.processes):
            self.stop(name)

    def write_edge_kubeconfig(self) -> Path:
        """The script gets only the rights of the page's account, so that a missing right fails the test."""
        config = json.loads(kubectl("config", "view", "--minify", "--flatten", "-o", "json"))
        config["users"][0]["user"] = {"token": kubectl("create", "token", "edge", "--duration=2h").strip()}
        file = self.folder / "kubeconfig"
        file.write_text(json.dumps(config))
        return file

    def call(self, *command: str) -> None:
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True)
        if done.returncode:
            raise Failed(f"{' '.join(command[:3])}: {done.stderr.strip()[-600:]}")

    def start(self, name: str, command: list[str], **env: str) -> None:
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                command, env=os.environ | env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )

    def stop(self, name: str) -> None:
        if process := self.processes.pop(name, None):
            # The whole group, because Kamailio and the script have children.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def await_port(self, name: str, address: str, port: int) -> None:
        def listens() -> bool:
            if self.processes[name].poll() is not None:
                raise Failed(f"{name} has exited: {(self.folder / f'{name}.log').read_text()[-600:]}")
            with socket.socket() as probe:
                return probe.connect_ex((address, port)) == 0

        until(listens, f"the port of {name}")
