"""How the workload lock interprets the answers of Valkey, and where it disclaims the guarantee."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest
import redis

from brokerlab.workload import NotApplied, Operation, Rejected
from lab.systems.system_files.api import Settings
from lab.systems.valkey.lock import Client, Lock


@pytest.mark.parametrize(
    ("answers", "exception"),
    [
        ([True, 2], None),
        ([None, 2], Rejected),
        ([redis.ReadOnlyError("a replica"), redis.ResponseError("a replica")], NotApplied),
        ([True, 1], TimeoutError),
        ([True, redis.ResponseError("UNBLOCKED")], redis.ResponseError),
    ],
)
def test_a_lock_that_was_set_and_not_confirmed_has_an_unknown_outcome(answers, exception):
    server = Mock()
    server.pipeline().execute.return_value = answers
    with pytest.raises(exception) if exception else nullcontext():
        Client(server, replicas=2).invoke(Operation("acquire", 1, key="k"), 1)


def test_the_release_of_a_lost_lock_is_rejected():
    server = Mock()
    server.eval.return_value = 0
    with pytest.raises(Rejected):
        Client(server, replicas=0).invoke(Operation("release", 1, key="k"), 1)


@pytest.mark.parametrize(
    ("nodes", "fsync", "is_promised"), [(1, "always", True), (1, "no", False), (3, "always", False)]
)
def test_only_a_single_server_that_syncs_promises_the_lock(nodes, fsync, is_promised):
    settings = Settings(appendonly="yes", appendfsync=fsync)
    settings.roles = {"broker": nodes}
    assert (Lock().disclaimer(settings) == "") is is_promised
