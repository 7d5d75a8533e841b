"""Asterisk as a customer runs it, with the contexts and hints of FreePBX, and with the snippets of a recipe added to its files."""

import os
from pathlib import Path

from lab import CERTIFICATE, DOMAIN, EXTENSIONS, KEY, PBX, Failed, Process, password, program, require, run, snippet
from softphones import Softphone

MODULES = [
    *("res_pjproject", "res_sorcery_config", "res_sorcery_memory", "res_sorcery_astdb", "res_timing_timerfd", "res_rtp_asterisk"),
    *("res_pjsip", "chan_pjsip", "res_parking", "res_adsi", "res_smdi", "res_curl", "pbx_config", "bridge_simple", "bridge_holding"),
    *("res_manager_devicestate", "res_manager_presencestate", "codec_ulaw", "codec_gsm", "format_gsm", "format_pcm"),
    *(f"res_pjsip_{name}" for name in ("session", "sdp_rtp", "registrar", "path", "nat", "caller_id", "diversion", "refer", "pubsub")),
    *(f"res_pjsip_{name}" for name in ("authenticator_digest", "outbound_authenticator_digest", "endpoint_identifier_user")),
    *(f"res_pjsip_{name}" for name in ("outbound_publish", "exten_state", "mwi", "header_funcs")),
    *(f"res_pjsip_{name}_body_generator" for name in ("dialog_info", "pidf", "mwi")),
    *(f"app_{name}" for name in ("dial", "stack", "exec", "voicemail", "directed_pickup")),
    *(f"func_{name}" for name in ("callerid", "devstate", "presencestate", "logic", "curl", "json", "uri", "strings", "cut")),
    *("func_pjsip_endpoint", "func_channel", "func_db", "func_dialplan", "app_read", "app_playback", "res_pjsip_dtmf_info"),
]

DIALPLAN = """
[from-internal]
include => from-internal-custom
include => from-internal-additional
[from-internal-additional]
include => ext-local
include => parkedcalls
exten => _*1XX,1,VoiceMail(${EXTEN:1}@default,s)
exten => _**1XX,1,PickupChan(PJSIP/${EXTEN:2},p)
exten => *280,hint,Custom:DAYNIGHT0
exten => *76103,hint,Custom:DEVDND103
exten => 600,1,Dial(PJSIP/102&PJSIP/103,60)
[ext-local]
exten => _1XX,1,NoOp()
%s
 same => n,Dial(PJSIP/${EXTEN},60)
 same => n,Hangup()
"""

# FreePBX dials from the extension `s`, and has the called number in DEXTEN.
HOOK = " same => n,Set(DEXTEN=${EXTEN})\n same => n,Gosub(macro-dialout-one-predial-hook,s,1)"
# The devices that FreePBX sets for a feature key, each with its state for on and for off.
FEATURES = {
    "*280": [("DAYNIGHT0", "INUSE", "NOT_INUSE")],
    "*76103": [("DND103", "BUSY", "UNAVAILABLE"), ("DEVDND103", "BUSY", "NOT_INUSE")],
}

EXTENSION = """
[{user}]
type = auth
username = {user}
password = {password}
[{user}]
type = aor
max_contacts = 1
remove_existing = yes
mailboxes = {user}@default
{aor}
[{user}]
type = endpoint
context = from-internal
auth = {user}
aors = {user}
callerid = Phone {user} <{user}>
allow = !all,ulaw
direct_media = no
{endpoint}
"""


class Asterisk:
    """`is_freepbx`: the extensions have what FreePBX writes for them, and no Path. `voicemail`: further general settings."""

    def __init__(self, way: str, is_freepbx: bool, manager_conf: str = "[general]\n", voicemail: str = "", dialplan: str = "") -> None:
        root, folder = Path(os.environ.get("ASTERISK_ROOT", "/")), Path("asterisk").resolve()
        folder.mkdir()
        modules = next(path for pattern in ("usr/lib*/asterisk/modules", "usr/lib/*/asterisk/modules") for path in root.glob(pattern))
        data = next(path for name in ("usr/share/asterisk", "var/lib/asterisk") if (path := root / name).joinpath("documentation").exists())
        (folder / "documentation").symlink_to(data / "documentation")
        (folder / "sounds/custom").mkdir(parents=True)
        (folder / "sounds/custom/vedette-menu.ulaw").write_bytes(b"\xff" * 32000)
        (folder / "sounds/en").symlink_to(next(data.glob("sounds/en*/beep.gsm")).parent)
        question = HOOK if is_freepbx else snippet("asterisk-gosub")
        asks = way in ("beside", "publishes")
        own = "".join(f"ast{name}dir = {folder}\n" for name in ("etc", "varlib", "db", "key", "spool", "run", "log", "data"))
        files = {
            "asterisk": f"[directories]\n{own}astmoddir = {modules}\n[options]\nverbose = 3\n",
            "modules": "[modules]\nautoload = no\n" + "".join(f"load = {module}.so\n" for module in MODULES),
            "logger": "[logfiles]\nconsole = notice,warning,error,verbose\n",
            "features": "[general]\n",
            "res_parking": "[default]\nparkext = 700\nparkpos = 701-703\ncontext = parkedcalls\nparkinghints = yes\n",
            "voicemail": f"[general]\nformat = gsm\n{voicemail}\n[default]\n",
            "manager": manager_conf,
            "pjsip": "".join(f"[{name}]\ntype = transport\nprotocol = {name}\nbind = {PBX}:5060\n" for name in ("udp", "tcp")),
            "extensions": DIALPLAN % (question if asks else ""),
        }
        aor = "qualify_frequency = 60" if is_freepbx else snippet("asterisk-front") if way == "front" else ""
        endpoint = "rewrite_contact = yes\nrtp_symmetric = yes\nforce_rport = yes\ntrust_id_inbound = yes" if is_freepbx else ""
        for user in EXTENSIONS:
            files["pjsip"] += EXTENSION.format(user=user, password=password(user), aor=aor, endpoint=endpoint)
            files["voicemail"] += f"{user} = 0000,Phone {user}\n"
            files["extensions"] += f"exten => {user},hint,PJSIP/{user}&Custom:DND{user},CustomPresence:{user}\n"
        if way == "front" and not is_freepbx:
            files["pjsip"] += snippet("asterisk-realm")
        if way != "front":
            files["pjsip"] += snippet("asterisk-publishes" if way == "publishes" else "asterisk-beside")
        if asks:
            files["extensions"] += snippet("asterisk-decision") + snippet("freepbx-hook")
        files["extensions"] += snippet("asterisk-menu") + dialplan
        if CERTIFICATE.exists():
            files["pjsip"] += f"[tls]\ntype = transport\nprotocol = tls\nbind = {PBX}:5061\nmethod = tlsv1_2\n"
            files["pjsip"] += f"cert_file = {CERTIFICATE.resolve()}\npriv_key_file = {KEY.resolve()}\n"
        for name, text in files.items():
            (folder / f"{name}.conf").write_text(text)

        self.command = [*asterisk_command(), "-C", f"{folder}/asterisk.conf"]
        self.process = Process("asterisk", "pbx", [*self.command, "-f", "-n"])
        self.await_start()
        # As FreePBX writes "off". With NOT_INUSE a phone that is not registered would count as idle.
        for user in EXTENSIONS:
            self.cli(f"devstate change Custom:DND{user} UNAVAILABLE")

    def await_start(self) -> None:
        def has_booted() -> bool:
            try:
                return "fully booted" in self.cli("core waitfullybooted")
            except Failed:
                return False

        self.process.await_start(has_booted)

    def cli(self, line: str) -> str:
        return run(*self.command, "-rx", line)

    def reaches(self, *users: str) -> bool:
        """A phone that has missed an OPTIONS gets no calls until the next one."""
        lines = [line for line in self.cli("pjsip show contacts").splitlines() if "Unavail" in line]
        return not any(f" {user}/sip:" in line for line in lines for user in users)

    def park(self, phone: Softphone) -> None:
        phone.dial("700")

    def unpark(self, phone: Softphone) -> None:
        phone.dial("701")

    def leave_message(self, phone: Softphone, user: str) -> None:
        phone.dial(f"*{user}")
        recordings = Path(f"asterisk/voicemail/default/{user}/tmp")
        require(f"{user}@{DOMAIN} has a recording", lambda: any(file.stat().st_size for file in recordings.glob("*.gsm")), phone, 30)
        phone.hang_up()

    def set_lamp(self, name: str, is_lit: bool) -> None:
        for device, on, off in FEATURES[name]:
            self.cli(f"devstate change Custom:{device} {on if is_lit else off}")

    def set_password(self, user: str, secret: str) -> None:
        file = Path("asterisk/pjsip.conf")
        file.write_text(file.read_text().replace(password(user), secret))
        self.cli("module reload res_pjsip.so")

    def store_message(self, user: str) -> None:
        """Asterisk finds the file only with `pollmailboxes`."""
        inbox = Path(f"asterisk/voicemail/default/{user}/INBOX")
        inbox.mkdir(parents=True, exist_ok=True)
        (inbox / "msg0000.txt").write_text("[message]\n")

    def empty_mailbox(self, user: str) -> None:
        for file in Path(f"asterisk/voicemail/default/{user}/INBOX").glob("msg*"):
            file.unlink()


def asterisk_command() -> list[str]:
    """Returns the command that starts Asterisk, or nothing if it is missing. Unpacked packages run with their own C library."""
    if "ASTERISK_ROOT" not in os.environ:
        return [found] if (found := program("asterisk")) else []
    root = Path(os.environ["ASTERISK_ROOT"])
    for loader in root.glob("usr/lib/*/ld-linux*.so.?"):
        return ["env", "OPENSSL_CONF=/dev/null", str(loader), "--library-path", str(loader.parent), f"{root}/usr/sbin/asterisk"]
    return []
