"""Chooses the value that stands for a whole cluster in findings and advice, where its nodes' files differ."""

from dataclasses import replace

from lab.advice.advisors import advisor_of
from lab.advice.config_parsing.configuration import Configuration
from lab.plan.plan import Plan
from lab.plan.settings.resolved import Resolved
from lab.plan.spellings import as_meant


def with_weakest_in_common(configuration: Configuration, plan: Plan, settings: Resolved) -> Configuration:
    """Return the cluster with a value that the claims advise against as the common one, if a node has such a value.

    That changes no node: a reader writes a common value from one node's line only if all nodes have their own.
    """
    try:
        claims = advisor_of(plan).stated_claims(plan, settings)
    except ValueError, ArithmeticError:  # the checks of the plan report it
        return configuration
    declared = settings.declared
    remedies = filter(None, (claims.to_copy, claims.to_sync, claims.to_write, claims.to_stop_eviction))
    advised = {declared.name_of(key): text for remedy in remedies for key, text in remedy.settings.items()}
    tables = as_meant(configuration.tables)
    origins = dict(configuration.value_origins)
    for common in (one for one in settings.assignments if not one.node and declared.name_of(one.key) in advised):
        setting = declared[common.key]
        of_nodes = [one for one in settings.assignments if one.node and one.key == common.key]
        weak = next((one for one in of_nodes if not setting.is_same(one.text, advised[setting.name])), None)
        if weak and common.slot and common.origin.file and any(one.origin == common.origin for one in of_nodes):
            tables[common.slot[0]][common.slot[1]] = weak.text
            origins[common.slot] = weak.origin
    return replace(configuration, tables=tables, value_origins=origins)
