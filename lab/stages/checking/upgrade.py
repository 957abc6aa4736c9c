"""Builds the faults for `--upgrade-to`: a rolling upgrade, a failover, and a rolling downgrade.

The failover lets the new version write what it writes only then, such as its configuration. The leader ends in order,
so that settings which may lose messages in a crash do not decide the answer.
"""

import math
from collections.abc import Mapping
from typing import Any, Final

from lab.errors import NotSurveyedError, PlanError, SetupError
from lab.plan.fault_tables import FAILOVER, SERVING
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import MIN_TIME_LIMIT, Drain, Plan
from lab.stages.checking.checked_plan import plan_of_tables
from lab.stages.checking.options import RunOptions, apply_options, version_named
from lab.stages.checking.slow_consumers import BACKLOG_S, backlog_load
from lab.systems.fetching import fetch_missing
from lab.systems.registry import driver_of

Step = dict[str, Any]
"""One table [[fault]] of a plan."""
SERVICE_WAIT: Final = "60s"
FAILOVER_S: Final = 60.0  # if the system cannot be asked yet
LOAD: Final = {"rate": 50, "clients": 16, "operation_timeout": "3s", "consumers": 2, "handling": "1ms"}


def upgrade_steps(version: str, failover_s: float | None, back_to: str = "") -> list[Step]:
    """Return a roll to a version, a failover, and with ``back_to`` a roll back. The failover may take ``failover_s``;
    with None, no node takes over by itself, and there is none."""
    steps: list[Step] = [{"id": "forward", "kind": "roll", "options": {"version": version}}]
    if failover_s is not None:
        ending = {"until": FAILOVER, "for": f"{math.ceil(failover_s)}s"}
        steps.append({"id": "failover", "kind": "kill:leader,signal=TERM", "after": steps[-1]["id"], **ending})
    if back_to:
        steps.append({"id": "back", "kind": "roll", "options": {"version": back_to}, "after": steps[-1]["id"]})
    return [step | {"at": "0s", "await_service": SERVICE_WAIT} for step in steps]


def first_version(plan: Plan, version: str) -> str:
    """Return the version from which a plan's cluster is upgraded to this one. Raises PlanError if they are equal."""
    if (first := driver_of(plan).version_to_return_to(plan)) == version:
        raise PlanError(f"--upgrade-to {version}: the cluster begins with that version; name another with --version")
    return first


def with_upgrade(
    tables: Mapping[str, Any], source: ParsedToml, version: str, given: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the tables of a plan with the faults of an upgrade to this version. ``given`` are those of them that the
    user has written or chosen by options; default faults, times and load are replaced. Raises PlanError."""
    if given.get("fault") or given.get("nemesis", {}).get("faults"):
        raise PlanError(f"--upgrade-to chooses the faults; to have others beside it, write roll,version={version}")
    calm = {key: value for key, value in tables.items() if key not in ("fault", "nemesis")}
    calm["time_limit"] = given.get("time_limit", str(MIN_TIME_LIMIT))
    plan = plan_of_tables(calm, source)
    version = version_named(plan.cluster.system, version)
    fetch_missing(plan)  # the steps depend on the system file, which imports its client library
    driver = driver_of(plan)
    first = first_version(plan, version)
    load = dict[str, Any](LOAD)
    failover_s = None
    from_start = {}
    try:
        plan = driver.with_roles(plan, source)
        if (file := driver.system_file(plan)) is not None and not file.has("consumer"):
            del load["consumers"], load["handling"]
        elif file is not None:
            # Consumers that begin at the end of a queue would skip messages until their first commit.
            settings = file.resolved(plan)
            advice = file.promise(plan).to_keep_progress.items()
            from_start = {key: value for key, value in advice if not settings.is_given(key)}
            pace = load | calm.get("load", {})
            if file.promise(plan).consuming_removes and pace["consumers"] and pace["rate"]:
                # The other version has to read messages that the first one has stored.
                stated = driver.claims_without_server(plan, settings)
                load |= backlog_load(stated, pace["consumers"], pace["rate"], plan.load.message_bytes)
                within = f"{Drain().consume_within.s + BACKLOG_S:.0f}s"
                calm["drain"] = {"consume_within": within, **calm.get("drain", {})}
        if (claims := driver.claims(plan)).fails_over:
            failover_s = max(claims.election_s, claims.recovery_s) + plan.load.route_poll.s + 2 * SERVING.s
    except SetupError, NotSurveyedError:  # the check of the whole plan reports it, or surveys the compose file
        failover_s = FAILOVER_S
    if given.get("load", {}).get("consumers") == 0 or not plan.load.declared.is_plain:
        load = {key: value for key, value in load.items() if key not in ("consumers", "handling", "consumer_lag")}
    elif from_start:
        calm = apply_options(calm, RunOptions(settings=tuple(f"{key}={value}" for key, value in from_start.items())))
    steps = upgrade_steps(version, failover_s, first)
    return calm | {"name": given.get("name", "upgrade"), "load": load | calm.get("load", {}), "fault": steps}
