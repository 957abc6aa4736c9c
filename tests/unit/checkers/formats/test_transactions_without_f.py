"""Elle's histories need no `f`, in any layout of EDN and JSON."""

import json

import pytest

from checkers import check
from checkers.api import FormatError


def edn(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f":{name} {edn(item)}" for name, item in value.items()) + "}"
    if isinstance(value, list):
        return f"[{' '.join(map(edn, value))}]"
    return "nil" if value is None else f":{value}" if isinstance(value, str) else str(value)


LAYOUTS = {
    "edn lines": lambda events: "\n".join(map(edn, events)),
    "edn lines after a comment": lambda events: "; a history\n" + "\n".join(map(edn, events)),
    "edn vector": lambda events: "[" + "\n ".join(map(edn, events)) + "]",
    "edn vector on one line": edn,
    "edn list": lambda events: "(" + "\n ".join(map(edn, events)) + ")",
    "json lines": lambda events: "\n".join(map(json.dumps, events)),
    "json array": lambda events: json.dumps(events, indent=1),
}


def invoked(steps, *blank):
    return [[name, key, *(blank if name == "r" else [value])] for name, key, value in steps]


def both(process, argument, result):
    return [
        {"process": process, "type": "invoke", "value": argument},
        {"process": process, "type": "ok", "value": result},
    ]


FORMS = {
    "completions": lambda n, steps: [{"process": n, "type": "ok", "value": steps}],
    "no process": lambda _, steps: [{"type": "ok", "value": steps}],
    "invocations": lambda n, steps: both(n, invoked(steps, None), steps),
    "reads without a value": lambda n, steps: both(n, invoked(steps), steps),
    "invocations without steps": lambda n, steps: both(n, None, steps),
    "independent keys": lambda n, steps: both(n, [7, invoked(steps, None)], [7, steps]),
    "a nemesis": lambda n, steps: [{"process": "nemesis", "type": "info"}, *both(n, invoked(steps, None), steps)],
    "whole operations": lambda n, steps: [
        {"process": n, "argument": invoked(steps, None), "result": steps, "start": 1, "end": 2}
    ],
}


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(("model", "write"), [("list-append", "append"), ("rw-register", "w")])
def test_a_cycle_and_its_near_miss(tmp_path, layout, form, model, write):
    def decided(first_read):
        second_read = [1] if write == "append" else 1
        transactions = [[[write, "a", 1], ["r", "b", first_read]], [[write, "b", 2], ["r", "a", second_read]]]
        path = tmp_path / "history"
        path.write_text(LAYOUTS[layout]([e for n, steps in enumerate(transactions) for e in FORMS[form](n, steps)]))
        return check(path, model, level="serializable", init=None)

    assert decided([2] if write == "append" else 2).counts == {"G1c": 1}
    assert decided(None).verdict == "valid"


@pytest.mark.parametrize("layout", LAYOUTS)
def test_other_operations_need_their_name(tmp_path, layout):
    path = tmp_path / "history"
    path.write_text(LAYOUTS[layout](both(0, 1, 1)))
    with pytest.raises(FormatError, match="f is missing"):
        check(path, "register")
