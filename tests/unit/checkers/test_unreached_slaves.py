"""A master must wait for the slaves that its settings name, before it acknowledges a message or shows it."""

import json

import pytest

from checkers.results.verdict import Severity
from tests.unit.checkers.check_scripts import Script

ABILITIES = {"reads_committed": True, "acknowledgements_name_node": True}
IN_SYNC = 'status broker-a-0: SYNC_MASTER epoch=1 slaves=[{"peer":"10.0.0.2","connected":true}]'
DROPPED = 'status broker-a-0: SYNC_MASTER epoch=1 slaves=[{"peer":"10.0.0.2","connected":false,"dropped":true}]'
CUT = "inject partition cut=broker-a-1|rest"
CLIENTS = {
    "impossible-ack": ("one-leader-per-term", "c0 sends a: SEND_OK at 0 ack=replicated"),
    "unconfirmed-read": ("no-dirty-reads", "c0 sends a: unknown; c1 reads from 0: a@0"),
}


def violations(folder, finding, steps, *, all_in_sync=True):
    check, operations = CLIENTS[finding]
    claims = {"abilities": ABILITIES, "successor": "in-sync", "all_in_sync": all_in_sync, "min_in_sync": 2}
    script = Script(folder, check)
    script.do(f"run controller claims={json.dumps(claims, separators=(',', ':'))}; status all epoch=1")
    script.do(f"{steps.replace('...', operations)}; heal partition; drain: a@0")
    for event in script.events():
        if event.type == "ok":
            event.node = "10.0.0.1:10911"
    script.do_check("")
    return [one for one in script.record.anomalies if one.severity is Severity.VIOLATION]


@pytest.mark.parametrize("finding", CLIENTS)
def test_an_answer_without_a_slave_in_sync_is_a_violation(finding, tmp_path):
    (found,) = violations(tmp_path, finding, f"{IN_SYNC}; {CUT}; ...; wait 3 s; {IN_SYNC}")
    assert (found.type, found.fault) == (finding, "partition")
    assert "broker-a-1" in found.text


@pytest.mark.parametrize("finding", CLIENTS)
@pytest.mark.parametrize(
    "steps",
    [
        f"{IN_SYNC}; {CUT}; {DROPPED}; ...; wait 3 s; {DROPPED}",
        f"{IN_SYNC}; {CUT}; ...; wait 1 s; {IN_SYNC}; wait 2 s; {DROPPED}",  # the controllers' list was late
        f"{IN_SYNC}; {CUT}; {DROPPED}; ...; {IN_SYNC}; wait 3 s; {IN_SYNC}",
        f"{IN_SYNC}; ...; {CUT}; wait 3 s; {IN_SYNC}",
        f"{IN_SYNC}; inject partition cut=broker-a-2|rest; ...; wait 3 s; {IN_SYNC}",
    ],
)
def test_a_master_need_not_wait_for_a_slave_that_may_be_out_of_sync(finding, steps, tmp_path):
    assert violations(tmp_path, finding, steps) == []


def test_a_master_that_promises_only_a_number_of_copies_need_not_wait(tmp_path):
    steps = f"{IN_SYNC}; {CUT}; ...; wait 3 s; {IN_SYNC}"
    assert violations(tmp_path, "impossible-ack", steps, all_in_sync=False) == []


@pytest.mark.parametrize(
    ("block", "result"),
    [
        ("broker-a-0 broker-a-1 asked=brokers,port=10912", "invalid"),
        ("broker-a-0 broker-a-1 asked=brokers,port=10909", "valid"),
        ("broker-a-0 namesrv-1 asked=brokers,port=10912", "valid"),
        ("broker-a-0 broker-a-1 asked=brokers,port=10912 verified=false", "valid"),
    ],
)
def test_only_a_block_of_the_port_for_the_log_rules_out_a_copy(block, result, tmp_path):
    script = Script(tmp_path, "acknowledgement-levels-hold")
    script.do('run groups.broker-a.copies=2 claims={"periodic_copy":{"period_s":65,"log_port":10912}}')
    script.do(f'inject block {block} effects=["degrades-network"]; c0 sends a: SEND_OK at 0 ack=replicated')
    assert script.do("heal block; drain: a@0; check")[0] == result


@pytest.mark.parametrize("finding", CLIENTS)
@pytest.mark.parametrize(("later", "count"), [("", 0), ("; lab changed-settings node=broker-a-0 fault=g", 1)])
def test_a_master_need_not_wait_while_an_operator_has_told_it_so(finding, later, count, tmp_path):
    change = f'lab changed-settings node=broker-a-0 fault=f dropped=["copies"]{later}'
    assert len(violations(tmp_path, finding, f"{IN_SYNC}; {change}; {CUT}; ...; wait 3 s; {IN_SYNC}")) == count
