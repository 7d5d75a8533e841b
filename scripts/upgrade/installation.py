"""The cluster of the upgrade: five managers with three copies of each group, a standby, a dispatcher, and API servers."""

from pathlib import Path
from typing import Any

from kit.checks import expect
from kit.cluster import Cluster

MANAGERS = [f"manager-{number}" for number in range(1, 6)]
STANDBY = "manager-6"
# Each sends its requests to the managers in turn.
API_SERVERS = ["http-1", "http-2"]
MANAGER_SETTINGS = ["copies = 3", "finish_upgrade_seconds = 0", 'connector_networks = ["127.0.0.1/32"]']


class Installation(Cluster):
    def __init__(self, folder: Path, domains: list[str]) -> None:
        super().__init__(folder, domains, managers=MANAGERS, standbys=[STANDBY], api_servers=API_SERVERS, manager_settings=MANAGER_SETTINGS)

    async def settled(self) -> dict[str, Any]:
        """Returns the status of each manager. Fails while one is missing, or a group still has to split or move."""
        managers = (await self.get(API_SERVERS[0], "/v1/status"))["managers"]
        nodes = {manager["status"]["name"]: manager["status"] for manager in managers if manager.get("status")}
        expect(sorted(nodes) == [*MANAGERS, STANDBY], f"only {sorted(nodes)} answer")
        expect(nodes[STANDBY].get("is_standby"), f"{STANDBY} is no standby")
        for name, node in nodes.items():
            groups = node.get("holders", [])
            is_changing = node.get("steps_left") or node.get("splitting") or any(group["is_moving"] for group in groups)
            expect(any(len(group["voters"]) == 3 for group in groups) and not is_changing, f"{name}: the groups are not in place")
            expect(name == STANDBY or all(group["leader"] for group in node["groups"]), f"{name}: a group has no leader")
        return nodes
