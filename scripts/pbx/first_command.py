"""Follows docs/connect.md, with the command line and the settings of the packaged service. The browser is curl at another host."""

import os
import re
import shlex
import subprocess
import time
from pathlib import Path

from asterisk import Asterisk
from handset import Handset, end_calls
from lab import DOMAIN, PBX, ROOT, VEDETTE, Failed, Process, check, on, report, run, snippet

PAGES = f"https://presence.{DOMAIN}"
SETTINGS = Path("vedette.toml")
CADDY_ROOT = Path("caddy/pki/authorities/local/root.crt")
WITHOUT_RIGHT = "[reader]\nsecret = secret-of-ami\nread = call\n"


def follow() -> None:
    os.environ |= {"HOME": os.getcwd(), "XDG_RUNTIME_DIR": os.getcwd(), "XDG_DATA_HOME": os.getcwd(), "XDG_CONFIG_HOME": os.getcwd()}
    pbx = Asterisk("both", is_freepbx=True, manager_conf=snippet("asterisk-ami") + WITHOUT_RIGHT)
    SETTINGS.write_text((ROOT / "scripts/package/vedette.toml").read_text())
    service = start_service("vedette")
    command = snippet("first-command").strip()

    mistakes(command)
    started = time.monotonic()
    output = ctl(command)
    report("ok", f"the first command takes {time.monotonic() - started:.1f} s")
    lines = snippet("first-output").replace("...", "").splitlines()
    check("it prints the lines of the manual", lambda: all(line in output for line in lines), output, 1)

    with SETTINGS.open("a") as settings:
        settings.write(snippet("first-proxy"))
    run("kill", "-HUP", str(service.child.pid))
    Path("Caddyfile").write_text(snippet("first-caddy"))
    Process("caddy", "vedette", ["caddy", "run", "--config", "Caddyfile"]).await_start(lambda: status_of("/login") == "200")
    colleague(command)
    second_step(pbx, service, command)


def mistakes(command: str) -> None:
    def refuses(what: str, line: str, secret: str, message: str) -> None:
        output = ctl(line, secret)
        check(f"a wrong {what} is named", lambda: message in output and "Nothing was stored" in output, output, 1)

    refuses("address", command.replace(PBX, f"{PBX}:5039"), "secret-of-ami", "cannot connect")
    refuses("password", command, "wrong", "refuses the login")
    refuses("right", command.replace("--ami-user vedette", "--ami-user reader"), "secret-of-ami", "`write`")


def colleague(command: str) -> None:
    output = ctl(f"{command} --base-url {PAGES}")
    check("the command can be repeated", lambda: "0 added, 0 changed, 6 unchanged" in output, output, 1)
    accept_invitation("administrator", output)
    check("the administrator has the administration", lambda: "Phone 105" in browse("administrator", "/admin"))
    check("the session's cookie needs TLS", lambda: "\tTRUE\t" in Path("administrator.cookies").read_text())
    features()
    invitations = ctl(snippet("first-invitations"))
    accept_invitation("colleague", next(line for line in invitations.splitlines() if f"104@{DOMAIN}" in line))
    page = browse("colleague", "/reception")
    check("a colleague at another host sees the people, and not the demo", lambda: "Phone 102" in page and "Alice" not in page, page, 1)

    stream = Process("stream", None, curl("colleague", "/reception/events", "--no-buffer"))
    caller, called = Handset("102", PBX), Handset("103", PBX)
    caller.register()
    called.register()
    caller.dial("103")
    check("the page gets a call between two phones that have not moved", lambda: "ringing" in stream.output(), stream.output)
    end_calls(caller, called)
    check("the proxy hides the metrics", lambda: status_of("/metrics") == "404")
    check("a stranger reads no state", lambda: status_of(f"/v1/presence/103@{DOMAIN}") == "401")
    check("a repetition invites no administrator who can log in", lambda: "has a log-in already" in ctl(command))


def features() -> None:
    """The user of the manual has only the rights to read, so each feature must name the right that it lacks."""
    page = browse("administrator", "/admin/pbx")
    check("the administrator has the form of the features", lambda: "What the pages may do" in page, page, 1)
    token = found(r'name="form" value="([^"]*)"', page)

    def save(fields: str) -> str:
        return browse("administrator", "/admin/pbx", "--data", f"form={token}&do=save&{fields}")

    tested = save("calls=yes&allowed=_1XX&context=from-internal&shares_dnd=yes")
    texts = (
        "Calls from the pages",
        "add <code>originate</code> to",
        "Shared do not disturb",
        "add <code>call</code> and <code>system</code> to",
    )
    check("the form names the missing rights", lambda: all(text in tested for text in texts), tested, 1)
    saved = save("imports_people=yes")
    check("the link works without these features", lambda: "Saved." in saved and "does not work" not in saved, saved, 1)
    check("the command has named the parking slots", lambda: "701" in ctl(f"ctl list parking@{DOMAIN}"))


def second_step(pbx: Asterisk, service: Process, command: str) -> None:
    service.kill()
    SETTINGS.write_text(SETTINGS.read_text().replace('listen = ["127.0.0.1:0"]', f'listen = ["{VEDETTE}:5060"]'))
    start_service("restarted")
    check("the second step adds to the entry", lambda: "is stored" in ctl(snippet("second-step")))
    for _ in range(3):
        check("the check reaches the PBX", lambda: "challenges a REGISTER" in ctl("ctl pbx check"))
    strangers = re.findall("Request .* No matching endpoint found", pbx.process.output())
    check("Asterisk logs no failure but the dispatcher's first probe", lambda: len(strangers) <= 1, strangers, 1)
    check("the first command can still be repeated", lambda: "6 unchanged" in ctl(command))
    moved, unmoved = Handset("100", VEDETTE), Handset("105", PBX)
    moved.register()
    unmoved.register()
    lamp = moved.watch("105")
    unmoved.dial("100")
    check("a moved phone has the lamp of a phone that has not moved", lamp.is_lit, lamp)


def start_service(name: str) -> Process:
    unit = (ROOT / "scripts/package/vedette.service").read_text()
    line = unit.split("ExecStart=/usr/bin/vedette ")[1].splitlines()[0]
    flags = line.replace("/etc/vedette/vedette.toml", str(SETTINGS)).replace("/var/lib/vedette", "data").split()
    service = Process(name, "vedette", [os.environ["BIN"], *flags])
    service.await_start(lambda: "Vedette is ready" in service.output())
    return service


def ctl(line: str, secret: str = "secret-of-ami") -> str:
    """Runs a command of the manual at Vedette's host. Returns its output and its errors, which also go to ctl.log."""
    words = shlex.split(line)
    command = [*on("vedette"), os.environ["BIN"], *words[words.index("ctl") :]]
    output = subprocess.run(command, input=secret, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    with Path("ctl.log").open("a") as log:
        log.write(f"$ {line}\n{output}\n")
    return output


def accept_invitation(browser: str, text: str) -> None:
    code = found(rf"{PAGES}/invitation\?code=([\w-]+)", text)
    token = found(r'name="form" value="([^"]*)"', browse(browser, f"/invitation?code={code}"))
    browse(browser, "/invitation", "--fail", "--data", f"form={token}&code={code}&password=a-long-enough-one&again=a-long-enough-one")


def found(pattern: str, text: str) -> str:
    match = re.search(pattern, text)
    if not match:
        raise Failed(f"{pattern} is not in {text[-600:]}")
    return match[1]


def status_of(path: str) -> str:
    command = curl("stranger", path, "--output", "answer", "--write-out", "%{http_code}")
    return subprocess.run(command, capture_output=True, text=True).stdout


def browse(browser: str, path: str, *flags: str) -> str:
    return run(*curl(browser, path, *flags))


def curl(browser: str, path: str, *flags: str) -> list[str]:
    cookies = ["--cookie", f"{browser}.cookies", "--cookie-jar", f"{browser}.cookies"]
    return ["curl", "--silent", "--show-error", "--cacert", str(CADDY_ROOT), *cookies, *flags, PAGES + path]
