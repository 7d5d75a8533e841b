"""baresip and linphonec behind one interface, and pjsua2 as a watcher. Their logs have every SIP message."""

import json
import re
import socket
import subprocess
import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path

from lab import DOMAIN, HERE, PHONES, Process, password, program


class Softphone(ABC):
    user: str
    process: Process

    @abstractmethod
    def is_registered(self) -> bool: ...

    @abstractmethod
    def calls(self) -> dict[str, str]:
        """Returns the state of each call by its id: `calling`, `incoming`, `talking` or `held`."""

    @abstractmethod
    def dial(self, number: str) -> None: ...

    @abstractmethod
    def answer(self) -> None: ...

    @abstractmethod
    def hang_up(self) -> None:
        """Ends all calls."""

    def is_in(self, *states: str) -> bool:
        return sorted(self.calls().values()) == sorted(states)

    def __repr__(self) -> str:
        return f"{self.user} ({type(self).__name__}) has the calls {self.calls()}"


class Baresip(Softphone):
    """`lamps_at` is the address of a second account, which does not register and has the subscriptions to `watches`."""

    def __init__(
        self, user: str, proxy: str, transport: str, watches: Sequence[str] = (), lamps_at: str = "", register_seconds: int = 600
    ) -> None:
        self.user, self.events, self.answers = user, list[dict[str, str]](), list[str]()
        folder, port = Path(f"baresip-{user}"), 4000 + int(user)
        folder.mkdir(exist_ok=True)
        config = [f"net_interface {PHONES}", f"sip_listen {PHONES}:{6000 + 2 * int(user)}", f"ctrl_tcp_listen 127.0.0.1:{port}"]
        config += [f"module_path {baresip_modules()}", "audio_source aubridge,loop", "audio_player aubridge,loop"]
        config += ["module g711.so", "module aubridge.so"]
        config += [f"module_app {name}.so" for name in ("account", "contact", "menu", "presence", "ctrl_tcp")]
        (folder / "config").write_text("\n".join(config) + "\n")
        account = f"<sip:{user}@{DOMAIN};transport={transport}>;auth_pass={password(user)}"
        # baresip subscribes with its first account.
        accounts = [(lamps_at, 0)] * bool(lamps_at) + [(proxy, register_seconds)]
        lines = [f'{account};outbound="sip:{address};transport={transport}";regint={interval}\n' for address, interval in accounts]
        (folder / "accounts").write_text("".join(lines))
        (folder / "contacts").write_text("".join(f"<sip:{name}@{DOMAIN}>;presence=p2p\n" for name in watches))
        self.process = Process(folder.name, None, ["stdbuf", "-o0", str(program("baresip")), "-f", folder.resolve(), "-s"])
        self.process.await_start(lambda: self.connect(port))
        threading.Thread(target=self.read, daemon=True).start()
        if lamps_at:
            self.command("uanext")

    def is_registered(self) -> bool:
        return bool(re.search(r"200 OK .*\[\d+ binding", self.process.output()))

    def calls(self) -> dict[str, str]:
        states = {"CALL_INCOMING": "incoming", "CALL_RINGING": "calling", "CALL_ESTABLISHED": "talking", "CALL_CLOSED": ""}
        calls = {event["id"]: states[event["type"]] for event in self.events if event["type"] in states}
        return {call: state for call, state in calls.items() if state}

    def dial(self, number: str) -> None:
        self.command("dial", f"sip:{number}@{DOMAIN}")

    def answer(self) -> None:
        self.command("accept")

    def hang_up(self) -> None:
        for _ in range(max(1, len(self.calls()))):
            self.command("hangup")

    def endings(self) -> list[str]:
        """Returns why each call has ended, such as `480 Do not disturb`."""
        return [event["param"] for event in self.events if event["type"] == "CALL_CLOSED"]

    def contact(self, name: str) -> str:
        """Returns the state of a watched name as the phone last listed it, and asks for the next list."""
        self.command("contacts")
        return ["", *re.findall(rf"(Online|Busy|Offline|Unknown).*<sip:{name}@", "".join(self.answers))][-1]

    def sees_online(self, name: str) -> bool | None:
        return {"Online": True, "Offline": False}.get(self.contact(name))

    def messages(self) -> str:
        return self.process.output()

    def command(self, name: str, parameters: str = "") -> None:
        data = json.dumps({"command": name, "params": parameters}).encode()
        self.control.sendall(b"%d:%s," % (len(data), data))

    def connect(self, port: int) -> bool:
        self.control = socket.create_connection(("127.0.0.1", port))
        self.control.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return True

    def read(self) -> None:
        """Reads the netstrings of the module ctrl_tcp."""
        stream, length = self.control.makefile("rb"), b""
        while byte := stream.read(1):
            if byte != b":":
                length += byte
                continue
            message, length = json.loads(stream.read(int(length) + 1)[:-1], strict=False), b""
            if message.get("event"):
                self.events.append(message)
            else:
                self.answers.append(message.get("data", ""))


class Linphone(Softphone):
    STATES = {
        r"Receiving new incoming call from .*, assigned id (\d+)": "incoming",
        r"Establishing call id to .*, assigned id (\d+)": "calling",
        r"Media streams established with .* for call (\d+)": "talking",
        r"Call (\d+) with .* is now paused": "held",
        r"Call (\d+) with .* (?:ended|error)": "",
    }

    def __init__(self, user: str, proxy: str, transport: str, watches: Sequence[str] = (), register_seconds: int = 3600) -> None:
        self.user, home = user, Path(f"linphone-{user}").resolve()
        (home / ".local/share/linphone").mkdir(parents=True, exist_ok=True)
        self.trace = home / "log"
        route = f"sip:{proxy};transport={transport}"
        friends = "".join(f"[friend_{number}]\nurl=<sip:{name}@{DOMAIN}>\nsubscribe=1\n" for number, name in enumerate(watches))
        (home / "rc").write_text(
            f"[sip]\nsip_port=-1\nsip_tcp_port=-1\nsip_tls_port=0\nuse_ipv6=0\ndefault_proxy=0\n[rtp]\naudio_rtp_port=-1\n"
            # baresip has no microphone here, and linphone would end a call after 30 s without audio.
            "nortp_timeout=600\n"
            f"[sound]\nechocancellation=0\n[auth_info_0]\nusername={user}\npasswd={password(user)}\n"
            f"[proxy_0]\nreg_proxy=<{route}>\nreg_route=<{route};lr>\nreg_identity=<sip:{user}@{DOMAIN}>\nreg_sendregister=1\n"
            f"reg_expires={register_seconds}\n{friends}"
        )
        command = ["stdbuf", "-o0", str(program("linphonec")), "-c", f"{home}/rc", "-d", "3", "-l", str(self.trace)]
        self.process = Process(home.name, None, command, HOME=str(home))
        self.command("soundcard use files")

    def is_registered(self) -> bool:
        self.command("status register")
        return "registered, identity" in self.process.output()

    def calls(self) -> dict[str, str]:
        lines = self.process.output().splitlines()
        calls = {found[1]: state for line in lines for pattern, state in self.STATES.items() if (found := re.search(pattern, line))}
        return {call: state for call, state in calls.items() if state}

    def dial(self, number: str) -> None:
        self.command(f"call sip:{number}@{DOMAIN}")

    def answer(self) -> None:
        self.command("answer")

    def hang_up(self) -> None:
        self.command("terminate all")

    def sees_online(self, name: str) -> bool | None:
        states = re.findall(rf"Friend .*sip:{name}@\S* is (\w+)", self.process.output())
        return {"Online": True, "Offline": False}.get(states[-1]) if states else None

    def messages(self) -> str:
        return self.trace.read_text(errors="replace") if self.trace.exists() else ""

    def command(self, line: str) -> None:
        self.process.write(f"{line}\n")


class Pjsua:
    """Registers and watches one buddy; it makes no calls."""

    def __init__(self, user: str, proxy: str, transport: str, buddy: str, register_seconds: int) -> None:
        self.buddy = buddy
        arguments = [f"{user}@{DOMAIN}", password(user), proxy, transport, f"{buddy}@{DOMAIN}", str(register_seconds)]
        self.process = Process(f"pjsua-{user}", None, ["stdbuf", "-oL", str(pjsua2_python()), HERE / "pjsua_phone.py", *arguments])

    def sees_online(self, name: str) -> bool | None:
        states = re.findall(r"buddy is (\w+)", self.process.output())
        return {"online": True, "offline": False}.get(states[-1]) if states and name == self.buddy else None

    def messages(self) -> str:
        return self.process.output()


def pjsua2_python() -> str | None:
    """Returns a Python that has the module pjsua2: that of the variable PJSUA2, or this one."""
    python = program("pjsua2") or sys.executable
    return None if subprocess.run([python, "-c", "import pjsua2"], capture_output=True).returncode else python


def baresip_modules() -> Path:
    return Path(str(program("baresip"))).resolve().parents[1] / "lib/baresip/modules"
