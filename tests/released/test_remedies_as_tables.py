"""A check that was written for 0.3.0 reads some remedies of the claims as tables."""

from checkers.claims import Claims
from checkers.remedy import Remedy


def test_a_remedy_reads_like_its_table():
    remedy = Claims(to_be_atomic=Remedy({"acks": "all"}, client="java")).to_be_atomic
    assert dict(remedy) == dict(remedy.items()) == {"acks": "all", "--client": "java"}
    assert (len(remedy), "acks" in remedy, remedy.get("retries")) == (2, True, None)
    assert list(remedy.values()) == ["all", "java"]
