#!/usr/bin/env python3
"""Evaluates each expression of the dashboard against a local cluster with three managers and three groups: dashboard.py BINARY

Each expression must have a result, and each total must be that of the whole cluster. Needs openssl and promtool: see .ci/install --help.
Exit status: 0 passed, 1 failed, 2 wrong usage.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from clients import DOMAIN, Api, Phone, accounts, metrics
from sip import Dialog, publication

ROOT = Path(__file__).resolve().parents[2]
DASHBOARD = ROOT / "helm" / "files" / "dashboard.json"
HOST = "127.0.0.1"
MANAGERS = 3
USERS = [f"p{number}-udp@{DOMAIN}" for number in range(12)]
TIMEOUT_SECONDS = 120
# The check adds the series that need a call at a PBX, a calendar, a program with a stream or with gRPC, or the metrics of the
# auth-adapter, which local.sh does not serve. chart.sh compares their names with the code.
ADDED_SERIES = {
    'vedette_work_failing{kind="calendars",name=""}': 0.0,
    "vedette_http_event_streams": 1.0,
    'vedette_auth_questions_total{method="PUBLISH",outcome="allow"}': 1.0,
    "vedette_auth_billing_slow": 0.0,
    "vedette_auth_billing_down": 0.0,
    "vedette_auth_calls_total": 1.0,
    "vedette_auth_calls_queued": 0.0,
    "vedette_auth_calls_in_flight": 0.0,
    "vedette_auth_calls_in_flight_limit": 8.0,
    **{f'vedette_auth_{name}_seconds_bucket{{le="{le}"}}': 1.0 for name in ["call", "queue"] for le in ["0.1", "+Inf"]},
    'vedette_pbx_calls_total{pbx="pbx.test",outcome="started"}': 1.0,
    'vedette_http_grpc_responses_total{code="ok"}': 1.0,
}


def main() -> None:
    if sys.argv[1:] in (["-h"], ["--help"]):
        print(__doc__)
        return
    if len(sys.argv) != 2:
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    with tempfile.TemporaryDirectory() as folder, cluster(Path(sys.argv[1]).resolve(), Path(folder)) as settings:
        check(settings, Path(folder))
    print(f"All {len(targets())} expressions of the dashboard have a result, and the totals are right.")


@contextlib.contextmanager
def cluster(binary: Path, folder: Path) -> Iterator[dict[str, str]]:
    """Runs the cluster, and yields the variables of local.sh. Its upstream, PBX, peer and webhook are a socket that never answers."""
    (folder / "users.toml").write_text(accounts())
    certificate = f"openssl req -x509 -newkey ed25519 -nodes -subj /CN={DOMAIN} -keyout sip.key -out sip.crt"
    subprocess.run(certificate.split(), cwd=folder, check=True, capture_output=True)
    script = ROOT / "scripts" / "cluster" / "local.sh"
    with socket.create_server((HOST, 0)) as silent:
        neighbour = f"{HOST}:{silent.getsockname()[1]}"
        uri = f"sip:{neighbour};transport=tcp"
        watched_pbx = f'{{domain=pbx.test,server="{uri}",user=lamps,password=trial,always=[park]}}'
        relayed_pbx = f'{{domain=relayed.test,server="{uri}",upstream=true}}'
        secret = "whsec_" + base64.b64encode(b"only for the check of a dashboard").decode()
        env = {
            "PATH": os.environ["PATH"],
            "BIN": str(binary),
            "DIR": str(folder / "cluster"),
            "SIP": f"{HOST}:{free_port()}",
            "HTTP": f"{HOST}:{free_port()}",
            "AUTH": f"accounts:{folder}/users.toml",
            "VEDETTE_DOMAINS": f"[{DOMAIN},pbx.test,relayed.test]",
            "VEDETTE_MANAGER__GROUPS": "3",
            "VEDETTE_MANAGER__PBXS": f"[{watched_pbx},{relayed_pbx}]",
            "VEDETTE_MANAGER__CONNECTORS": f'[{{name=hook,kind=webhook,url="http://{neighbour}/",secret={secret}}}]',
            "VEDETTE_MANAGER__CONNECTOR_NETWORKS": f"[{HOST}/32]",
            "VEDETTE_PEERS": f'[{{name=partner,domains=[peer.test],server="{neighbour}"}}]',
            "VEDETTE_DISPATCHER__UPSTREAMS": f'[{{domains=[pbx.test],uri="{uri}"}}]',
            "VEDETTE_DISPATCHER__LISTENERS": f'[{{transport=tls,bind="{HOST}:{free_port()}"}}]',
            "VEDETTE_DISPATCHER__CERT": str(folder / "sip.crt"),
            "VEDETTE_DISPATCHER__KEY": str(folder / "sip.key"),
        }
        try:
            subprocess.run([script, "start", str(MANAGERS)], env=env, check=True, stdout=subprocess.DEVNULL)
            lines = (folder / "cluster" / "cluster").read_text().splitlines()
            yield dict(line.split("=", 1) for line in lines)
        finally:
            subprocess.run([script, "stop"], env=env, stdout=subprocess.DEVNULL)


def free_port() -> int:
    return int(subprocess.check_output(["bash", "-c", ". scripts/ports.sh && free_port"], cwd=ROOT))


def check(settings: dict[str, str], folder: Path) -> None:
    """Repeats the evaluation until it passes, because the gauges follow the state with a delay."""
    sip_port = int(settings["SIP"].split(":")[1])
    http_port = int(settings["HTTP"].split(":")[1])
    ports = [http_port, *map(int, settings["PROBE_PORTS"].split()[:MANAGERS])]
    api = Api(HOST, settings["TOKEN"], http_port)
    deadline = time.monotonic() + TIMEOUT_SECONDS
    waiting = list(USERS)
    with Phone(HOST, sip_port) as phone, socket.create_connection((HOST, sip_port)):
        while True:
            try:
                while waiting:
                    add_state(phone, api, waiting[-1])
                    waiting.pop()
                while phone.receive(1):
                    pass
                evaluate(scrape(ports), totals(settings), folder)
                return
            except (OSError, http.client.HTTPException, subprocess.CalledProcessError) as error:
                if time.monotonic() > deadline:
                    sys.exit(f"dashboard.py: {error}")
                api.connection.close()
                time.sleep(1)


def add_state(phone: Phone, api: Api, user: str) -> None:
    """Gives a user a binding, subscriptions, a publication and a source. A repetition adds no binding and no source."""
    uri = f"sip:{user}"
    contact = f"Contact: <sip:phone@{phone.address}>"
    lines, document = publication(uri, "in the office")
    for method, to, headers, body in [
        ("REGISTER", uri, [contact], ""),
        ("SUBSCRIBE", uri, [contact, "Event: presence"], ""),
        ("SUBSCRIBE", "sip:partner@peer.test", [contact, "Event: presence"], ""),
        ("PUBLISH", uri, lines, document),
    ]:
        target = f"sip:{DOMAIN}" if method == "REGISTER" else to
        status = phone.ask(Dialog(uri, to), method, target, "\r\n".join(headers), body)
        if status != 200:
            raise OSError(f"{method} of {user} to {target} was answered {status}, not 200")
    api.ask("PUT", f"/v1/presence/{user}/sources/trial", {"status": "away"})


def totals(settings: dict[str, str]) -> dict[str, int]:
    """Returns the right values, by the legend of the expression."""
    env = {"VEDETTE_API": f"http://{settings['HTTP']}", "VEDETTE_TOKEN": settings["TOKEN"]}
    groups = json.loads(subprocess.check_output([settings["BIN"], "ctl", "--json", "group"], env=env))["groups"]
    if sum(bool(group["subscriptions"]) for group in groups) < 2:
        raise OSError(f"the subscriptions are not in several groups: {groups}")
    counted = {name: sum(group[name] or 0 for group in groups) for name in ["subscriptions", "presentities"]}
    return counted | {"bindings": len(USERS), "sources of programs": len(USERS), "members": MANAGERS, "running": MANAGERS, "served": 1}


def scrape(ports: list[int]) -> list[dict[str, str]]:
    """Returns the series that the dashboard uses, as input of promtool. Each rises from 0 to its value, so that counters have a rate."""
    used = set(re.findall(r"vedette_\w+", DASHBOARD.read_text()))
    found = []
    for port in ports:
        for series, value in (metrics(HOST, port) | ADDED_SERIES).items():
            name, _, labels = series.removesuffix("}").partition("{")
            if name in used:
                found.append({"series": f'{name}{{namespace="sip",pod="{port}",{labels}}}', "values": f"0 {value:f}"})
    return found


def evaluate(series: list[dict[str, str]], expected: dict[str, int], folder: Path) -> None:
    cases = []
    for target in targets():
        expression = target["expr"].replace("$namespace", "sip").replace("$__rate_interval", "5m")
        value = expected.pop(target["legendFormat"], None)
        if value is None:
            # The comparison drops NaN.
            expression = f"group(({expression}) > -Inf)"
            value = 1
        cases.append({"expr": expression, "eval_time": "1m", "exp_samples": [{"labels": "{}", "value": value}]})
    if expected:
        sys.exit(f"dashboard.py: no expression has the legend {', '.join(expected)}")
    file = folder / "panels.json"
    file.write_text(json.dumps({"tests": [{"interval": "1m", "input_series": series, "promql_expr_test": cases}]}))
    done = subprocess.run([os.environ.get("PROMTOOL", "promtool"), "test", "rules", file], capture_output=True, text=True)
    if done.returncode:
        raise OSError(done.stdout + done.stderr)


def targets() -> list[Any]:
    return [target for panel in json.loads(DASHBOARD.read_text())["panels"] for target in panel["targets"]]


if __name__ == "__main__":
    main()
