"""Programs and checks that were written for 0.2.0 find what they read in the first event of a new history."""

import pytest
from lab.background.application_history import application_meta, with_other_client
from lab.run.meta_event import meta_value
from lab.systems.programs import ProgramGuide

from checkers.history.meta import parse_meta
from tests.unit.lab.file_clusters import with_cluster


def test_a_history_of_a_system_file_has_the_key_declared(tmp_path):
    async def first_event(cluster):
        return meta_value(cluster, "run", 1, 1)

    value = with_cluster(tmp_path, first_event, {"Promise(1, True)": 'Promise(1, False, to_sync={"client.linger": 5})'})
    documented = {
        "by": "mine.py",
        "to_sync": {"client.linger": "5"},
        "to_copy": {},
        "resends": False,
        "reads_committed": False,
        "has_positions": True,
        "storing_roles": ["server", "keeper"],
    }
    assert {key: value["declared"][key] for key in documented} == documented
    of_programs = application_meta(with_other_client(value, ProgramGuide(waits_for="a reply"), ()), "test", {}, ["app"])
    assert of_programs["value"]["declared"]["to_sync"] == {}, "a setting of the lab's client is no advice for a program"


@pytest.mark.parametrize(
    ("value", "writes"),
    [
        ({"mode": "dledger"}, True),
        ({"declared": {}}, False),
        ({"claims": {"written": True}}, True),
        ({"claims": {"by": "mine.py"}}, False),
    ],
)
def test_the_abilities_tell_whether_a_copy_is_written_before_its_acknowledgement(value, writes):
    assert parse_meta(value).abilities.writes_before_acknowledging is writes
