"""How the workload register interprets the answers of NATS."""

import asyncio
import json
from types import SimpleNamespace

import pytest

from brokerlab.workload import NotApplied, Operation, Rejected
from lab.systems.nats.register import Client, Register

SEVEN_AT_REVISION_5 = {"message": {"data": "Nw==", "seq": 5}}
EXPECTS_REVISION_5 = {"Nats-Expected-Last-Subject-Sequence": "5"}
READ = Operation("read", key="k")


class Server:
    """A connection that gives prepared answers, and keeps the body and the headers of the last request."""

    def __init__(self, *answers):
        self.answers = list(answers)

    async def request(self, subject, body, timeout_s, headers=None):
        self.last_request = (body, headers)
        return SimpleNamespace(data=json.dumps(self.answers.pop(0)))


def error(code, description):
    return {"error": {"err_code": code, "description": description}}


def result_of(operation, server, reads="none"):
    return asyncio.run(Client(server, reads, {7: 5}).invoke(operation, 1))


@pytest.mark.parametrize(
    ("answer", "exception"),
    [
        (error(10071, "wrong last sequence: 6"), Rejected),
        (error(10071, "wrong last sequence: 4"), NotApplied),
        (error(10164, "wrong last sequence"), NotApplied),
        (error(10077, "write error"), RuntimeError),
    ],
)
def test_only_a_newer_revision_is_a_failed_comparison(answer, exception):
    server = Server(answer)
    with pytest.raises(exception):
        result_of(Operation("cas", [7, 8], key="k"), server)
    assert server.last_request == (b"8", EXPECTS_REVISION_5)


def test_without_reads_the_final_read_counts_only_if_a_write_confirms_it():
    server = Server(SEVEN_AT_REVISION_5, {"seq": 6})
    assert result_of(READ, server) == 7
    assert server.last_request == (b"7", EXPECTS_REVISION_5)
    with pytest.raises(Rejected):
        result_of(READ, Server(SEVEN_AT_REVISION_5, error(10071, "wrong last sequence: 6")))


def test_a_missing_key_is_empty_and_a_missing_bucket_is_an_error():
    assert result_of(READ, Server(error(10037, "no message found")), "leader") is None
    with pytest.raises(RuntimeError, match="stream not found"):
        result_of(READ, Server(error(10059, "stream not found")), "leader")


def test_only_the_default_is_promised():
    assert not Register().disclaimer(Register.settings)
    assert Register().disclaimer({"client.reads": "direct"})
    assert Register().disclaimer({"client.reads": "leader"})
    with pytest.raises(ValueError, match="none or leader or direct"):
        Register().disclaimer({"client.reads": "fast"})
