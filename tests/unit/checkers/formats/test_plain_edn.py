"""Jepsen's maps that are rewritten as JSON lines are the same history as form by form; what is odd is not rewritten."""

import json

import msgspec
import pytest

from checkers import FormatError
from checkers.linearizability.formats import edn_to_json
from checkers.linearizability.formats.line_scanner import TO_JSON, TO_OBJECTS
from tests.unit.checkers.formats.samples import imported

WRITE = "{:process 0, :type :invoke, :f :write, :value %s}\n{:process 0, :type :ok, :f :write, :value %s}\n"
NEMESIS = '{:process :nemesis, :type :info, :f :kill, :value {:n1 [:killed "a}"]}, :node "n1"}\n'
INDEXED = """{:type :invoke, :f :cas, :value [1 2], :process 3, :time 5, :index 0}
{:type :info, :f :kill, :value :all, :process :nemesis, :time 6, :index 1}
{:type :fail, :f :cas, :value [1 2], :process 3, :time 7, :index 2, :error [:timeout "a \\" }"]}
"""

PLAIN = [
    WRITE % (1, 1),
    WRITE % ('"a b"', '"a b"') + NEMESIS + WRITE % ("nil", "nil"),
    WRITE.replace(", ", " ") % (-5, -5),
    WRITE.replace("{", "#jepsen.history.Op{") % (7, 7),
    WRITE.replace("\n", "\r\n") % (7, 7),
    INDEXED,
    WRITE.replace(":value", ':key "a", :value') % (1, 1) + WRITE.replace(":value", ":key 5, :value") % (1, 1),
]
ODD = [
    *(
        WRITE % (value, value)
        for value in (":a", "1.5", "01", "+1", "1N", '"\\n"', '"é"', "[1 2 3]", "[1 [2]]", "#{1}", "\\a")
    ),
    WRITE.replace("{", "#_{", 1) % (1, 1) + WRITE % (2, 2),
    WRITE.replace(":value", ":key :x, :value") % (1, 1),
    WRITE.replace("}\n", "}", 1) % (1, 1),
    "[" + WRITE % (1, 1) + "]",
    "; a comment\n" + WRITE % (1, 1),
    WRITE % (1, 1) + "\n" + WRITE % (2, 2),
]


@pytest.mark.skipif(TO_JSON is None, reason="the compiled scanner was not built")
@pytest.mark.parametrize("text", PLAIN + ODD)
def test_both_ways_read_the_same(text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """And only plain text takes the short one."""
    assert TO_JSON is not None
    assert (TO_JSON(text.encode(), 0) is not None) == (text in PLAIN)
    as_lines = imported(text, "cas-register")
    monkeypatch.setattr(edn_to_json, "TO_JSON", None)
    as_objects = imported(text, "cas-register")
    monkeypatch.setattr(edn_to_json, "TO_OBJECTS", None)
    as_forms = imported(text, "cas-register")
    assert list(as_lines.operations) == list(as_objects.operations) == list(as_forms.operations)
    assert as_lines.format == as_forms.format == "edn"


EVENTS = [
    ("list-append", "{:process 0, :type :%s, :f :txn, :value [[:append 5 1] [:r 6 %s]], :key 7}", ("nil", "[1 2]")),
    ("set", '{:process 0, :type :%s, :f :read, :value %s, :node "n1"}', ("nil", "#{3 -1 2}")),
    (
        "register",
        "{:process 0, :type :%s, :f :read, :value #jepsen.independent.Tuple [:a %s]}",
        ("nil", "{:b [1.5 true]}"),
    ),
    ("register", "{:process 0, :type :%s, :f :write, :value %s, :process 0}", ("1", "1")),
    ("register", "{:process 0, :type :%s, :f :write, :value %s}", ('[:x "x"]', '[:x "x"]')),
    ("register", "{:process 0, :type :%s, :f :read, :value %s}", ("nil", "{1 2}")),
    ("bank", "{:process 0, :type :%s, :f :read, :value %s}", ("nil", "{1 2}")),
]


@pytest.mark.skipif(TO_OBJECTS is None, reason="the compiled scanner was not built")
@pytest.mark.parametrize(("model", "event", "values"), EVENTS)
def test_events_of_any_values_are_the_same_event_by_event(
    model: str, event: str, values: tuple[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """What the nemesis did may be anything; a mistake is told in the same words."""
    text = "\n".join([event % ("invoke", values[0]), NEMESIS.strip(), event % ("ok", values[1])]) + "\n"

    def read() -> object:
        try:
            return json.loads(json.dumps([msgspec.to_builtins(one) for one in imported(text, model).operations]))
        except FormatError as error:
            return str(error)

    quick = read()
    monkeypatch.setattr(edn_to_json, "TO_OBJECTS", None)
    assert read() == quick


@pytest.mark.skipif(TO_JSON is None, reason="the compiled scanner was not built")
def test_no_prefix_breaks_it() -> None:
    """Whatever is cut off."""
    assert TO_JSON is not None
    data = "".join(PLAIN).encode()
    for cut in range(len(data)):
        rewritten = TO_JSON(data[:cut], 0)
        assert rewritten is None or data[:cut].rstrip(b"\r\n").endswith(b"}") or not cut
