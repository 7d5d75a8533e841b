"""A bucket for the backups of run.py, in a MinIO server on this computer."""

import contextlib
import os
import secrets
import subprocess
import tempfile
from collections.abc import Iterator

from clients import host_port

NAME = "backups"
PORT = 9000


class Bucket:
    def __init__(self, address: str) -> None:
        self.endpoint = f"http://{address}"
        self.key_id = "vedette"
        self.key = secrets.token_hex(16)

    def read(self, path: str) -> bytes:
        return self.rclone("cat", f":s3:{NAME}/{path}")

    def rclone(self, *words: str) -> bytes:
        options = {"PROVIDER": "Minio", "ENDPOINT": self.endpoint, "ACCESS_KEY_ID": self.key_id, "SECRET_ACCESS_KEY": self.key}
        env = {"PATH": os.environ["PATH"]} | {f"RCLONE_S3_{name}": value for name, value in options.items()}
        done = subprocess.run(["rclone", "--config=/dev/null", *words], capture_output=True, env=env)
        if done.returncode:
            raise OSError(f"rclone {words[0]}: {done.stderr.decode()[-600:]}")
        return done.stdout


@contextlib.contextmanager
def served(host: str) -> Iterator[Bucket]:
    address = host_port(host, PORT)
    bucket = Bucket(address)
    with tempfile.TemporaryDirectory() as folder:
        env = {"PATH": os.environ["PATH"], "HOME": folder, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        env |= {"MINIO_ROOT_USER": bucket.key_id, "MINIO_ROOT_PASSWORD": bucket.key}
        with subprocess.Popen(["minio", "server", "--quiet", "--address", address, f"{folder}/data"], env=env) as server:
            try:
                # The retries wait for the start of the server.
                bucket.rclone("mkdir", f":s3:{NAME}", "--retries=60", "--retries-sleep=1s", "--low-level-retries=1")
                yield bucket
            finally:
                server.kill()
