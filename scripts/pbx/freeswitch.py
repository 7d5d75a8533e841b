"""FreeSWITCH with two tenants and the profile settings of FusionPBX, and with the snippets of its page."""

import wave
from pathlib import Path

from lab import CERTIFICATE, DOMAIN, EXTENSIONS, HERE, KEY, SECOND_DOMAIN, START, Failed, Process, on, password, program, run, snippet

USER = """<user id="{user}"><params><param name="password" value="{password}"/></params><variables>
<variable name="user_context" value="{domain}"/><variable name="presence_id" value="{user}@{domain}"/></variables></user>
"""
DIAL_STRING = (
    "{sip_invite_domain=${dialed_domain},presence_id=${dialed_user}@${dialed_domain}}${sofia_contact(*/${dialed_user}@${dialed_domain})}"
)


class FreeSwitch:
    """`asks`: the first tenant's dialplan asks for the decision of each call."""

    def __init__(self, asks: bool = False) -> None:
        self.folder = Path("freeswitch").resolve()
        self.folder.mkdir()
        self.passwords = {user: password(user) for user in EXTENSIONS}
        parts = {name: snippet(f"freeswitch-{name}") for name in ("profile", "socket", "acl", "menu")}
        parts["decision"] = snippet("freeswitch-decision") if asks else ""
        parts["tls"] = '<param name="tls" value="true"/>\n' if CERTIFICATE.exists() else ""
        parts |= {name: (HERE / f"{name}.xml").read_text() for name in ("freeswitch", "freeswitch-tenant")}
        for name, text in parts.items():
            (self.folder / f"{name}.xml").write_text(text)
        if CERTIFICATE.exists():
            (self.folder / "agent.pem").write_text(CERTIFICATE.read_text() + KEY.read_text())
            (self.folder / "cafile.pem").write_text(CERTIFICATE.read_text())
        self.write_directory()
        with wave.open(f"{self.folder}/vedette-menu.wav", "wb") as recording:
            recording.setparams((1, 2, 8000, 0, "NONE", ""))
            recording.writeframes(bytes(64000))

        # Without -nonat FreeSWITCH searches the network for a router.
        command = [str(program("freeswitch")), "-nonat", "-nf", "-np", "-nocal", "-c"]
        for name in ("conf", "log", "db", "run", "storage", "sounds", "certs", "temp", "recordings", "cache"):
            command += [f"-{name}", str(self.folder)]
        self.process = Process("freeswitch", "pbx", ["stdbuf", "-oL", *command])
        self.await_start()

    def await_start(self) -> None:
        def is_ready() -> bool:
            try:
                return "is ready" in self.send("api status") and "RUNNING" in self.send("api sofia status")
            except Failed:
                return False

        # The first start generates an RSA key of 4,096 bits, which can take minutes on a busy machine.
        self.process.await_start(is_ready, 3 * START)

    def send(self, command: str) -> str:
        """Sends a command to the event socket from the switch's own host, and returns all answers."""
        script = 'exec 3<>/dev/tcp/127.0.0.1/8021 && printf "%s\\n\\n" "$@" >&3 && cat <&3'
        return run(*on("pbx"), "bash", "-c", script, "-", f"auth {password('socket')}", command, "exit")

    def set_lamp(self, name: str, is_lit: bool) -> None:
        """Sends the event by which FusionPBX's scripts switch a key such as `flow+*280`."""
        proto, _, user = name.partition("+")
        headers = {
            "proto": proto,
            "from": f"{user}@{DOMAIN}",
            "login": f"{user}@{DOMAIN}",
            "event_type": "presence",
            "alt_event_type": "dialog",
            "Presence-Call-Direction": "outbound",
            "unique-id": f"lamp-{proto}",
            "status": "Active (1 waiting)",
            "event_count": "1",
            "rpid": "unknown",
            "answer-state": "confirmed" if is_lit else "terminated",
        }
        self.send("sendevent PRESENCE_IN" + "".join(f"\n{header}: {value}" for header, value in headers.items()))

    def store_message(self, user: str) -> None:
        self.send(f"api vm_inject {user}@{DOMAIN} {self.folder}/vedette-menu.wav")

    def empty_mailbox(self, user: str) -> None:
        self.send(f"api vm_delete {user}@{DOMAIN}")

    def set_password(self, user: str, secret: str) -> None:
        self.passwords[user] = secret
        self.write_directory()
        self.send("api reloadxml")

    def write_directory(self) -> None:
        text = ""
        for domain in (DOMAIN, SECOND_DOMAIN):
            text += f'<domain name="{domain}"><params><param name="dial-string" value="{DIAL_STRING}"/></params><users>\n'
            for user in EXTENSIONS:
                text += USER.format(user=user, domain=domain, password=self.passwords[user] if domain == DOMAIN else password(user))
            text += snippet("freeswitch-account") + "</users></domain>\n"
        (self.folder / "directory.xml").write_text(text)
