"""How RocketMQ shows in charts, templates, scripts and Terraform."""

from typing import Final

from lab.systems.signs import Signs

SIGNS: Final = Signs(
    title="RocketMQ",
    words=("rocketmq",),
    servers=r"rocketmq(?:-(?:broker|cluster|[\d.]+))?",
    keys=r"broker(?:role|clustername|ip1)\b|flushdisktype|dlegerselfid",
    identity=r"^[ \t]*namesrvaddr\s*[=:]\s*(\S+)",
    options=r"mqadmin\s+updatebrokerconfig",
    archive=r"rocketmq(?:-all-|-|:)([45]\.\d+\.\d+)",
    managed={"ApsaraMQ for RocketMQ": r"alicloud_(?:ons|rocketmq)_instance"},
    copies=r"(?:min)?insyncreplicas|totalreplicas",
    releases=("4.9.8", "5.1.4", "5.2.0", "5.3.3", "5.5.1"),
)
