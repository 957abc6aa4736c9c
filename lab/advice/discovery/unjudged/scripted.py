"""Reports as unchecked the topics that scripts create and the cluster would refuse, so the audit goes on without them.

Its servers are still checked.
"""

from collections.abc import Sequence

from lab.advice.config_parsing.inventory import Inventory
from lab.advice.discovery.unjudged.forms import files_digest
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind
from lab.plan.settings.formats.text_files import Place, TextFile


def unjudged_refused_topics(scripted: Sequence[TextFile], inventory: Inventory) -> list[UnjudgedItem]:
    """Return a list with one "not judged" record for the topics that scripts create (``scripted``), if every topic of
    the cluster has settings that cannot work. Otherwise the list is empty.

    The caller can then drop these topics, and still judge the servers.
    """
    if not scripted or not inventory.topics or inventory.read_topic is None:
        return []
    reasons: list[str] = []
    for topic in {settings: topic for topic, settings in inventory.topics.items()}.values():
        if not (mistakes := inventory.read_topic(topic, None).mistakes):
            return []
        reasons += mistakes
    place, reason = _split_off_place(reasons[0], scripted)
    what = f"the topics that scripts create do not fit this cluster: {reason}"
    return [UnjudgedItem(UnjudgedKind.TOPIC_OR_CLUSTER, place, what, Relevance.DECIDING, digest=files_digest(scripted))]


def _split_off_place(mistake: str, scripted: Sequence[TextFile]) -> tuple[Place, str]:
    """Split a message "PLACE: reason" into the place of the script's command and the reason. If it begins with no such
    place, return the first command's place and the whole message."""
    for place in (file.place() for file in scripted):
        if mistake.startswith(f"{place}: "):
            return place, mistake.removeprefix(f"{place}: ")
    return scripted[0].place(), mistake
