"""Handles a setting in a user's files that asks for more replicas than the deployment has nodes.

Where the lab has only inferred the number of nodes, such a setting says that it is wrong, so the files are refused.
Where a manifest states it, the cluster itself is too small, which an audit reports.
"""

from checkers.text.formatting import many
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.plan.settings.assignments import slot_of


def judge_with_fewer_replicas(reading: Reading, setting: str, *, also_in_compose: bool = False) -> bool:
    """Note the mistake, and lower a setting to the number of nodes, so that an audit can judge what remains. Return
    False, and do neither, if the files must be refused instead.

    The topics beside a compose file may be meant for another one, so these count only after its servers' own settings,
    which are ``also_in_compose``, have shown the mistake.
    """
    count = reading.deployment.count()
    mistakes = reading.inventory.unbuilt.mistakes
    if reading.builds or reading.replicas or count is None or reading.is_overruled(setting):
        return False
    sets = reading.deployment.with_role()
    is_deployed = all(nodes.is_pod or (also_in_compose and nodes.has_stable_names is not None) for nodes in sets)
    is_known = reading.inventory.unbuilt.lacks_nodes
    if not (is_deployed or is_known) or count.value != reading.tables["cluster"]["replicas"]:
        return False
    value = reading.settings.in_force(setting)
    assert value is not None
    default = "" if value.is_given else "the default "
    problem = f"the cluster has {many(count.value, 'node')}, but {default}{value.key}={value.text} needs more"
    change = f"run {value.text} nodes"
    mistake = SetupMistake(MistakeKind.TOO_FEW_NODES, Damage.MISSING_REPLICAS, problem, (count.place,), change)
    mistakes += [] if is_known else [mistake]
    reading.inventory.unbuilt.is_buildable = False
    table, key = value.slot or slot_of(setting)
    if table == "broker" and setting.startswith("topic."):  # the topic inherits the servers' value
        table, key = slot_of(setting)
    reading.tables.setdefault(table, {})[key] = str(count.value)
    return True
