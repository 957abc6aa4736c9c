"""Checks the keys of a plan that concern RocketMQ 5's gRPC clients: proxies, types of topics and ordered groups."""

import re
from collections.abc import Iterator

from lab.errors import PlanError, SetupError
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import MESSAGE_TYPES, ROCKETMQ, Plan
from lab.plan.synonyms import nearest
from nemesis.catalogue import without_pattern
from nodes.topic_names import group_name_problem, topic_name_problem
lazy from lab.systems.rocketmq.apache.property_keys import translated
lazy from lab.systems.rocketmq.apache.release import release_of
lazy from lab.systems.rocketmq.proxies import PROXY_OWN, proxy_settings
lazy from nodes import proxy
lazy from nodes.config import ConfigError
lazy from nodes.proxy.config import load_proxy

PROXIES = ("cluster", "proxies")
PROXY_TARGET = re.compile(r"\bprox(y|ies)\b(?!-)")


def proxy_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about proxies, their settings, the types of topics and ordered groups."""
    cluster = plan.cluster
    for topic, message_type in cluster.topic_types.items():
        place = ("cluster", "topic_types", topic)
        if problem := topic_name_problem(topic):
            yield Mistake(f"cluster.topic_types: {problem}", place)
        elif message_type not in MESSAGE_TYPES:
            hint = nearest(message_type, MESSAGE_TYPES)
            yield Mistake(f"cluster.topic_types: unknown type {message_type!r} of {topic}{hint}", place)
    for number, group in enumerate(cluster.ordered_groups):
        if problem := group_name_problem(group):
            yield Mistake(f"cluster.ordered_groups: {problem}", ("cluster", "ordered_groups", number))
    if cluster.system == ROCKETMQ and cluster.version.startswith("4."):
        for key in ("proxies", "topic_types", "ordered_groups"):
            if getattr(cluster, key):
                mistake = f"cluster.{key} needs the built-in brokers or RocketMQ 5"
                yield Mistake(mistake, ("cluster", key), (("cluster", "system"), ("cluster", "version")))
    if not cluster.proxies:
        faults: list[tuple[Place, str]] = [
            (("fault", number), f"{step.kind} {step.target}") for number, step in enumerate(plan.fault)
        ]
        faults += [(("nemesis", "faults", number), word) for number, word in enumerate(plan.nemesis.faults)]
        for fault_place, words in faults:
            if PROXY_TARGET.search(without_pattern(words)):
                yield Mistake(
                    f"{words.strip()}: the cluster has no proxy; set cluster.proxies", fault_place, (PROXIES,)
                )
    for key in plan.proxy:
        if not cluster.proxies:
            yield Mistake(
                f"{key} in [proxy]: the cluster has no proxy; set cluster.proxies", ("proxy", key), (PROXIES,)
            )
        elif problem := _setting_problem(plan, key):
            yield Mistake(f"[proxy] {problem}", ("proxy", key))


def refuse_missing_proxy(plan: Plan) -> None:
    """Raise SetupError if the plan has proxies and their program is not installed."""
    if not plan.cluster.proxies:
        return
    if plan.cluster.system == ROCKETMQ:
        release_of(plan, "proxy")
        return
    if not proxy.is_installed():
        raise SetupError(f"cluster.proxies = {plan.cluster.proxies}: {proxy.INSTALL_ADVICE}")


def _setting_problem(plan: Plan, key: str) -> str:
    """Return why the plan's proxies would refuse or ignore one setting; empty if they take it."""
    if key in PROXY_OWN:
        return f"{key}: the lab gives each proxy its own; leave it out"
    settings = proxy_settings(plan, ["127.0.0.1:9876"])
    if plan.cluster.system == ROCKETMQ:
        try:
            translated(release_of(plan, "proxy"), "proxy", {key: settings.get(key, "")})
        except PlanError as error:
            return str(error)
        except SetupError:  # no run starts without the release, and `refuse_missing_proxy` says so
            pass
        return ""
    try:
        load_proxy(None, settings)
    except ConfigError as error:
        return next((problem for problem in error.problems if problem.startswith(key) or repr(key) in problem), "")
    return ""
