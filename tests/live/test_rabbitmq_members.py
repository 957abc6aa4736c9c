"""Erlang evaluates the lab's expression for a queue's members, on the records of old and new releases."""

import os
import subprocess

import pytest

from lab.systems.rabbitmq.download import default_version
from lab.systems.rabbitmq.queue_state import QUORUM_MEMBERS
from lab.systems.servers import server_folder
from tests.servers import server_or_skip

pytestmark = pytest.mark.thorough


@pytest.mark.parametrize("nodes", ["[a, b]", '#{a => <<"id1">>, b => <<"id2">>}'], ids=["before 4.3", "from 4.3"])
def test_the_members_are_a_list(nodes, tmp_path):
    server_or_skip("rabbitmq", default_version())
    erlang = server_folder("rabbitmq", default_version()) / "lib/erlang"
    members = QUORUM_MEMBERS.replace("amqqueue:get_type_state(Queue)", f"#{{nodes => {nodes}}}")
    command = [erlang / "bin/erl", "-noshell", "-eval", f"io:write(lists:sort({members})), halt()."]
    environment = os.environ | {"ERL_ROOTDIR": str(erlang)}
    assert subprocess.check_output(command, cwd=tmp_path, env=environment, text=True, timeout=60) == "[a,b]"
