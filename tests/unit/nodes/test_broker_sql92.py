"""SQL92 filters: what expressions select, which ones are refused, and pulls that use them."""

import asyncio
import json

import pytest

from nodes.broker.filters.sql92 import SqlError, compile_condition
from nodes.remoting.codes import RequestCode
from nodes.remoting.message import decode_records
from tests.unit.nodes.failover_support import brokers, run_virtually

PROPERTIES = {
    "a": "3",
    "b": "10",
    "price": "2.5",
    "name": "it's",
    "on": "true",
    "TAGS": "TagA",
    "time": "1700000000000",
    "endless": "1" * 30_000,
}
TRUE = [
    "a = 3 AND a = '3' and a = 3.0 And 3 = a AND a <> 4",
    "a < b AND a >= 3 AND price > 2.0 AND price < 2.6e0 AND a > -1 AND a < 4L",
    "a BETWEEN 3 AND 4 AND b NOT BETWEEN 0 AND 9",
    "TAGS IS NOT NULL AND TAGS IN ('TagA', 'TagB') AND TAGS NOT IN ('taga') AND missing IS NULL",
    "name = 'it''s' AND name CONTAINS 't''' AND name STARTSWITH 'i' AND name NOT ENDSWITH 'i'",
    "on = TRUE AND on <> false",
    "a = 3 OR a = 1 AND a = 2",
    "missing = 1 OR a = 3",
    "NOT (missing = 1 AND a = 4)",
    "NOT (a = 4) /* a remark */ -- and another",
    "TRUE",
    "time > 1600000000000",
]
NOT_TRUE = [
    "(a = 3 OR a = 1) AND a = 2",
    "a = '3.0'",
    "A = 3",
    "missing = 1",
    "missing <> 1",
    "NOT (missing = 1)",
    "missing NOT IN ('x')",
    "missing NOT BETWEEN 1 AND 2",
    "name > 1",
    "NOT (name > 1)",
    "price > 2",
    "time > 0",
    "endless > 0.0",
    "missing NOT CONTAINS 'x'",
    "a BETWEEN 4 AND 5",
]
REFUSED = [
    "",
    "a",
    "a >",
    "a == 3",
    "NOT a = 4",
    "a = 3 b",
    "(a = 3",
    "a = 'open",
    "a > 'text'",
    "a = NULL",
    "a IN ()",
    "a IN (1)",
    "a BETWEEN 5 AND 4",
    "a + 1 = 4",
    "a LIKE 'x%'",
    "a = 3 AND 4",
    "(" * 1000 + "a = 1" + ")" * 1000,
    "NOT " * 1000 + "a = 1",
    " OR ".join(["a = 1"] * 200),
    "a = " + "9" * 5000,
    " OR ".join([f"a CONTAINS '{'a' * 96}ba'"] * 30),
    "/* " * 10_000,
]


@pytest.mark.parametrize("expression", TRUE + NOT_TRUE)
def test_an_expression_selects_a_message_only_if_it_is_true(expression):
    assert compile_condition(expression)(PROPERTIES) is (expression in TRUE)


@pytest.mark.slow
@pytest.mark.parametrize("expression", REFUSED, ids=lambda expression: expression[:20])
def test_what_is_no_condition_or_too_large_is_refused(expression):
    with pytest.raises(SqlError):
        compile_condition(expression)


def test_a_pull_gets_the_selected_messages_and_passes_the_others():
    selection = {"expressionType": "SQL92", "subscription": "n IN ('1', '299') OR n > 1000"}

    async def story():
        async with brokers(enable_property_filter=True) as cluster:
            await asyncio.gather(*(cluster.send(b"%d" % n, properties=f"n\x01{n}") for n in range(400)))
            bodies = []
            offset = 0
            while (answer := await cluster.master.pull(offset, **selection)).code != 19:
                assert answer.code in (0, 20)
                bodies += [message.body for message in decode_records(answer.body)]
                offset = int(answer.ext["nextBeginOffset"])
            assert (bodies, offset) == ([b"1", b"299"], 400)
            assert (await cluster.master.pull(0, expressionType="SQL92", subscription="n >")).code == 23
            for expression, code in (("n > 1", 0), ("n >", 23)):
                subscription = {"topic": "T", "subString": expression, "expressionType": "SQL92"}
                body = json.dumps({"clientId": "c", "group": "g", "subscriptionData": subscription}).encode()
                assert (await cluster.master.ask(RequestCode.CHECK_CLIENT_CONFIG, body=body)).code == code

    run_virtually(story())
