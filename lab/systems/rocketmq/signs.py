"""How RocketMQ shows in charts, templates, scripts and Terraform."""

import re
from typing import Final

from lab.systems.signs import Member, Signs


def _member(text: str) -> Member | None:
    """Return the place of a master or a slave. A broker that is elected has no fixed id, and so none."""
    settings = dict(re.findall(r"(?m)^[ \t]*(\w+)[ \t]*[=:][ \t]*(\S+)", text))
    is_elected = "true" in (settings.get("enablecontrollermode"), settings.get("enabledlegercommitlog"))
    if is_elected or "brokername" not in settings or "$" in settings["brokername"]:
        return None
    cluster, group = settings.get("brokerclustername", "defaultcluster"), settings["brokername"]
    addresses = settings.get("namesrvaddr", "").split(";")
    name_servers = [address for address in addresses if address and not re.search(r"localhost|127\.0|\$", address)]
    ties = frozenset((cluster, tie) for tie in (group, *name_servers))
    return Member((group, settings.get("brokerid", "0")), ties)


SIGNS: Final = Signs(
    title="RocketMQ",
    words=("rocketmq",),
    servers=r"rocketmq(?:-(?:broker|cluster|[\d.]+))?",
    keys=r"broker(?:role|clustername|ip1)\b|flushdisktype|dlegerselfid",
    identity=r"^[ \t]*namesrvaddr\s*[=:]\s*(\S+)",
    member=_member,
    options=r"mqadmin\s+updatebrokerconfig",
    archive=r"rocketmq(?:-all-|-|:)([45]\.\d+\.\d+)",
    managed={"ApsaraMQ for RocketMQ": r"alicloud_(?:ons|rocketmq)_instance"},
    copies=r"(?:min)?insyncreplicas|totalreplicas",
    releases=("4.9.8", "5.1.4", "5.2.0", "5.3.3", "5.5.1"),
    decides_alone=True,
)
