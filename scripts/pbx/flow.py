"""The socket between a scripted phone and its proxy: UDP, TCP or TLS."""

import contextlib
import socket
import ssl
import threading
from collections.abc import Callable
from select import select

import sip
from lab import CERTIFICATE, PHONES

Address = tuple[str, int]


class Flow:
    """`receive` gets each message and its source, in a thread of the flow."""

    def __init__(self, proxy: str, transport: str, receive: Callable[[sip.Message, Address], None]) -> None:
        self.transport = transport
        self.receive = receive
        self.proxy = (proxy, 5061 if transport == "tls" else 5060)
        # OpenSSL does not allow two threads to use a connection at the same time.
        self.lock = threading.Lock()
        if transport == "udp":
            self.socket = socket.socket(type=socket.SOCK_DGRAM)
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
            self.socket.bind((PHONES, 0))
        else:
            self.socket = socket.create_connection(self.proxy)
        if transport == "tls":
            self.socket = ssl.create_default_context(cafile=CERTIFICATE).wrap_socket(self.socket, server_hostname=proxy)
            self.socket.setblocking(False)
        self.address = f"{PHONES}:{self.socket.getsockname()[1]}"
        self.reader = threading.Thread(target=self.read_datagrams if transport == "udp" else self.read_stream, daemon=True)
        self.reader.start()

    def send(self, data: bytes, destination: Address | None = None) -> None:
        with self.lock:
            if self.transport == "udp":
                self.socket.sendto(data, destination or self.proxy)
            else:
                self.socket.sendall(data)

    def close(self) -> None:
        # For a UDP socket Linux reports an error, but wakes the reader.
        with self.lock, contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.reader.join()
        self.socket.close()

    def read_datagrams(self) -> None:
        while True:
            data, source = self.socket.recvfrom(65535)
            if source is None:
                return
            if data.strip():
                self.receive(sip.Message(data), source)

    def read_stream(self) -> None:
        pending = b""
        while data := self.next_bytes():
            pending = (pending + data).lstrip()
            while (head := pending.find(b"\r\n\r\n")) >= 0:
                end = head + 4 + int(sip.Message(pending[:head]).value("Content-Length"))
                if len(pending) < end:
                    break
                self.receive(sip.Message(pending[:end]), self.proxy)
                pending = pending[end:].lstrip()

    def next_bytes(self) -> bytes:
        """Returns no bytes at the end of the connection."""
        while True:
            select([self.socket], [], [])
            try:
                with self.lock:
                    return self.socket.recv(65535)
            except ssl.SSLWantReadError:
                continue
            except ConnectionError:
                return b""
