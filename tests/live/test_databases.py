"""Tests that ask an application's database for its keys."""

import sys
from functools import partial
from pathlib import Path

import pytest

import brokerlab

pytestmark = pytest.mark.live

SHOP = Path(__file__).with_name("small_shop.py")


def keys_in(table):
    return table.read_text().split("\n")[:-1]


def storing(table, *arguments):
    """Return the command of a program of the shop that writes its keys into a file, and prints nothing."""
    return "sh", "-c", '"$@" | sed -u "s/.* //" >> "$0"', table, sys.executable, SHOP, *arguments


@pytest.mark.parametrize(("skipped", "word"), [("", "valid"), ("a7", "invalid")])
def test_the_keys_of_both_programs_come_from_their_databases(tmp_path, skipped, word):
    orders, bills = tmp_path / "orders", tmp_path / "bills"
    with brokerlab.cluster(topics=["orders"], out=tmp_path, replicas=1, proxies=0) as cluster:
        shop = cluster.spawn(*storing(orders, "place", "orders", "a"), acknowledged=partial(keys_in, orders))
        assert shop.wait(120) == 0
        billing = cluster.spawn(*storing(bills, "bill", "orders", skipped), handled=partial(keys_in, bills))
        assert cluster.unhandled({*shop.acknowledged} - {skipped}, billing) == []
        assert (len(shop.acknowledged), shop.output, billing.output) == (20, "", "")
        if skipped:
            assert cluster.unhandled(shop.acknowledged, billing, timeout_s=0) == [skipped]
        assert cluster.judge(resume_within=8).valid.word == word


def test_an_old_row_with_a_new_key_proves_nothing(tmp_path):
    bills = tmp_path / "bills"
    bills.write_text("a7\n")
    with brokerlab.cluster(topics=["orders"], out=tmp_path, replicas=1, proxies=0) as cluster:
        billing = cluster.spawn(*storing(bills, "bill", "orders", "a7"), handled=partial(keys_in, bills))
        shop = cluster.spawn(sys.executable, SHOP, "place", "orders", "a", acknowledged=r"placed (\S+)")
        assert shop.wait(120) == 0
        with pytest.raises(brokerlab.UnprovenError, match=r"had keys before they were acknowledged \(a7\)"):
            cluster.unhandled(shop.acknowledged, billing, timeout_s=0)


def test_other_old_rows_do_no_harm_and_a_query_that_stops_working_proves_nothing(tmp_path):
    bills = tmp_path / "bills"
    bills.write_text("b7\n")
    with brokerlab.cluster(topics=["orders"], out=tmp_path, replicas=1, proxies=0) as cluster:
        billing = cluster.spawn(*storing(bills, "bill", "orders"), handled=partial(keys_in, bills))
        shop = cluster.spawn(sys.executable, SHOP, "place", "orders", "a", acknowledged=r"placed (\S+)")
        assert (shop.wait(120), cluster.unhandled(shop.acknowledged, billing)) == (0, [])
        bills.unlink()
        with pytest.raises(brokerlab.UnprovenError, match="FileNotFoundError"):
            cluster.unhandled(shop.acknowledged, billing)
        verdict = cluster.judge()
    assert (verdict.valid.word, "FileNotFoundError" in " ".join(verdict.why)) == ("unknown", True)
