"""Runs `lab assess` on real hosts, and reads its result."""

import json

from tests.live.judged import lab
from tests.servers import server_or_skip


def assessed(folder, *arguments, **options):
    judged = lab(folder / "runs", "assess", *arguments, "--no-latency", "--json", **options)
    assert judged.out, judged.err
    return judged.code, json.loads(judged.out)


def row_of(folder, event, system, version, *arguments, settings=(), with_advice=False):
    server_or_skip(system, version)
    options = ["--system", system, "--version", version, "--only", event, "--no-latency", "--json"]
    options += [f"--set={setting}" for setting in settings] + ([] if with_advice else ["--no-advice"])
    judged = lab(folder / "runs", "assess", *map(str, arguments), *options)
    assert judged.out, judged.err
    (folder / "result.json").write_text(judged.out)
    return json.loads(judged.out)["rows"][0]
