"""Makes images for cluster.py from the programs of this computer, because the cluster reaches no registry."""

import hashlib
import io
import json
import os
import platform
import re
import shutil
import subprocess
import tarfile
from pathlib import Path


def pack(file: Path, image: str, program: str, *arguments: str) -> None:
    """Writes the archive of an image that has a program and its libraries."""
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
    with tarfile.open(file, "w") as archive:
        for name, content in contents.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


def libraries(program: str) -> list[str]:
    """Returns the shared libraries and the ELF interpreter of a program."""
    linked = subprocess.run(["ldd", program], capture_output=True, text=True).stdout
    # ldd prints only "statically linked" for a program that has an interpreter but no libraries, such as kubectl of conda-forge.
    headers = subprocess.check_output(["readelf", "--program-headers", program], text=True, env=os.environ | {"LC_ALL": "C"})
    return sorted({*re.findall(r"(/\S+) \(0x", linked), *re.findall(r"program interpreter: (/\S+)]", headers)})
