"""A `SourceRule` takes the arguments that release 0.5.0 has offered, even those that no shipped rule uses."""

from lab.discovery.applications.calls import CallFinder
from lab.discovery.applications.source_files import SourceFile
from lab.systems.config_parsing.libraries import Side, SourceRule


def test_a_pattern_excuses_the_calls_of_its_own_file(tmp_path):
    queries = {"python": {"pattern": "send(acks=0)"}}
    rule = SourceRule("no-acks", Side.PRODUCER, "acks", "0", queries, cue="acks", unless_in_file="confirm")
    texts = {"careless.py": "send(acks=0)\n", "careful.py": "send(acks=0)\nconfirm()\n"}
    files = [SourceFile(name, tmp_path, text.encode(), text) for name, text in texts.items()]
    places = CallFinder().places([rule], files)["no-acks"]
    assert [place.path.name for place in places] == ["careless.py"]
