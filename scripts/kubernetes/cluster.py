#!/usr/bin/env python3
"""A Kubernetes of several nodes on this computer, for run.py. Needs root, and no registry.

    cluster.py up [--nodes N] [--ipv6]     starts a control plane and the nodes node-1 to node-N [3], each in a zone of its own
    cluster.py image FILE...               imports images on all nodes, such as that of scripts/image.sh
    cluster.py run COMMAND...              runs a command on the control plane, where kubectl, helm, pods and Services work
    cluster.py node off NODE               cuts a node's power
    cluster.py node on NODE                starts the node again, with its disks
    cluster.py node run NODE COMMAND...    runs a command on a node
    cluster.py down                        ends the cluster and removes its files

    VERSION=test scripts/image.sh vedette.tar && cluster.py up && cluster.py image vedette.tar
    cluster.py run scripts/kubernetes/run.py vedette:test

`run` sets KUBECONFIG, NODE_CONTROL and SPARE_ADDRESS for its command, which reaches the Services through node-1. A volume is local to its
node. Network policies are not enforced.

The cluster has its own namespaces for network, mounts and processes, and no route to other computers. The programs come from PATH:

    apt install containerd runc containernetworking-plugins iptables conntrack iproute2 dnsmasq-base busybox-static e2fsprogs openssl \\
        binutils age procps keepalived curl
    micromamba create -p FOLDER -c conda-forge kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 kubernetes-helm etcd \\
        rclone minio-server

From the environment: CLUSTER, the folder for files and logs [/var/tmp/vedette-cluster]; CNI, that of the plugins [/usr/lib/cni].
Exit status: 0 done, 1 failed, 2 wrong usage; for `run` that of the command.
"""

import argparse
import dataclasses
import os
import secrets
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import NoReturn

import images
from addons import Addons
from clients import host_port
from machines import (
    CGROUP_PREFIX,
    CLUSTER_COMMAND,
    FOLDER,
    KUBECONFIG,
    NETWORK,
    Machine,
    Network,
    call,
    cgroup_hierarchies,
    fail,
    reap_children,
    set_up_link,
    start,
    succeeds,
    wait_for,
    write,
)
from node import BRIDGE, CNI, PAUSE_IMAGE, Node

PROGRAMS = [
    *["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "kubectl", "containerd", "ctr"],
    *["runc", "iptables", "ip", "dnsmasq", "busybox", "mkfs.ext4", "openssl", "unshare", "nsenter", "ldd", "readelf", "rclone"],
]
CONTROL_PLANE = Machine("control-plane")
CERTIFICATE = CONTROL_PLANE.folder / "certificates" / "apiserver.crt"
READY = CONTROL_PLANE.folder / "ready"
# The command of each image that every node gets.
IMAGES = {
    PAUSE_IMAGE: ["busybox", "sleep", "2147483647"],
    # The chart's defaults for jobs.kubectlImage and backup.s3.image.
    "registry.k8s.io/kubectl:v1.34.3": ["kubectl"],
    "docker.io/rclone/rclone:1.73.3": ["rclone"],
}


def main() -> None:
    match sys.argv[1:]:
        case ["-h" | "--help" | "help"]:
            print(__doc__)
        case ["up", *flags]:
            up(parse_network(flags))
        case ["image" | "node", *_] if not is_on_control_plane():
            run([*CLUSTER_COMMAND, *sys.argv[1:]])
        case ["image", *files] if files:
            import_images([Path(file).resolve() for file in files])
        case ["run", *command] if command:
            run(command)
        case ["node", "off", name]:
            find_node(name).power_off()
        case ["node", "on", name]:
            find_node(name).power_on()
        case ["node", "run", name, *command] if command:
            os.execvp("nsenter", [*find_node(name).enter(), *command])
        case ["down"]:
            down()
        case ["init", CONTROL_PLANE.name] if os.getpid() == 1:
            init_control_plane(Network.read())
        case ["init", name] if os.getpid() == 1:
            find_node(name).init()
        case _:
            print(__doc__, file=sys.stderr)
            sys.exit(2)


def parse_network(flags: list[str]) -> Network:
    parser = argparse.ArgumentParser(prog="cluster.py up")
    parser.add_argument("--nodes", type=int, choices=range(1, 10), default=3)
    parser.add_argument("--ipv6", action="store_true")
    arguments = parser.parse_args(flags)
    return Network(arguments.nodes, arguments.ipv6)


def up(network: Network) -> None:
    missing = [program for program in PROGRAMS if not shutil.which(program)] + ([] if (CNI / "bridge").exists() else [f"{CNI}/bridge"])
    if missing:
        fail(f"{', '.join(missing)}: not found; see --help for the packages")
    if os.geteuid():
        fail("namespaces and containers need root; use sudo")
    if FOLDER.exists() and any(FOLDER.iterdir()):
        fail(f"{FOLDER} is not empty; run `cluster.py down`, or set CLUSTER to another folder")
    FOLDER.mkdir(mode=0o700, parents=True, exist_ok=True)
    write(NETWORK, dataclasses.asdict(network))
    holder = CONTROL_PLANE.start(propagation="private")
    while not READY.exists():
        if holder.poll() is not None:
            fail(f"{CONTROL_PLANE.log.read_text()[-2000:]}\nthe cluster has ended; read the logs in {FOLDER}, then run `cluster.py down`")
        time.sleep(0.2)
    print(f"The cluster runs. Its logs are in {FOLDER}.")


def import_images(files: list[Path]) -> None:
    for node in all_nodes():
        for file in files:
            try:
                node.import_image(file)
            except subprocess.CalledProcessError:
                fail(f"{file}: {node.name} has not imported this image")


def run(command: list[str]) -> NoReturn:
    if not CONTROL_PLANE.first_process():
        fail("no cluster runs; start it with `cluster.py up`")
    env = {"CLUSTER": str(FOLDER), "KUBECONFIG": str(KUBECONFIG), "NODE_CONTROL": shlex.join([*CLUSTER_COMMAND, "node"])}
    env["SPARE_ADDRESS"] = Network.read().spare_address
    os.execvpe("nsenter", [*CONTROL_PLANE.enter(), *command], os.environ | env)


def down() -> None:
    if not NETWORK.exists():
        return
    CONTROL_PLANE.kill()
    for hierarchy in cgroup_hierarchies():
        for root in hierarchy.glob(f"{CGROUP_PREFIX}-*"):
            for group, _, _ in os.walk(root, topdown=False):
                os.rmdir(group)
    shutil.rmtree(FOLDER)


def is_on_control_plane() -> bool:
    return Path("/proc/1/cmdline").read_text().endswith(f"init\0{CONTROL_PLANE.name}\0")


def all_nodes() -> list[Node]:
    network = Network.read()
    return [Node(network, number) for number in network.numbers]


def find_node(name: str) -> Node:
    nodes = {node.name: node for node in all_nodes()}
    return nodes.get(name) or fail(f"{name}: no such node; choose one of {', '.join(nodes)}")


def init_control_plane(network: Network) -> NoReturn:
    """Starts all programs and the nodes, then serves as name server and provisioner. Runs as the first process of the cluster."""
    # The nodes must see the volumes that are mounted after their start.
    call("mount", "--make-rshared", "/")
    connect(network)
    token = start_control_plane(network)
    for node in all_nodes():
        node.power_on()
    archive = Path("image.tar").resolve()
    for image, command in IMAGES.items():
        images.pack(archive, image, *command)
        import_images([archive])
    addons = Addons(CONTROL_PLANE.folder, CERTIFICATE, token, network.control_plane)
    for node in all_nodes():
        wait_for(node.name, node.is_ready)
    wait_for("the controllers", lambda: succeeds("kubectl", "get", "serviceaccount", "default"))
    READY.touch()
    while True:
        addons.update()
        time.sleep(0.25)
        reap_children()


def connect(network: Network) -> None:
    """Creates the bridge for the nodes, and the routes to pods and Services."""
    call("ip", "link", "add", BRIDGE, "type", "bridge")
    set_up_link(BRIDGE, f"{network.control_plane}/{network.prefix}", 0)
    for number in network.numbers:
        call("ip", "route", "add", network.pods(number), "via", network.node(number))
    call("ip", "route", "add", network.services, "via", network.node(1))


def start_control_plane(network: Network) -> str:
    """Returns the token of the administrator."""
    token = secrets.token_hex(16)
    cluster = {"server": f"https://{host_port(network.control_plane, 6443)}", "certificate-authority": str(CERTIFICATE)}
    access = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    }
    write(KUBECONFIG, {"apiVersion": "v1", "kind": "Config", "current-context": "test", **access}).chmod(0o600)
    call("openssl", "genrsa", "-out", "accounts.key", "2048")
    start("etcd", "--data-dir=etcd", "--unsafe-no-fsync")
    start(
        "kube-apiserver",
        "--etcd-servers=http://localhost:2379",
        f"--cert-dir={CERTIFICATE.parent}",
        f"--advertise-address={network.control_plane}",
        f"--service-cluster-ip-range={network.services}",
        f"--token-auth-file={write('tokens', f'{token},admin,admin,system:masters')}",
        "--authorization-mode=RBAC",
        "--service-account-issuer=https://kubernetes.default.svc",
        "--service-account-key-file=accounts.key",
        "--service-account-signing-key-file=accounts.key",
        "--kubelet-preferred-address-types=InternalIP",
    )
    wait_for("the API server", lambda: succeeds("kubectl", "get", "--raw=/readyz"))
    common = [f"--kubeconfig={KUBECONFIG}", "--leader-elect=false", "--secure-port=0"]
    accounts = ["--service-account-private-key-file=accounts.key", f"--root-ca-file={CERTIFICATE}"]
    start("kube-controller-manager", *common, *accounts, f"--flex-volume-plugin-dir={CONTROL_PLANE.folder}/plugins")
    start("kube-scheduler", *common)
    return token


if __name__ == "__main__":
    main()
