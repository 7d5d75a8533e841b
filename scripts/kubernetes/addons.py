"""The name server and the volumes of cluster.py. Other clusters have CoreDNS and a CSI driver for them, which need a registry."""

import http.client
import json
import signal
import ssl
import subprocess
from pathlib import Path
from typing import Any

STORAGE_CLASS = {
    "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
    "provisioner": "vedette.test/local",
    "volumeBindingMode": "WaitForFirstConsumer",
}
# The scheduler writes this annotation to a claim when it has chosen the node of the claim's first pod.
SELECTED_NODE = "volume.kubernetes.io/selected-node"


class Addons:
    def __init__(self, folder: Path, certificate: Path, token: str, address: str) -> None:
        self.folder, self.token = folder, token
        trust = ssl.create_default_context(cafile=certificate)
        self.connection = http.client.HTTPSConnection(address, 6443, context=trust, timeout=30)
        self.request("POST", "/apis/storage.k8s.io/v1/storageclasses", STORAGE_CLASS)
        self.hosts = folder / "hosts"
        self.hosts.touch()
        own = ["--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/", "--user=root", "--pid-file", "--log-facility=-"]
        self.dnsmasq = subprocess.Popen(["dnsmasq", "--keep-in-foreground", *own, f"--addn-hosts={self.hosts}"])

    def update(self) -> None:
        try:
            self.update_names()
            self.update_volumes()
        except (OSError, http.client.HTTPException, subprocess.CalledProcessError) as error:
            print(f"addons: {error}", flush=True)
            self.connection.close()

    def update_names(self) -> None:
        """Gives each Service its address, and a headless Service those of its ready pods."""
        lines = []
        slices = self.request("GET", "/apis/discovery.k8s.io/v1/endpointslices")["items"]
        for service in self.request("GET", "/api/v1/services")["items"]:
            name, namespace = service["metadata"]["name"], service["metadata"]["namespace"]
            addresses = [service["spec"].get("clusterIP")]
            if addresses == ["None"]:
                own = [found for found in slices if service_of(found) == (namespace, name)]
                endpoints = [endpoint for found in own for endpoint in found["endpoints"] or []]
                addresses = [endpoint["addresses"][0] for endpoint in endpoints if endpoint["conditions"].get("ready")]
            lines += [f"{address} {name}.{namespace}.svc.cluster.local\n" for address in addresses if address]
        if (text := "".join(sorted(lines))) != self.hosts.read_text():
            self.hosts.write_text(text)
            self.dnsmasq.send_signal(signal.SIGHUP)

    def update_volumes(self) -> None:
        """Gives each claim a file system of the requested size on the node of its pod, and removes it after the claim."""
        volumes = {volume["metadata"]["name"]: volume for volume in self.request("GET", "/api/v1/persistentvolumes")["items"]}
        for claim in self.request("GET", "/api/v1/persistentvolumeclaims")["items"]:
            node = claim["metadata"].get("annotations", {}).get(SELECTED_NODE)
            if node and claim["status"]["phase"] == "Pending" and claim["metadata"]["uid"] not in volumes:
                self.create_volume(claim, node)
        for name, volume in volumes.items():
            path = self.folder / "volumes" / name
            if volume["status"]["phase"] == "Released" and path.is_mount():
                subprocess.run(["umount", path], check=True)
                path.with_suffix(".ext4").unlink()
                self.request("DELETE", f"/api/v1/persistentvolumes/{name}")

    def create_volume(self, claim: Any, node: str) -> None:
        name, size = claim["metadata"]["uid"], claim["spec"]["resources"]["requests"]["storage"]
        path = self.folder / "volumes" / name
        if not path.is_mount():
            path.mkdir(parents=True, exist_ok=True)
            file = path.with_suffix(".ext4")
            subprocess.run(["truncate", "--size", size.replace("i", "iB"), file], check=True)
            subprocess.run(["mkfs.ext4", "-q", "-F", "-m0", "-Elazy_journal_init", file], check=True)
            subprocess.run(["mount", "-o", "loop,noinit_itable", file, path], check=True)
        on_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
        spec = {
            "capacity": {"storage": size},
            "accessModes": claim["spec"]["accessModes"],
            "storageClassName": claim["spec"].get("storageClassName", ""),
            "claimRef": {key: claim["metadata"][key] for key in ["namespace", "name", "uid"]},
            # Unlike a hostPath, a local volume gets the fsGroup of its pod.
            "local": {"path": str(path)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}},
        }
        self.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})

    def request(self, method: str, path: str, body: Any = None) -> Any:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        self.connection.request(method, path, json.dumps(body) if body else None, headers)
        response = self.connection.getresponse()
        text = response.read().decode()
        if response.status >= 300:
            raise OSError(f"{method} {path}: {response.status} {text}")
        return json.loads(text)


def service_of(endpoint_slice: Any) -> tuple[str, str]:
    metadata = endpoint_slice["metadata"]
    return metadata["namespace"], metadata.get("labels", {}).get("kubernetes.io/service-name", "")
