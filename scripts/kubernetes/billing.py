"""A billing system over HTTP for run.py, which knows every user."""

import contextlib
import http.server
import json
import socket
import threading
from collections.abc import Iterator

from clients import PASSWORD, host_port


class Accounts(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = json.dumps({"password": PASSWORD}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def served(address: str) -> Iterator[str]:
    """Serves on a local address during a block. Returns the URL for `auth.http.url`."""

    class Server(http.server.ThreadingHTTPServer):
        address_family = socket.AF_INET6 if ":" in address else socket.AF_INET
        request_queue_size = 256

    with Server((address, 0), Accounts) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{host_port(address, server.server_port)}/{{user}}"
        finally:
            server.shutdown()
