#!/usr/bin/env python3
"""Takes the pictures in docs/pictures, one for each role, from the demo company of `vedette up`, and one of the cluster.

    pictures.py [BINARY [FOLDER]]      # target/release/vedette, docs/pictures

Needs Chromium. The pages use the font of the system; the pictures have Inter if it is installed (apt-get install fonts-inter).
"""

import asyncio
import base64
import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from kit.phone import Phone

ROOT = Path(__file__).resolve().parents[1]
DOMAIN, TOKEN = "vedette.test", "the-token-for-the-pictures"
WIDTH, MAX_BYTES = 1200, 120_000
PATIENCE = 60  # the longest time for the start of a program and for a page, in s
# The file, the account (none for the operator's token), the page, and the height.
PICTURES = [
    ("reception", "reception", "/reception", 520),
    ("my-status", "alice", "/me", 700),
    ("administrator", "admin", "/admin", 590),
    ("operator", None, f"/operator/customers?name={DOMAIN}", 680),
]
# The users who watch each other in the picture of the cluster.
WATCHERS = [str(number) for number in range(201, 211)]
# The statuses of the people, in turn.
STATUSES = [
    ("available", ""),
    ("on-the-phone", ""),
    ("available", ""),
    ("away", "Lunch, back at 1"),
    ("available", ""),
    ("ringing", ""),
    ("available", ""),
    ("donotdisturb", "Closing the quarter"),
    ("available", "Working from home"),
    ("unreachable", ""),
    ("available", ""),
    ("away", "At a customer"),
    ("in-conference", ""),
]
FONTS = """<fontconfig><include>/etc/fonts/fonts.conf</include>
<alias binding="strong"><family>sans</family><prefer><family>Inter</family></prefer></alias>
<alias binding="strong"><family>sans-serif</family><prefer><family>Inter</family></prefer></alias>
</fontconfig>"""


class Browser:
    """Headless Chromium, driven by the DevTools protocol through a pipe."""

    def __init__(self, folder: Path) -> None:
        program = next(filter(None, map(shutil.which, ["chromium", "chromium-browser", "google-chrome"])), None)
        if not program:
            sys.exit("pictures.py: Chromium is missing: apt-get install chromium")
        (folder / "fonts.conf").write_text(FONTS, encoding="utf-8")
        flags = ["--headless=new", "--remote-debugging-pipe", "--disable-gpu", "--hide-scrollbars", "--disable-lcd-text", "--lang=en-GB"]
        flags += ["--accept-lang=en-GB"]
        # Containers have no user namespaces and little shared memory. The browser opens only the pages of this server.
        flags += ["--no-sandbox", "--disable-dev-shm-usage", "--disable-background-networking", f"--user-data-dir={folder}/profile"]
        # The browser reads commands from descriptor 3 and writes to descriptor 4.
        command = ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", program, *flags, "about:blank"]
        environment = os.environ | {"HOME": str(folder), "FONTCONFIG_FILE": f"{folder}/fonts.conf"}
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, bufsize=0)
        self.session: dict[str, str] = {}
        self.sent, self.unread = 0, b""
        page = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", targetId=page["targetId"], flatten=True)
        self.call("Emulation.setLocaleOverride", locale="en-GB")
        # A ringing lamp blinks.
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-reduced-motion", "value": "reduce"}])

    def call(self, method: str, **parameters: Any) -> Any:
        """Returns the result of a command; it is empty if a new page has replaced the document."""
        assert self.process.stdin and self.process.stdout
        self.sent += 1
        self.process.stdin.write(json.dumps({"id": self.sent, "method": method, "params": parameters, **self.session}).encode() + b"\0")
        while True:
            while b"\0" not in self.unread:
                self.unread += self.process.stdout.read(1 << 16) or sys.exit("pictures.py: the browser has ended")
            text, self.unread = self.unread.split(b"\0", 1)
            if (message := json.loads(text)).get("id") == self.sent:
                return message.get("result", {})

    def wait_for(self, path: str) -> None:
        """Waits until a page is loaded, and a live page has its first event."""
        expression = f"location.pathname === {json.dumps(path.split('?')[0])} && document.readyState === 'complete'"
        expression += " && (!document.body.dataset.events || followed.size > 0)"
        deadline = time.monotonic() + PATIENCE
        while not self.call("Runtime.evaluate", expression=expression).get("result", {}).get("value"):
            if time.monotonic() > deadline:
                sys.exit(f"pictures.py: the browser did not reach {path}")
            time.sleep(0.1)

    def log_in(self, site: str, account: str | None, path: str) -> None:
        self.call("Network.clearBrowserCookies")
        self.call("Page.navigate", url=f"{site}/login?next={path}")
        self.wait_for("/login")
        fields = {"account": account, "password": f"{account}pw"} if account else {"token": TOKEN}
        script = f"""{{
            const fields = Object.entries({json.dumps(fields)});
            const form = document.querySelector(`input[name=${{fields.at(-1)[0]}}]`).form;
            for (const [name, value] of fields) form.elements[name].value = value;
            form.submit();
        }}"""
        self.call("Runtime.evaluate", expression=script)
        self.wait_for(path)

    def save(self, file: Path, height: int) -> None:
        clip = {"x": 0, "y": 0, "width": WIDTH, "height": height, "scale": 1}
        picture = base64.b64decode(self.call("Page.captureScreenshot", clip=clip)["data"])
        if len(picture) >= MAX_BYTES:
            sys.exit(f"pictures.py: {file.name} would have {len(picture)} bytes, more than {MAX_BYTES}; lower its height")
        file.write_bytes(picture)
        print(f"{file}: {len(picture) // 1000} KB")

    def close(self) -> None:
        self.session = {}
        self.call("Browser.close")
        self.process.wait()


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


@contextlib.contextmanager
def server(binary: Path, folder: Path, flags: list[str]) -> Iterator[str]:
    """Runs `vedette up` in a new folder, and gives the URL of its pages."""
    (folder / "vedette.toml").write_text(f'[http]\ntoken = "{TOKEN}"\n[limits]\nfree_disk_percent = 1\n', encoding="utf-8")
    http, log = free_address(), folder / "log"
    command = [str(binary), "up", *flags, "--http", http, "--data", f"{folder}/data", "--config", f"{folder}/vedette.toml"]
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, env=os.environ | {"XDG_RUNTIME_DIR": str(folder)})
    try:
        deadline = time.monotonic() + PATIENCE
        while b"Vedette is ready" not in log.read_bytes():
            if process.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"pictures.py: the server did not start:\n{log.read_text(encoding='utf-8')}")
            time.sleep(0.1)
        yield f"http://{http}"
    finally:
        process.terminate()
        process.wait()


def api(method: str, url: str, body: Any = None) -> Any:
    request = urllib.request.Request(url, body and json.dumps(body).encode(), {"Authorization": f"Bearer {TOKEN}"}, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE) as answer:
        return json.load(answer)


def set_statuses(site: str) -> None:
    deadline = time.monotonic() + PATIENCE
    while not (people := api("GET", f"{site}/v1/people")["people"]):
        if time.monotonic() > deadline:
            sys.exit("pictures.py: the server has no demo company")
        time.sleep(0.1)
    for number, person in enumerate(people):
        status, note = STATUSES[number % len(STATUSES)]
        sources = f"{site}/v1/presence/{person['address']}/sources"
        # Without a phone or a contact a person is unavailable.
        api("PUT", f"{sources}/mobile", {"contacts": [{"uri": f"tel:+155501{number:02}"}]})
        api("PUT", f"{sources}/portal", {"status": status, "note": note})
    api("PUT", f"{site}/v1/presence/alice@{DOMAIN}/sources/portal", {"status": "away", "note": "Lunch, back at 1", "expires": 2730})
    api("PUT", f"{site}/v1/call-rules/713@{DOMAIN}", {"forward": {"away": {"always": "712"}}})
    api("PUT", f"{site}/v1/lists/parking@{DOMAIN}", {"entries": ["71..78"]})
    api("PUT", f"{site}/v1/presence/71@{DOMAIN}/sources/pbx", {"status": "on-the-phone"})
    forwards = {"always": {"to": "742", "except": "Mon-Fri 8-17"}, "no_answer": {"to": "712", "after": 15}}
    api("PUT", f"{site}/v1/call-rules/alice@{DOMAIN}", {"time_zone": os.environ.get("TZ", "UTC"), "forward": {"default": forwards}})


def save_cluster(binary: Path, browser: Browser, file: Path) -> None:
    """Takes the picture from a server with an accounts file, because the demo has no auth-adapter."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        sip, accounts = free_address(), Path(folder) / "accounts.toml"
        entries = [f'[[account]]\nuri = "sip:{user}@{DOMAIN}"\npassword = "{user}pw"\n' for user in WATCHERS]
        accounts.write_text("".join(entries), encoding="utf-8")
        with server(binary, Path(folder), ["--sip", sip, "--managers", "3", "--accounts", str(accounts)]) as site:
            asyncio.run(watch_each_other(sip))
            browser.log_in(site, None, "/operator/cluster")
            bottom = browser.call("Runtime.evaluate", expression="picture.getBoundingClientRect().bottom")["result"]["value"]
            browser.save(file, int(bottom) + 14)


async def watch_each_other(sip: str) -> None:
    host, port = sip.split(":")
    for user in WATCHERS:
        phone = await Phone(user, DOMAIN, f"{user}pw").connect("udp", (host, int(port)))
        for other in WATCHERS:
            watch = await phone.subscribe(other)
            await watch.until(lambda _: True, PATIENCE)


def main() -> None:
    if len(sys.argv) > 3 or any(argument.startswith("-") for argument in sys.argv[1:]):
        sys.exit(__doc__)
    binary = Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "target/release/vedette"
    pictures = Path(sys.argv[2]) if len(sys.argv) > 2 else ROOT / "docs/pictures"
    if not binary.is_file():
        sys.exit(f"pictures.py: {binary} is missing: cargo build --release")
    pictures.mkdir(parents=True, exist_ok=True)
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder,
        server(binary.resolve(), Path(folder), ["--sip", free_address(), "--managers", "1"]) as site,
        contextlib.closing(Browser(Path(folder))) as browser,
    ):
        set_statuses(site)
        for name, account, path, height in PICTURES:
            # The page of colleagues fits itself to its window.
            browser.call("Emulation.setDeviceMetricsOverride", width=WIDTH, height=height, deviceScaleFactor=1, mobile=False)
            browser.log_in(site, account, path)
            browser.save(pictures / f"{name}.png", height)
        save_cluster(binary.resolve(), browser, pictures / "cluster.png")


if __name__ == "__main__":
    main()
