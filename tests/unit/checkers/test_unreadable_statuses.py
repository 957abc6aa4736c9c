"""A status that cannot be read is counted, whichever way the group chooses its leader."""

import pytest

from checkers.facts.observations import observe
from tests.unit.checkers.raft import RaftStory
from tests.unit.checkers.story import Story


@pytest.mark.parametrize("new_story", [Story, RaftStory])
def test_an_answer_without_a_role_is_counted(new_story):
    story = new_story()
    story.add("lab", "info", "status", {"node": "broker-a-0", "answered": True})
    assert observe(story.history()).unreadable == {"status": 1}
