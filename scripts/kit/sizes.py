"""The settings that docs/sizing.md tells an operator to set, so that a measurement runs with these and no others."""

from pathlib import Path

from kit.checks import expect

FOLDER = Path(__file__).resolve().parents[2] / "helm/sizes"


def environment(extensions: int) -> dict[str, str]:
    """Returns the block `config` of the chart's values for this size as environment variables.

    Python has no reader of YAML, so the block may only have a `key: value` or a `section:` on each line, indented by two spaces a level.
    """
    variables, path = {}, list[str]()
    for line in (FOLDER / f"{extensions}.yaml").read_text().splitlines():
        key, _, value = line.partition("#")[0].partition(":")
        if not key.strip():
            continue
        depth = (len(key) - len(key.lstrip())) // 2
        path[depth:] = [key.strip().upper()]
        if path[0] == "CONFIG" and value.strip():
            expect("{" not in value, f"{extensions}.yaml: write each setting on a line of its own: {line}")
            variables["VEDETTE_" + "__".join(path[1:])] = value.strip().strip('"')
    return variables
