"""The checks of chart.sh."""

import concurrent.futures
import difflib
import functools
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import kubernetes_validate
import yaml

CHART = pathlib.Path("helm")
SETTINGS_SCHEMA = pathlib.Path("crates/vedette/vedette.schema.json")
VERSIONS = ["1.27", "1.31", "1.34"]
HELM, PROMTOOL, BIN = (os.environ.get(name) for name in ["HELM", "PROMTOOL", "BIN"])
UPDATES = sys.argv[1:] == ["update"]
VALIDATED = set()
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
# Wrong values, each with a word that the error must contain.
MISTAKES = {
    "managers.replicas=2": "either fails",
    "managers.copies=4": "copies",
    "manager.replicas=3": "manager",
    "dispatchers.mode=nodeport": "mode",
    "dispatchers.service.type=NodePort,dispatchers.ports.sip=30060": "dispatchers.service.address",
    "dispatchers.service.type=NodePort,dispatchers.service.address=192.0.2.1": "dispatchers.ports.sip",
    "dispatchers.service.spec.type=NodePort": "type",
    "dispatchers.virtualAddress=192.0.2.10": "dispatchers.mode=host",
    "dispatchers.mode=host,dispatchers.virtualAddress=192.0.2.10/24": "virtualAddress",
    "dispatchers.ports.sip=0": "sip",
    "managers.disruptionBudget=one": "disruptionBudget",
    "managers.spread=yes": "spread",
    "env.POD_IP=192.0.2.1": "POD_IP",
    "tls.source=existing": "existing",
    "dispatchers.service.address=192.0.2.1:5060": "address",
    "ingress.enabled=true": "host",
    "ipFamily=ipv6": "ipFamily",
    "dispatchers.mode=host,networkPolicy.enabled=true": "networkPolicy.nodes",
    "backup.enabled=true,backup.restore=x.backup,managers.replicas=0,managers.persistence.enabled=false": "persistence",
    "backup.survivor=vedette-manager-2": "replicas",
    "backup.survivor=manager-2,managers.replicas=0": "vedette-manager-2",
    "backup.survivor=vedette-manager-2,backup.restore=x.backup,managers.replicas=0": "both",
    "image.digest=abcdef1": "digest",
    "fullnameOverride=Presence": "fullnameOverride",
    "config.limits.conections=5": "conections",
    "backup.recipients={AGE-SECRET-KEY-1}": "recipients",
    "backup.s3.bucket=s3://backups": "bucket",
    "backup.enabled=true,backup.s3.bucket=backups": "backup.s3.secret",
    "backup.restore=x.backup.age,managers.replicas=0": "backup.identity",
    "backup.drill=true": "backup.restore",
    "backup.drill=true,backup.restore=x.backup,managers.replicas=0,dispatchers.mode=host": "dispatchers.mode=service",
    "monitoring.backupHours=1d": "backupHours",
    "site.second=true,site.name=b,site.other.managers[0].name=a-0,site.other.managers[0].grpc=a:7201": "secret.existing",
    "site.second=true,site.name=b,site.other.managers[0].name=a-0,site.other.managers[0].grpc=a:7201,secret.existing=s": "tls.source",
}


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True)
    return done.returncode, done.stdout, done.stderr.strip()


@functools.cache
def rendered(values, version):
    status, text, error = run(HELM, "template", "vedette", CHART, "-f", values, "--namespace", "sip", "--kube-version", version)
    if status:
        raise ValueError(error)
    # Replaces the secrets generated for this rendering.
    text = re.sub(r"(?<=: )[A-Za-z0-9+/]{50,}=*$", "(made)", text, flags=re.M)
    text = re.sub(r'"[A-Za-z0-9+/]{500,}=*"', '"(made)"', text)
    text = re.sub(r'(?<=vedette/pods: )"\w+"', "(made)", text)
    # Versions of Helm differ in the empty lines after a document.
    return re.sub(r"\n+(---\n|$)", r"\n\1", text)


def differing(text, default):
    """Returns the difference from the default rendering, or the whole text of that itself."""
    if text == default:
        return text
    lines = difflib.unified_diff(default.splitlines(), text.splitlines(), lineterm="", n=0)
    return "".join("\n" if line.startswith("@@") else line + "\n" for line in [*lines][2:])


def check(values):
    """Returns the problems of the chart with these values."""
    status, _, error = run(HELM, "lint", "--strict", CHART, "-f", values)
    if status:
        yield f"helm lint: {error}"
    kept = CHART / "ci" / "rendered" / values.name
    for version in VERSIONS:
        text = rendered(values, version)
        shown = differing(text, rendered(CHART / "ci" / "default.yaml", version))
        if UPDATES and version == VERSIONS[-1]:
            kept.parent.mkdir(exist_ok=True)
            kept.write_text(shown)
        before = kept.read_text() if kept.exists() else ""
        if shown != before and not UPDATES:
            diff = difflib.unified_diff(before.splitlines(), shown.splitlines(), str(kept), f"for {version}", lineterm="", n=1)
            yield "\n".join([*diff][:40]) + "\nIf this change is intended, run scripts/kubernetes/chart.sh update"
        objects = [found for found in yaml.load_all(text, LOADER) if found]
        for found in objects:
            name = f"{found['kind']} {found['metadata']['name']} for {version}"
            if (as_text := version + repr(found)) in VALIDATED:
                continue
            VALIDATED.add(as_text)
            try:
                kubernetes_validate.validate(found, version, strict=True)
            except kubernetes_validate.ValidationError as error:
                yield f"{name}: {error.message}"
            except kubernetes_validate.SchemaNotFoundError:
                if "." not in found["apiVersion"].split("/")[0] or found["apiVersion"].split("/")[0].endswith(".k8s.io"):
                    yield f"{name}: Kubernetes {version} has no {found['apiVersion']}"
    if BIN:
        yield from check_settings(objects)


def check_settings(objects):
    """Checks the settings of each role's pods with `vedette check`."""
    maps = {found["metadata"]["name"]: found["data"] for found in objects if found["kind"] == "ConfigMap"}
    workloads = [found for found in objects if found["kind"] in ("StatefulSet", "Deployment", "DaemonSet")]
    with tempfile.TemporaryDirectory() as folder:
        files = pathlib.Path(folder)
        make_files(files)
        for workload in workloads:
            container = workload["spec"]["template"]["spec"]["containers"][0]
            role, *flags = container["args"]
            env = {"POD_IP": "::1" if "[::]" in repr(maps) else "127.0.0.1"}
            for variable in container["env"]:
                source = variable.get("valueFrom", {})
                reference = source.get("configMapKeyRef")
                is_own = reference and reference["name"] in maps
                value = maps[reference["name"]][reference["key"]] if is_own else variable.get("value", "vedette-manager-0")
                if variable["name"] != "POD_IP":
                    env[variable["name"]] = in_folder(value.replace("$(POD_IP)", env["POD_IP"]), files)
            settings = files / "vedette.yaml"
            settings.write_text(in_folder(next(iter(maps[name]["vedette.yaml"] for name in maps if "vedette.yaml" in maps[name])), files))
            done = subprocess.run([BIN, "check", "--config", settings, "--role", role, *flags], capture_output=True, text=True, env=env)
            if done.returncode:
                yield f"vedette check, role {role}: {done.stderr.strip()}"


def in_folder(text, files):
    return re.sub(r"/etc/vedette(-billing|-pbx|-upstream)?/", f"{files}/", text)


def make_files(files):
    """Creates the files of the pods' volumes."""
    (files / "secret").write_text("a secret for checking the settings\n")
    (files / "token").write_text("a-token-for-checking-the-settings\n")
    (files / "metrics-token").write_text("a-token-for-checking-the-metrics\n")
    (files / "accounts.toml").write_text('[[account]]\nuri = "sip:anna@example.com"\npassword = "pw"\n')
    (files / "phones").mkdir()
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    authority = ["-subj", "/CN=authority", "-keyout", files / "ca.key", "-out", files / "ca.crt"]
    subprocess.run([*request, *authority], check=True, capture_output=True)
    own = ["-subj", "/CN=vedette.internal", "-addext", "subjectAltName=DNS:vedette.internal", "-addext", "basicConstraints=critical,CA:FALSE"]
    signed = ["-CA", files / "ca.crt", "-CAkey", files / "ca.key", "-keyout", files / "tls.key", "-out", files / "tls.crt"]
    subprocess.run([*request, *own, *signed], check=True, capture_output=True)
    for name in ["tls.crt", "tls.key"]:
        (files / "phones" / name).write_bytes((files / name).read_bytes())


def check_mistake(mistake):
    status, _, error = run(HELM, "template", "vedette", CHART, "--set", mistake)
    if not status:
        yield f"--set {mistake} is accepted"
    elif MISTAKES[mistake] not in error:
        yield f"--set {mistake} is refused, but the error does not contain {MISTAKES[mistake]!r}: {error}"


def check_alerts():
    """Checks that Prometheus can parse the alerts, that their tests pass, and that each has tests and a section in docs/monitoring.md."""
    rules = CHART / "files" / "alerts.yaml"
    status, output, error = run(PROMTOOL, "check", "rules", rules) if PROMTOOL else (0, "", "")
    if status:
        yield f"promtool: {output}{error}"
    status, output, error = run(PROMTOOL, "test", "rules", CHART / "ci" / "alerts" / "tests.yaml") if PROMTOOL else (0, "", "")
    if status:
        yield f"promtool: {output}{error}"
    recipes = {line[4:].strip().lower() for line in open("docs/monitoring.md") if line.startswith("### ")}
    tests = yaml.safe_load((CHART / "ci" / "alerts" / "tests.yaml").read_text())["tests"]
    tested = {(case["alertname"], bool(case["exp_alerts"])) for test in tests for case in test["alert_rule_test"]}
    for group in yaml.safe_load(rules.read_text())["groups"]:
        for rule in group["rules"]:
            if "record" in rule:
                continue
            if not {(rule["alert"], True), (rule["alert"], False)} <= tested:
                yield f"{rule['alert']}: helm/ci/alerts/tests.yaml needs a case in which it fires, and a case in which it does not"
            anchor = rule["annotations"]["runbook_url"].split("#")[1]
            if anchor != rule["alert"].lower() or anchor not in recipes:
                yield f"{rule['alert']}: docs/monitoring.md has no section #{anchor}"


def check_metric_names() -> Iterator[str]:
    """Checks that the code has each metric and each `kind` that the alerts and the dashboard use."""
    sources = (file for folder in ["cluster", "crates"] for file in pathlib.Path(folder).glob("**/src/**/*.rs"))
    known = {name for file in sources for name in re.findall(r'"(\w+)"', file.read_text())}
    for file in [CHART / "files" / "alerts.yaml", CHART / "files" / "dashboard.json"]:
        text = file.read_text()
        metrics = {name.removesuffix("_bucket") for name in re.findall(r"vedette_\w+", text)}
        kinds = {kind for choice in re.findall(r'kind[=!~]+\\?"([\w|]+)', text) for kind in choice.split("|")}
        for name in sorted((metrics | kinds) - known):
            yield f"{file} uses {name}, which the code does not have"


def check_generated() -> Iterator[str]:
    """Checks or updates the files that follow the schema of the settings: `config` in the values' schema, and what a change restarts."""
    settings = json.loads(SETTINGS_SCHEMA.read_text())
    del settings["$schema"]
    values = CHART / "values.schema.json"
    line = f'    "config": {json.dumps(settings)},'
    expected = {
        values: re.sub(r'^    "config": .*', lambda _: line, values.read_text(), flags=re.M),
        CHART / "files" / "reloadable.txt": "".join(f"{key}\n" for key in sorted(reloadable(settings))),
        CHART / "files" / "roles.yaml": "".join(f"{key}: [{', '.join(names)}]\n" for key, names in sorted(roles(settings))),
    }
    for file, text in expected.items():
        if UPDATES:
            file.write_text(text)
        elif file.read_text() != text:
            yield f"{file} does not follow {SETTINGS_SCHEMA}: run scripts/kubernetes/chart.sh update"


def reloadable(schema: dict[str, Any], prefix: str = "") -> Iterator[str]:
    for name, setting in schema.get("properties", {}).items():
        if setting.get("x-reloadable"):
            yield prefix + name
        else:
            yield from reloadable(setting, f"{prefix}{name}.")


def roles(schema: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, list[str]]]:
    """Returns each setting with the roles that use it."""
    for name, setting in schema["properties"].items():
        if "x-roles" in setting:
            yield prefix + name, setting["x-roles"].split()
        else:
            yield from roles(setting, f"{prefix}{name}.")


def objects_with(values: str) -> list[Any]:
    command = [HELM, "template", "vedette", CHART, "--set", f"tls.source=none,{values}"]
    return [found for found in yaml.load_all(subprocess.check_output(command), LOADER) if found]


def pods_of(objects: list[Any]) -> dict[str, Any]:
    """Returns the pod template of each role."""
    workloads = [found for found in objects if found["kind"] in ("StatefulSet", "Deployment", "DaemonSet")]
    return {found["metadata"]["name"].removeprefix("vedette-"): found["spec"]["template"] for found in workloads}


def check_restarts() -> Iterator[str]:
    """Checks that a setting changes the pods of a role only if the role uses the setting and cannot reload it."""
    all_apis = "config.http.managers={vedette-manager:7201}"
    for base, change, expected in [
        ("", "config.log.level=debug,config.limits.connections=5000,config.http.trusted_proxies={10.0.0.0/8}", ""),
        ("", "config.auth.when_down.publish=open,config.auth.stale_seconds=7200,config.auth.deadline_ms=800", ""),
        ("pbx=pbx.test", "pbx=pbx.test,domains={a.test,b.test},config.tenants[0].name=b,config.tenants[0].domains={b.test}", ""),
        ("auth.accounts=a", "auth.accounts=a,config.manager.pbxs[0].domain=vedette.test,config.manager.pbxs[0].server=pbx.test", ""),
        ("", "config.log.format=text", "api auth dispatcher manager"),
        ("", "config.auth.cache_entries=5000", "auth"),
        ("", "config.http.brand.name=Example", "api"),
        ("", "config.expires.publish.max=7200,config.limits.pending=100", "manager"),
        ("", "config.dispatcher.keepalive_seconds=20,config.limits.headers=100", "dispatcher"),
        ("", "config.manager.feature_code=*49", "dispatcher manager"),
        (all_apis, f"{all_apis},config.http.brand.name=Example", "api auth dispatcher manager"),
    ]:
        before, after = pods_of(objects_with(base)), pods_of(objects_with(change))
        restarted = " ".join(sorted(role for role in before if before[role] != after[role]))
        if restarted != expected:
            yield f"{change} restarts [{restarted}] instead of [{expected}]"


def check_metrics_token() -> Iterator[str]:
    """Checks that /metrics needs the token where its port is published, and that the PodMonitor then sends the token."""
    for values, expected in [
        ("", ""),
        ("ingress.enabled=true,ingress.host=a.test", "api"),
        ("dispatchers.mode=host", "dispatcher"),
        ("dispatchers.mode=host,monitoring.token=false", ""),
        ("dispatchers.mode=host,secret.existing=own", ""),
        ("monitoring.token=true,secret.existing=own", "api auth dispatcher manager"),
    ]:
        objects = objects_with(f"monitoring.podMonitor=true,{values}")
        guarded = " ".join(sorted(role for role, pod in pods_of(objects).items() if "METRICS_TOKEN_FILE" in repr(pod)))
        is_sent = any("authorization" in repr(found["spec"]) for found in objects if found["kind"] == "PodMonitor")
        if guarded != expected or is_sent != bool(expected):
            yield f"with {values} [{guarded}] need the token instead of [{expected}]; the PodMonitor sends it: {is_sent}"


def check_released_values() -> Iterator[str]:
    """Checks that the values which the last release lacks may be missing, as they are after `helm upgrade --reuse-values`."""
    added = ["env", "commonLabels", "managers.spread", "monitoring.token", "networkPolicy.egress", "dispatchers.ports"]
    added += ["dispatchers.service.combined", "dispatchers.service.spec", "dispatchers.virtualAddress"]
    added += [f"{role}.{key}" for role in ["managers", "dispatchers", "auth", "api"] for key in ["env", "disruptionBudget"]]
    common = "secret.existing=own,networkPolicy.enabled=true,dispatchers.service.type=LoadBalancer"
    if objects_with(",".join([common, *(f"{key}=null" for key in added)])) != objects_with(common):
        yield "a missing value has another effect than its default"


def check_names() -> Iterator[str]:
    """Checks that fullnameOverride reaches each name and each reference to a name."""
    objects = objects_with("fullnameOverride=presence,backup.enabled=true,networkPolicy.enabled=true,tls.source=generated")
    if names := re.findall(r"(?<!/etc/)vedette-[\w-]+", json.dumps(objects)):
        yield f"fullnameOverride does not change {sorted(set(names))}"


def check_without_cluster() -> Iterator[str]:
    """Checks the values that helm/README.md names for Argo CD, which renders without the cluster, and runs the hooks before every sync."""
    base = "secret.existing=own,monitoring.token=true,monitoring.podMonitor=true,backup.enabled=true"
    for values in [f"{base},tls.source=existing,tls.existing=own", f"{base},tls.source=cert-manager,tls.issuerRef.name=own"]:
        first, second = objects_with(values), objects_with(values)
        for found, again in zip(first, second, strict=True):
            name = f"{found['kind']} {found['metadata']['name']}"
            hook = annotations_of(found).get("helm.sh/hook", "")
            if "pre-" in hook and "VEDETTE_API" in repr(found):
                yield f"{name} needs a running cluster, so it stops the first sync, and each sync while a node is drained"
            if not hook and found != again:
                yield f"{name} differs in each rendering, so each sync changes it"


def check_services() -> Iterator[str]:
    """Checks that a tool which renders without the cluster keeps the Services of a release. The row `services` of run.py has a cluster."""
    one, two = ["vedette-dispatcher"], ["vedette-dispatcher-tcp", "vedette-dispatcher-udp"]
    for combined, expected in [("auto", two), ("false", two), ("true", one)]:
        objects = objects_with(f"dispatchers.service.type=LoadBalancer,dispatchers.service.combined={combined}")
        names = sorted(found["metadata"]["name"] for found in objects if found.get("spec", {}).get("type") == "LoadBalancer")
        if names != expected:
            yield f"dispatchers.service.combined={combined} gives {names} instead of {expected}"


def check_kept() -> Iterator[str]:
    """Checks that no tool deletes a disk or a generated secret when a change of the values ends its rendering."""
    needed = {"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false", "kustomize.toolkit.fluxcd.io/prune": "disabled"}
    for found in objects_with("tls.source=generated,backup.enabled=true,backup.restore=x.backup,managers.replicas=0"):
        is_generated_secret = found["kind"] == "Secret" and "data" in found
        if found["kind"] != "PersistentVolumeClaim" and not is_generated_secret:
            continue
        for key, value in needed.items():
            if value not in annotations_of(found).get(key, "").split(","):
                yield f"{found['kind']} {found['metadata']['name']} lacks the annotation {key}: {value}"


def annotations_of(found: Any) -> dict[str, str]:
    return dict(found["metadata"].get("annotations", {}))


def check_version():
    chart, cargo = yaml.safe_load((CHART / "Chart.yaml").read_text()), pathlib.Path("Cargo.toml").read_text()
    version = re.search(r'^version = "(.*)"', cargo, re.M).group(1)
    for key in ["version", "appVersion"]:
        if chart[key] != version:
            yield f"{key} is {chart[key]}, but the workspace has version {version}"


def check_packaged():
    """Checks that the commit in the version of a packaged chart gives a valid label, and does not change the image's tag."""
    with tempfile.TemporaryDirectory() as folder:
        run(HELM, "package", CHART, "--version", "1.2.3+abcdef1", "--app-version", "1.2.3+abcdef1", "--destination", folder)
        status, text, error = run(HELM, "template", "vedette", f"{folder}/vedette-1.2.3+abcdef1.tgz")
    if status:
        yield f"helm template: {error}"
    for pattern, expected in [(r'"app.kubernetes.io/version":"(.*?)"', "1.2.3_abcdef1"), (r" image: (.*)", "vedette:1.2.3")]:
        if (found := set(re.findall(pattern, text))) != {expected}:
            yield f"the packaged chart has {sorted(found)} instead of {expected}"


def main():
    # The other checks read the generated files.
    outdated = [*check_generated()]
    files = [*sorted((CHART / "ci").glob("*.yaml")), *sorted((CHART / "sizes").glob("*.yaml"))]
    jobs = {str(values): lambda values=values: [*check(values)] for values in files}
    jobs |= {"mistakes": lambda: [wrong for mistake in MISTAKES for wrong in check_mistake(mistake)]}
    jobs |= {"alerts": lambda: [*check_alerts()], "version": lambda: [*check_version()], "packaged": lambda: [*check_packaged()]}
    jobs |= {"generated": lambda: outdated, "metrics": lambda: [*check_metric_names()]}
    jobs |= {"token": lambda: [*check_metrics_token()], "released": lambda: [*check_released_values()]}
    jobs |= {"restarts": lambda: [*check_restarts()], "names": lambda: [*check_names()]}
    jobs |= {"without cluster": lambda: [*check_without_cluster()], "kept": lambda: [*check_kept()]}
    jobs |= {"services": lambda: [*check_services()]}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        found = {name: pool.submit(job) for name, job in jobs.items()}
    wrong = 0
    for name, job in found.items():
        complaints = job.result()
        wrong += len(complaints)
        print(f"{'no' if complaints else 'ok'}  {name}")
        for complaint in complaints:
            print("    " + complaint.replace("\n", "\n    "))
    needs = {
        "the syntax and the tests of the alerts, because promtool is missing; see .ci/install --help": PROMTOOL,
        "`vedette check` of the rendered settings, because BIN is not set": BIN,
    }
    skipped = [what for what, tool in needs.items() if not tool]
    for what in skipped:
        print(f"skipped: {what}")
    print(f"The chart has {wrong or 'no'} faults.", flush=True)
    if skipped and os.environ.get("TESTS_NO_SKIP") == "1":
        sys.exit("chart.sh: a skip is a failure with TESTS_NO_SKIP=1")
    sys.exit(wrong > 0)


main()
