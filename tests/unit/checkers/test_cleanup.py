"""Retention leaves a missing message undecided only if something in force could have removed it in this run."""

import pytest

from tests.unit.checkers.check_scripts import Script

REPORTS = "lab status node=broker-a-1 group=broker-a role=SLAVE"
OF_APACHE = 'claims.retention_setting="hours" claims.cleanup={"age_s":3600,"disk_share":0.85}'
WITHOUT_FORCE = 'claims.retention_setting="hours" claims.cleanup={"age_s":3600}'


def clock(step_s=0, rate=0):
    evidence = f'{{"broker-a-0":{{"step_s":{step_s},"rate":{rate}}}}}'
    return f"inject clock broker-a-0 evidence={evidence}; wait 2 s; heal clock"


def lost_and_undecided(folder, claims, meanwhile="", disk="disk_used=0.2", drained="c@2", rule="D10=false"):
    """Return the numbers of the lost and of the undecided messages of a log that has got shorter."""
    script = Script(folder, "")
    script.do(
        f'run claims={{"by":"mine.py"}} {claims}; c0 sends a b c: SEND_OK at 0 1 2; {REPORTS} min=0 max=900 {disk}; '
        f"{meanwhile}; {REPORTS} min=800 max=900 {disk}; drain {rule}: {drained}; end"
    )
    lost = script.facts().lost
    return lost.lost.tolist(), lost.undecided.tolist()


LOST = ([0, 1], [])
UNDECIDED = ([], [0, 1])


@pytest.mark.parametrize(
    ("claims", "circumstances", "expected"),
    [
        ("", {}, LOST),
        (OF_APACHE, {}, LOST),
        (OF_APACHE, {"disk": "disk_used=0.83"}, UNDECIDED),
        (OF_APACHE, {"disk": ""}, UNDECIDED),
        (OF_APACHE, {"meanwhile": 'inject disk broker-a-1 effects=["fails-disk"]; heal disk'}, UNDECIDED),
        (OF_APACHE, {"meanwhile": "at 3601 s"}, UNDECIDED),
        (OF_APACHE, {"meanwhile": clock(step_s=60)}, LOST),
        (OF_APACHE, {"meanwhile": clock(step_s=-7200)}, UNDECIDED),
        (WITHOUT_FORCE, {"disk": "disk_used=0.99"}, LOST),
        ('claims.retention_setting="hours"', {}, UNDECIDED),  # recorded by an earlier release
    ],
)
def test_a_log_that_got_shorter(tmp_path, claims, circumstances, expected):
    assert lost_and_undecided(tmp_path, claims, **circumstances) == expected


def test_no_cleanup_takes_a_message_between_two_others(tmp_path):
    script = Script(tmp_path, "")
    script.do("c0 sends a b c d: SEND_OK at 0 1 2 3; drain D10=false: b@1 d@3; end")
    lost = script.facts().lost
    assert (lost.lost.tolist(), lost.undecided.tolist()) == ([2], [0])


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (clock(step_s=5), LOST),
        (clock(rate=0.5), LOST),
        (clock(step_s=60), UNDECIDED),
        ("inject clock broker-a-0; heal clock", UNDECIDED),  # of an unknown size
    ],
)
def test_a_wrong_clock_counts_for_a_limit_of_the_age_only_by_its_error(tmp_path, fault, expected):
    limit = 'claims.limits=[{"setting":"max_age=30s","age_s":30}]'
    assert lost_and_undecided(tmp_path, limit, fault, rule="") == expected
