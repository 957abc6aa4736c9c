"""The parser of a user's fault reads its request by the names of release 0.6.0."""

from nemesis.request import Request


def test_a_request_has_its_stated_and_its_effective_target():
    stated = Request("kill:follower", "kill", "follower", {})
    assert (stated.asked, stated.word) == ("follower", "follower")
    default = Request("kill", "kill", "", {})
    assert default.asked == ""
    assert default.word == default.target_selector != ""
