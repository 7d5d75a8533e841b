#!/usr/bin/env python3
"""Makes the data of a release of level 4, for `tests/up/released/level_4.rs`: make_level_4.py BINARY OUTPUT.tar.gz

The archive has all that make_level_3.py writes, with the rules of the domain, the connectors and the PBXs in the catalogue. Each office
also has a customer with a limit, a renumbered person and tokens of the new kinds, and a suspended customer. 3683ea9.tar.gz was made with
the release of commit 3683ea9 (0.4.0).
"""

import time
from typing import Any

import make_level_2 as level_2
import make_level_3 as level_3


class Office(level_3.Office):
    def write_history(self) -> None:
        # A snapshot follows a renumbering after 2 s, so this comes last too.
        self.write_customers()
        super().write_history()

    def write_customers(self) -> None:
        ctl = self.release.ctl
        active, suspended = self.name("globex"), self.name("initech")
        ctl("tenant", "add", active, "--domains", f"{active}.test", "--max-people", "7")
        ctl("people", "add", f"120@{active}.test", "--name", "Mia Roth")
        ctl("people", "renumber", f"120@{active}.test", "205", "--yes")
        self.wait_for_person(f"205@{active}.test")
        colleagues = ["--role", "user", "--scope", f"205@{active}.test", "--colleagues"]
        ctl("token", "add", self.name("crm"), *colleagues)
        self.known["usage"] = level_3.secret_in(ctl("token", "add", self.name("invoices"), "--role", "usage"))
        ctl("tenant", "add", suspended, "--domains", f"{suspended}.test")
        ctl("tenant", "suspend", suspended)

    def wait_for_person(self, address: str) -> None:
        deadline = time.monotonic() + 30
        while not any(address in str(person) for person in self.people()):
            if time.monotonic() > deadline:
                raise TimeoutError(f"no person has got the address {address}")
            time.sleep(0.1)

    def people(self) -> list[Any]:
        return list(self.release.server.ask("GET", "/v1/people")["people"])


if __name__ == "__main__":
    level_2.main(__doc__, level_3.Release, Office)
