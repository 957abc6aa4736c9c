"""Converts the test data in a checkout of Porcupine into the folder of histories that our tests read.

    python -m tests.porcupine_histories CHECKOUT FOLDER

It uses none of the lab's readers, since the tests compare those with its result.
"""

import csv
import json
import re
import shutil
import sys
from collections import Counter
from pathlib import Path

PUBLIC_RECORDINGS = [
    *(f"porcupine-etcd/etcd_{number:03}.jsonl" for number in range(1, 102, 2) if number != 95),  # 95 is empty
    *(f"porcupine-kv/{name}.jsonl" for name in ("c01-bad", "c10-ok", "c50-bad")),
]
"""Histories of other projects. They are listed here, so that each is a test case even where its file is missing."""
UNCHANGED = ("jepsen/etcd_001.log", "jepsen/etcd_005.log", "kv/c01-bad.txt", "kv/c01-ok.txt")
ETCD_LINE = re.compile(r"INFO\s+jepsen\.util - (\d+)\s+:(\w+)\s+:(\w+)\s+(.+)")
KV_LINE = re.compile(r'\{:process (\d+), :type :(\w+), :f :(\w+), :key (".*"), :value (.+)\}')
ETCD_VERDICT = re.compile(r"checkJepsen\(t, (\d+), (true|false)\)")


def etcd_events(log):
    """Yield the clients' events in the text of a Jepsen log. A timeout gets the value of its invocation."""
    invoked_values = {}
    for process, kind, function, text in ETCD_LINE.findall(log):
        event = {"process": int(process), "type": kind, "f": function}
        if text == ":timed-out":
            yield event | {"value": invoked_values[process], "error": "timed-out"}
        else:
            invoked_values[process] = json.loads(text.replace("nil", "null").replace(" ", ","))
            yield event | {"value": invoked_values[process]}


def kv_events(log):
    """Yield the events in the text of a key-value history."""
    for process, kind, function, key, text in KV_LINE.findall(log):
        value = None if text == "nil" else json.loads(text)
        yield {"process": int(process), "type": kind, "f": function, "value": [json.loads(key), value]}


def read_history(checkout, stem):
    """Return the events and the model of a history such as etcd_001, and the verdict that Porcupine's tests expect."""
    if stem.startswith("etcd_"):
        verdicts = dict(ETCD_VERDICT.findall((checkout / "porcupine_test.go").read_text()))
        number = int(stem.removeprefix("etcd_"))
        events = etcd_events((checkout / f"test_data/jepsen/{stem}.log").read_text())
        return list(events), "cas-register(init=null)", verdicts[str(number)]
    events = kv_events((checkout / f"test_data/kv/{stem}.txt").read_text())
    return list(events), 'kv-append(init="" per key)', "true" if stem.endswith("-ok") else "false"


def convert_history(checkout, folder, name):
    """Write one of PUBLIC_RECORDINGS as JSON lines, and return its row of expected.tsv."""
    path = folder / name
    events, model, verdict = read_history(checkout, path.stem)
    lines = [json.dumps({"index": index, "time": index, **event}) + "\n" for index, event in enumerate(events)]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(lines))
    kinds = Counter(event["type"] for event in events)
    return {
        "file": name,
        "model": model,
        "linearizable": verdict,
        "operations": kinds["invoke"],
        "processes": len({event["process"] for event in events}),
        "info_ops": kinds["invoke"] - kinds["ok"] - kinds["fail"],
        "fail_ops": kinds["fail"],
    }


def convert_checkout(checkout, folder):
    """Write the converted histories, the table of their verdicts, and the files that tests read unchanged."""
    rows = [convert_history(checkout, folder, name) for name in PUBLIC_RECORDINGS]
    with (folder / "expected.tsv").open("w", newline="") as file:
        table = csv.DictWriter(file, list(rows[0]), delimiter="\t")
        table.writeheader()
        table.writerows(rows)
    (folder / "porcupine-logs").mkdir(exist_ok=True)
    for name in UNCHANGED:
        shutil.copy(checkout / "test_data" / name, folder / "porcupine-logs")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    convert_checkout(Path(sys.argv[1]), Path(sys.argv[2]))
