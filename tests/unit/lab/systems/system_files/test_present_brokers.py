"""New clients get the brokers that are members now."""

from lab.systems.system_files.api import Node
from lab.systems.system_files.present_brokers import note_membership, present_brokers


def test_clients_follow_additions_removals_and_returns(tmp_path):
    nodes = {}
    for name in "abc":
        (tmp_path / name).mkdir()
        nodes[name] = Node(name, "", tmp_path / name, tmp_path, {}, None, spares={"c": ""})

    def members(first=0):
        return "".join(node.name for node in present_brokers(list(nodes.values()), first))

    assert members(3) == "ba"
    changes = [("c", True, "abc"), ("a", False, "bc"), ("b", False, "c"), ("a", True, "ac"), ("c", False, "a")]
    for name, is_member, expected in changes:
        note_membership(nodes[name], is_member=is_member)
        assert members() == expected
