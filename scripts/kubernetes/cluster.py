#!/usr/bin/env python3
"""A Kubernetes of one node on this machine, for run.py. Needs root, and no registry.

    cluster.py up [--ipv6]       starts the cluster
    cluster.py image FILE...     imports images, such as that of scripts/image.sh
    cluster.py run COMMAND...    runs a command on the node, where kubectl, helm, pods and Services work
    cluster.py down              ends the cluster and removes its files

    scripts/image.sh vedette.tar && cluster.py up && cluster.py image vedette.tar
    cluster.py run scripts/kubernetes/run.py vedette:0.3.0

The cluster has its own namespaces for network, mounts and processes, and no route to other machines. The programs come from PATH:

    apt install containerd runc containernetworking-plugins iptables conntrack iproute2 dnsmasq-base busybox-static e2fsprogs openssl \\
        binutils age
    micromamba create -p FOLDER -c conda-forge kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 kubernetes-helm etcd \\
        rclone minio-server

From the environment: CLUSTER, the folder for files and logs [/var/tmp/vedette-cluster]; CNI, that of the plugins [/usr/lib/cni].
Exit status: 0 done, 1 failed, 2 wrong usage; for `run` that of the command.
"""

import contextlib
import hashlib
import io
import json
import os
import platform
import re
import secrets
import select
import shutil
import signal
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NoReturn

from addons import NODE, Addons

FOLDER = Path(os.environ.get("CLUSTER", "/var/tmp/vedette-cluster")).resolve()
CNI = Path(os.environ.get("CNI", "/usr/lib/cni"))
PROGRAMS = [
    *["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "kubectl", "containerd", "ctr"],
    *["runc", "iptables", "ip", "dnsmasq", "busybox", "mkfs.ext4", "openssl", "unshare", "nsenter", "ldd", "readelf", "rclone"],
]
# Marks the folder as that of a cluster, and has the id and the start time of the process that holds the namespaces.
HOLDER = FOLDER / "holder"
KUBECONFIG = FOLDER / "kubeconfig"
SOCKET = FOLDER / "containerd.sock"
CGROUP = "vedette-cluster-" + hashlib.sha256(bytes(FOLDER)).hexdigest()[:8]
PAUSE_IMAGE = "localhost/pause:1"
# The chart's defaults for jobs.kubectlImage and backup.s3.image.
KUBECTL_IMAGE = "registry.k8s.io/kubectl:v1.34.3"
RCLONE_IMAGE = "docker.io/rclone/rclone:1.73.3"
START_SECONDS = 240
# The kubelet sets these for the whole machine, so it gets files in their place.
KERNEL_SETTINGS = [
    *["vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops"],
    *["kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes"],
]


@dataclass(frozen=True)
class Network:
    node: str
    prefix: int
    pods: str
    services: str
    everything: str


IPV4 = Network("10.200.0.1", 24, "10.201.0.0/24", "10.202.0.0/24", "0.0.0.0/0")
IPV6 = Network("fd35:200::1", 64, "fd35:201::/64", "fd35:202::/112", "::/0")


def main() -> None:
    match sys.argv[1:]:
        case ["-h" | "--help" | "help"]:
            print(__doc__)
        case ["up", *flags] if flags in ([], ["--ipv6"]):
            up(flags)
        case ["image", *files] if files:
            for file in files:
                subprocess.run([*on_node(), *import_command(Path(file).resolve())], check=True)
        case ["run", *command] if command:
            os.execvpe("nsenter", [*on_node(), *command], os.environ | {"KUBECONFIG": str(KUBECONFIG)})
        case ["down"]:
            down()
        case ["node", *flags] if os.getpid() == 1:
            run_node(IPV6 if flags else IPV4)
        case _:
            print(__doc__, file=sys.stderr)
            sys.exit(2)


def up(flags: list[str]) -> None:
    missing = [program for program in PROGRAMS if not shutil.which(program)] + ([] if (CNI / "bridge").exists() else [f"{CNI}/bridge"])
    if missing:
        fail(f"{', '.join(missing)}: not found; see --help for the packages")
    if os.geteuid():
        fail("namespaces and containers need root; use sudo")
    if FOLDER.exists() and any(FOLDER.iterdir()):
        fail(f"{FOLDER} is not empty; run `cluster.py down`, or set CLUSTER to another folder")
    FOLDER.mkdir(mode=0o700, parents=True, exist_ok=True)
    namespaces = ["unshare", "--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"]
    with (FOLDER / "node.log").open("w") as log:
        command = [*namespaces, sys.executable, "-B", str(Path(__file__).resolve()), "node", *flags]
        holder = subprocess.Popen(command, cwd=FOLDER, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    HOLDER.write_text(f"{holder.pid} {start_time(holder.pid)}")
    while not (FOLDER / "ready").exists():
        if holder.poll() is not None:
            fail(f"{(FOLDER / 'node.log').read_text()[-2000:]}\nthe node has ended; read the logs in {FOLDER}, then run `cluster.py down`")
        time.sleep(0.2)
    print(f"The cluster runs. Its logs are in {FOLDER}.")


def down() -> None:
    if not HOLDER.exists():
        return
    if first := first_process():
        # The kernel ends all processes of a namespace with its first one, and then frees the mounts and the network.
        process = os.pidfd_open(first)
        signal.pidfd_send_signal(process, signal.SIGKILL)
        select.select([process], [], [])
    for hierarchy in cgroup_hierarchies():
        for group, _, _ in os.walk(hierarchy / CGROUP, topdown=False):
            os.rmdir(group)
    shutil.rmtree(FOLDER)


def on_node() -> list[str]:
    """Returns the words that run a command in the namespaces of the cluster."""
    first = first_process() or fail("no cluster runs; start it with `cluster.py up`")
    return ["nsenter", f"--target={first}", "--net", "--mount", "--pid", f"--wd={Path.cwd()}"]


def first_process() -> int | None:
    """Returns the id that the first process of the cluster has on the machine."""
    with contextlib.suppress(OSError, ValueError):
        holder, started = HOLDER.read_text().split()
        if start_time(int(holder)) == started:
            parents = ((stat, process_status(stat)[1:2]) for stat in Path("/proc").glob("[0-9]*/stat"))
            return next((int(stat.parent.name) for stat, parent in parents if parent == [holder]), None)
    return None


def start_time(process: int) -> str:
    return "".join(process_status(Path(f"/proc/{process}/stat"))[19:20])


def process_status(stat: Path) -> list[str]:
    """Returns the fields after the name (proc_pid_stat(5)); none for a process that has ended."""
    try:
        return stat.read_text().rpartition(")")[2].split()
    except OSError:
        return []


def cgroup_hierarchies() -> list[Path]:
    mounts = (line.split() for line in Path("/proc/mounts").read_text().splitlines())
    return [Path(mount[1]) for mount in mounts if mount[2] in ("cgroup", "cgroup2")]


def run_node(network: Network) -> NoReturn:
    """Starts all programs, then serves as name server and provisioner. Runs as the first process of the namespaces."""
    os.environ["KUBECONFIG"] = str(KUBECONFIG)
    isolate(network)
    token = start_control_plane(network)
    start_containerd(network)
    start_kubelet(network)
    addons = Addons(FOLDER, token, network.node)
    wait_for("the node", lambda: succeeds("kubectl", "wait", "--for=condition=Ready", f"node/{NODE}"))
    wait_for("the controllers", lambda: succeeds("kubectl", "get", "serviceaccount", "default"))
    (FOLDER / "ready").touch()
    while True:
        addons.update()
        time.sleep(0.25)
        # The first process inherits the shims of containerd.
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def isolate(network: Network) -> None:
    """Gives the node its address, and replaces the places of the machine to which Kubernetes writes."""
    for folder in ["/run", "/var/log", "/var/lib"]:
        call("mount", "-t", "tmpfs", "tmpfs", folder)
    call("mount", "--make-rshared", "/")
    for setting in KERNEL_SETTINGS:
        if (original := Path("/proc/sys", setting)).exists():
            call("mount", "--bind", write(original.name, original.read_text()), original)
    for hierarchy in cgroup_hierarchies():
        (hierarchy / CGROUP).mkdir(exist_ok=True)
        for name in ["cpuset.cpus", "cpuset.mems"]:
            if (hierarchy / name).exists():
                (hierarchy / CGROUP / name).write_text((hierarchy / name).read_text())
        # By default all pods together have the weight of one thread, and on a busy machine the managers lose their leader.
        for name, weight in {"cpu.shares": 10 * 1024, "cpu.weight": 10 * 100}.items():
            if (hierarchy / CGROUP / name).exists():
                (hierarchy / CGROUP / name).write_text(str(weight))
    for setting, value in {"ipv4/ip_forward": 1, "ipv6/conf/all/forwarding": 1, "ipv6/conf/default/accept_dad": 0}.items():
        if (file := Path("/proc/sys/net", setting)).exists():
            file.write_text(str(value))
    call("ip", "link", "set", "lo", "up")
    call("ip", "link", "add", "node", "type", "veth", "peer", "name", "nowhere")
    call("ip", "address", "add", f"{network.node}/{network.prefix}", "dev", "node")
    for link in ["node", "nowhere"]:
        call("ip", "link", "set", link, "up")
    # Packets to a Service need a route before kube-proxy's rules change their address.
    call("ip", "route", "add", network.everything, "dev", "node")


def start_control_plane(network: Network) -> str:
    """Returns the token of the administrator."""
    token = secrets.token_hex(16)
    certificate = FOLDER / "certificates" / "apiserver.crt"
    cluster = {"server": "https://localhost:6443", "certificate-authority": str(certificate), "tls-server-name": "kubernetes"}
    access = {
        "clusters": [{"name": NODE, "cluster": cluster}],
        "users": [{"name": NODE, "user": {"token": token}}],
        "contexts": [{"name": NODE, "context": {"cluster": NODE, "user": NODE}}],
    }
    write(KUBECONFIG.name, {"apiVersion": "v1", "kind": "Config", "current-context": NODE, **access}).chmod(0o600)
    call("openssl", "genrsa", "-out", "accounts.key", "2048")
    start("etcd", "--data-dir=etcd", "--unsafe-no-fsync")
    start(
        "kube-apiserver",
        "--etcd-servers=http://localhost:2379",
        f"--cert-dir={certificate.parent}",
        f"--advertise-address={network.node}",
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
    accounts = ["--service-account-private-key-file=accounts.key", f"--root-ca-file={certificate}"]
    start("kube-controller-manager", *common, *accounts, f"--flex-volume-plugin-dir={FOLDER}/plugins")
    start("kube-scheduler", *common)
    return token


def start_containerd(network: Network) -> None:
    addresses = {"type": "host-local", "ranges": [[{"subnet": network.pods}]], "routes": [{"dst": network.everything}]}
    bridge = {"type": "bridge", "bridge": "pods", "isGateway": True, "hairpinMode": True, "ipam": addresses}
    write("cni/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]})
    settings = f"""
        version = 2
        root = "{FOLDER}/containerd"
        grpc.address = "{SOCKET}"
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{PAUSE_IMAGE}"
        restrict_oom_score_adj = true
        cni = {{ bin_dir = "{CNI}", conf_dir = "{FOLDER}/cni" }}
    """
    start("containerd", f"--config={write('containerd.toml', settings)}")
    wait_for("containerd", SOCKET.exists)
    import_program(PAUSE_IMAGE, "busybox", "sleep", "2147483647")
    import_program(KUBECTL_IMAGE, "kubectl")
    import_program(RCLONE_IMAGE, "rclone")


def import_program(image: str, program: str, *arguments: str) -> None:
    """Imports an image that has a program of this machine and its libraries."""
    path = str(shutil.which(program))
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as files:
        files.add(path, f"bin/{program}")
        for library in libraries(path):
            files.add(library, os.path.normpath(library))
    config = {
        "os": "linux",
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "config": {"Entrypoint": [f"/bin/{program}", *arguments]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer.getvalue()).hexdigest()]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [image], "Layers": ["layer.tar"]}]
    contents = {"layer.tar": layer.getvalue(), "config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
    with tarfile.open(FOLDER / "image.tar", "w") as archive:
        for name, content in contents.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    call(*import_command(FOLDER / "image.tar"))


def libraries(program: str) -> list[str]:
    """Returns the shared libraries and the ELF interpreter of a program."""
    linked = subprocess.run(["ldd", program], capture_output=True, text=True).stdout
    # ldd prints only "statically linked" for a program that has an interpreter but no libraries, such as kubectl of conda-forge.
    headers = subprocess.check_output(["readelf", "--program-headers", program], text=True, env=os.environ | {"LC_ALL": "C"})
    return sorted({*re.findall(r"(/\S+) \(0x", linked), *re.findall(r"program interpreter: (/\S+)]", headers)})


def import_command(file: Path) -> list[str]:
    return ["ctr", f"--address={SOCKET}", "--namespace=k8s.io", "images", "import", str(file)]


def start_kubelet(network: Network) -> None:
    settings = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "containerRuntimeEndpoint": f"unix://{SOCKET}",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "cgroupRoot": f"/{CGROUP}",
        "failCgroupV1": False,
        "failSwapOn": False,
        "oomScoreAdj": 0,
        # A full disk of the machine must not evict pods or remove images that no registry has.
        "evictionHard": {"memory.available": "100Mi"},
        "imageGCHighThresholdPercent": 100,
        "clusterDomain": "cluster.local",
        "clusterDNS": [network.node],
        "resolvConf": "",
        "volumePluginDir": f"{FOLDER}/plugins",
    }
    common = [f"--kubeconfig={KUBECONFIG}", f"--hostname-override={NODE}"]
    start("kubelet", *common, f"--config={write('kubelet.json', settings)}", f"--root-dir={FOLDER}/kubelet", f"--node-ip={network.node}")
    # The size of the conntrack table is a setting of the whole machine.
    start("kube-proxy", *common, f"--cluster-cidr={network.pods}", "--conntrack-max-per-core=0", "--oom-score-adj=0")


def start(program: str, *arguments: str) -> None:
    with (FOLDER / f"{program}.log").open("w") as log:
        subprocess.Popen([program, *arguments], stdout=log, stderr=log)


def call(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def succeeds(*command: str) -> bool:
    return subprocess.run(command, capture_output=True).returncode == 0


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            fail(f"{what}: not ready within {START_SECONDS} s")
        time.sleep(1)


def write(name: str, content: str | dict[str, Any]) -> Path:
    file = FOLDER / name
    file.parent.mkdir(exist_ok=True)
    file.write_text(content if isinstance(content, str) else json.dumps(content))
    return file


def fail(message: str) -> NoReturn:
    sys.exit(f"cluster.py: {message}")


if __name__ == "__main__":
    main()
