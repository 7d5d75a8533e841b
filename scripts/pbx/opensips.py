"""OpenSIPS with two domains, and with the snippets of the manual."""

from pathlib import Path

from lab import DOMAIN, HERE, SECOND_DOMAIN, Process, program, snippet
from proxies import DATABASE, Proxy


class OpenSips(Proxy):
    """`publishes`: calls do not pass Vedette; OpenSIPS publishes them there, and asks for their decisions."""

    def __init__(self, publishes: bool = False) -> None:
        binary = Path(str(program("opensips"))).resolve()
        prefix = binary.parents[1]
        super().__init__(prefix / "share/opensips/sqlite", [DOMAIN, SECOND_DOMAIN])
        modules = next(path for pattern in ("lib*/opensips/modules", "lib/*/opensips/modules") for path in prefix.glob(pattern))
        if publishes:
            recipe = snippet("opensips-publishes") + snippet("opensips-decision")
        else:
            forward = snippet("opensips-front").replace("if (!lookup", "route(vedette_target);\n    if (!lookup")
            recipe = snippet("opensips-lamps") + snippet("opensips-target") + forward
        words = {
            "MODULE_PATH": f'mpath="{modules}/"',
            "RECIPE": recipe,
            "SAVE_BINDING": snippet("opensips-register"),
            "NEW_CALL": "route(vedette_decision);" if publishes else 't_on_failure("vedette_forward");',
            "DBURL": f"sqlite://{DATABASE.resolve()}",
        }
        config = (HERE / "opensips-pbx.cfg").read_text()
        for word, text in words.items():
            config = config.replace(word, text)
        Path("opensips.cfg").write_text(config)
        self.process = Process("opensips", "pbx", [binary, "-f", Path("opensips.cfg").resolve(), "-F", "-w", "."])
        self.await_start()
