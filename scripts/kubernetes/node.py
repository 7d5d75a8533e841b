"""A node of cluster.py: a machine with containerd, a kubelet and kube-proxy."""

import os
import socket
import time
from pathlib import Path
from typing import NoReturn

from machines import (
    CGROUP_PREFIX,
    KUBECONFIG,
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

CNI = Path(os.environ.get("CNI", "/usr/lib/cni")).resolve()
PAUSE_IMAGE = "localhost/pause:1"
# The bridge of the control plane, and the link of a node to it.
BRIDGE = "nodes"
LINK = "eth0"
# The kubelet sets these for the whole computer, so it gets files in their place.
KERNEL_SETTINGS = [
    *["vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops"],
    *["kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes"],
]


class Node(Machine):
    def __init__(self, network: Network, number: int) -> None:
        super().__init__(f"node-{number}")
        self.network = network
        self.number = number
        self.address = network.node(number)
        self.socket = self.folder / "containerd.sock"
        self.cgroup = f"{CGROUP_PREFIX}-{number}"

    def power_on(self) -> None:
        """Starts the node with the disks that it had. Runs on the control plane."""
        if self.first_process():
            return
        self.socket.unlink(missing_ok=True)
        self.start(propagation="slave")
        wait_for(self.name, lambda: self.first_process() is not None)
        call("ip", "link", "add", self.name, "type", "veth", "peer", "name", LINK, "netns", str(self.first_process()))
        call("ip", "link", "set", self.name, "master", BRIDGE, "up")

    def power_off(self) -> None:
        """Runs on the control plane."""
        if not self.first_process():
            return
        # Remove the link first. Otherwise the kernel closes the node's connections, and the peers notice the loss at once.
        call("ip", "link", "delete", self.name)
        self.kill()

    def import_image(self, file: Path) -> None:
        """Runs on the control plane."""
        wait_for(f"containerd of {self.name}", lambda: self.socket.exists() or not self.first_process())
        if not self.first_process():
            fail(f"{self.name} does not run; its log is {self.log}")
        call("ctr", f"--address={self.socket}", "--namespace=k8s.io", "images", "import", file)

    def is_ready(self) -> bool:
        return succeeds("kubectl", "wait", "--for=condition=Ready", f"node/{self.name}")

    def init(self) -> NoReturn:
        """Starts the programs. Runs as the first process of the node."""
        self.isolate()
        self.create_cgroup()
        self.connect()
        self.start_containerd()
        self.start_kubelet()
        while True:
            time.sleep(1)
            reap_children()

    def isolate(self) -> None:
        """Replaces the places of the computer to which Kubernetes writes."""
        for folder in ["/run", "/var/log", "/var/lib"]:
            call("mount", "-t", "tmpfs", "tmpfs", folder)
        call("mount", "--make-rshared", "/")
        for setting in KERNEL_SETTINGS:
            if (original := Path("/proc/sys", setting)).exists():
                call("mount", "--bind", write(original.name, original.read_text()), original)

    def create_cgroup(self) -> None:
        for hierarchy in cgroup_hierarchies():
            group = hierarchy / self.cgroup
            group.mkdir(exist_ok=True)
            for name in ["cpuset.cpus", "cpuset.mems"]:
                if (hierarchy / name).exists():
                    (group / name).write_text((hierarchy / name).read_text())
            # By default all pods together have the weight of one thread, and on a busy computer the managers lose their leader.
            for name, weight in {"cpu.shares": 10 * 1024, "cpu.weight": 10 * 100}.items():
                if (group / name).exists():
                    (group / name).write_text(str(weight))

    def connect(self) -> None:
        """Gives the node its address, and routes to the pods of the other nodes."""
        network = self.network
        wait_for("the link", lambda: any(name == LINK for _, name in socket.if_nameindex()))
        for setting, value in {"ipv4/ip_forward": 1, "ipv6/conf/all/forwarding": 1, "ipv6/conf/default/accept_dad": 0}.items():
            if (file := Path("/proc/sys/net", setting)).exists():
                file.write_text(str(value))
        set_up_link(LINK, f"{self.address}/{network.prefix}", self.number)
        call("ip", "route", "add", network.everything, "via", network.control_plane)
        for other in network.numbers:
            if other != self.number:
                call("ip", "route", "add", network.pods(other), "via", network.node(other))
        # As in most clusters, a packet that leaves the pod network gets the address of its node.
        leaving = ["--source", network.pods(self.number), "!", "--destination", network.all_pods]
        call("ip6tables" if network.is_ipv6 else "iptables", "-t", "nat", "-A", "POSTROUTING", *leaving, "-j", "MASQUERADE")

    def start_containerd(self) -> None:
        ranges = [[{"subnet": self.network.pods(self.number)}]]
        addresses = {"type": "host-local", "ranges": ranges, "routes": [{"dst": self.network.everything}]}
        bridge = {"type": "bridge", "bridge": "pods", "isGateway": True, "hairpinMode": True, "ipam": addresses}
        write("cni/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]})
        settings = f"""
            version = 2
            root = "{self.folder}/containerd"
            grpc.address = "{self.socket}"
            disabled_plugins = ["io.containerd.internal.v1.opt"]
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "{PAUSE_IMAGE}"
            restrict_oom_score_adj = true
            cni = {{ bin_dir = "{CNI}", conf_dir = "{self.folder}/cni" }}
        """
        start("containerd", f"--config={write('containerd.toml', settings)}")
        wait_for("containerd", self.socket.exists)

    def start_kubelet(self) -> None:
        settings = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": f"unix://{self.socket}",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "cgroupRoot": f"/{self.cgroup}",
            "failCgroupV1": False,
            "failSwapOn": False,
            "oomScoreAdj": 0,
            # A full disk of the computer must not evict pods or remove images that no registry has.
            "evictionHard": {"memory.available": "100Mi"},
            "imageGCHighThresholdPercent": 100,
            "clusterDomain": "cluster.local",
            "clusterDNS": [self.network.control_plane],
            "resolvConf": "",
            "volumePluginDir": f"{self.folder}/plugins",
        }
        common = [f"--kubeconfig={KUBECONFIG}", f"--hostname-override={self.name}"]
        files = [f"--config={write('kubelet.json', settings)}", f"--root-dir={self.folder}/kubelet"]
        zone = f"--node-labels=topology.kubernetes.io/zone=zone-{self.number}"
        # Each kubelet measures all cgroups of the computer, which takes much CPU time at the default interval of 10 s.
        start("kubelet", *common, *files, zone, f"--node-ip={self.address}", "--housekeeping-interval=60s")
        # The size of the conntrack table is a setting of the whole computer.
        start("kube-proxy", *common, f"--cluster-cidr={self.network.all_pods}", "--conntrack-max-per-core=0", "--oom-score-adj=0")
