"""Kamailio with one of the configurations in this folder."""

from pathlib import Path

from lab import CERTIFICATE, DOMAIN, HERE, PBX, VEDETTE, Process, program, snippet
from proxies import DATABASE, Proxy
from softphones import Softphone

RECIPES = {
    "front": ["kamailio-front"],
    "beside": ["kamailio-lamps", "kamailio-decision"],
    "both": ["kamailio-lamps", "kamailio-front"],
    "publishes": ["kamailio-publishes", "kamailio-decision"],
}


class Kamailio(Proxy):
    """The configuration reads `recipe.cfg`, which has `recipe`."""

    def __init__(self, config: str, recipe: str = "", *defines: str) -> None:
        binary = Path(str(program("kamailio")))
        super().__init__(binary.resolve().parents[1] / "share/kamailio/db_sqlite", [DOMAIN], VEDETTE if "PUBLISHES" in defines else PBX)
        Path("recipe.cfg").write_text(recipe)
        Path("kamailio.cfg").write_text((HERE / config).read_text())
        flags = [f"-A{define}" for define in (f'DBURL="sqlite:///{DATABASE.resolve()}"', *defines)]
        self.process = Process("kamailio", "pbx", [binary, "-f", Path("kamailio.cfg").resolve(), "-DD", "-E", "-w", ".", "-Y", ".", *flags])
        self.await_start()


class KamailioPbx(Kamailio):
    def __init__(self, way: str) -> None:
        defines = ["FRONT", "BESIDE"] if way == "both" else [way.upper()]
        if CERTIFICATE.exists():
            defines.append("WITH_TLS")
        super().__init__("kamailio-pbx.cfg", "".join(map(snippet, RECIPES[way])), *defines)

    def park(self, _: Softphone) -> None:
        self.set_lamp("701", is_lit=True)

    def unpark(self, _: Softphone) -> None:
        self.set_lamp("701", is_lit=False)

    def leave_message(self, _: Softphone, user: str) -> None:
        self.store_message(user)
