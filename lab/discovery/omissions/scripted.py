"""Names the topics of scripts that cannot work on a cluster, so that its servers are judged without them."""

from collections.abc import Sequence

from lab.discovery.omissions.forms import files_digest
from lab.findings.omission import Omission, Omitted, Weight
from lab.settings.formats.text_files import Place, TextFile
from lab.systems.config_parsing.inventory import Inventory


def refused_topics(scripted: Sequence[TextFile], inventory: Inventory) -> list[Omission]:
    """Return an omission for the ``scripted`` topics if no topic at all can be judged, and else none."""
    if not scripted or not inventory.topics or inventory.read_topic is None:
        return []
    reasons: list[str] = []
    for topic in {settings: topic for topic, settings in inventory.topics.items()}.values():
        if not (mistakes := inventory.read_topic(topic, None).mistakes):
            return []
        reasons += mistakes
    place, reason = _located(reasons[0], scripted)
    what = f"the topics that scripts create do not fit this cluster: {reason}"
    return [Omission(Omitted.TOPIC_OR_CLUSTER, place, what, Weight.DECIDING, digest=files_digest(scripted))]


def _located(mistake: str, scripted: Sequence[TextFile]) -> tuple[Place, str]:
    """Return the command with whose place a mistake begins, and the rest of it; or else the first, and all of it."""
    for place in (file.place() for file in scripted):
        if mistake.startswith(f"{place}: "):
            return place, mistake.removeprefix(f"{place}: ")
    return scripted[0].place(), mistake
