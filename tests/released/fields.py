"""What programs find in the files of a run: the members of each kind of line."""

import io
import json
from compression import zstd
from pathlib import Path

RECORDED = Path(__file__).parent / "recordings" / "valid"


def lines(path):
    """The objects of a file of JSON lines, compressed or not."""
    with path.open("rb") as file:
        whole = zstd.ZstdFile(file) if path.suffix == ".zst" else file
        with io.TextIOWrapper(whole, encoding="utf-8") as text:
            yield from map(json.loads, text)


def members(run, among):
    """Those of all lines of a kind, or of any; of what the lab and the nemesis tell, the value's, too."""
    found = {}

    def add(kind, row):
        named = {*row}
        if isinstance(row.get("process"), str) and isinstance(row["value"], dict):
            named |= {f"value.{key}" for key in row["value"]}
        found[kind] = among(found.get(kind, named), named)

    for event in lines(run / "history.jsonl.zst"):
        if isinstance(event["process"], str) or event["type"] in ("invoke", "ok"):  # a failure has what is known of it
            add(f"history: {event['f']} {event['type']}", event)
    for name in ("faults", "metrics"):
        for row in lines(run / f"{name}.jsonl"):
            add(name, row)
    for dump in (run / "replicas").iterdir():
        for row in lines(dump):
            add("replicas", row)
    add("manifest", json.loads((run / "manifest.json").read_text()))
    return found


def missing(run):
    """What 0.1.0 wrote into every line of a kind, and this run of a group that elects into none."""
    now, then = members(run, set.union), members(RECORDED, set.intersection)
    return {kind: gone for kind in now.keys() & then.keys() if (gone := then[kind] - now[kind])}
