"""Validates the availability zones of a test plan."""

import re
from collections.abc import Iterator

from lab.plan.mistakes import Mistake
from lab.plan.plan import FARTHEST, Plan
from lab.plan.synonyms import nearest
from lab.plan.topology import topology_of
from lab.stages.checking.faults import NAMED_BY
from lab.systems.registry import driver_of

SITE_NAME = re.compile(r"site-[a-z0-9][a-z0-9-]{0,30}")


def wrong_sites(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about zones: each host is in one of them at most, and their names must be usable in
    faults."""
    rooms = plan.sites.hosts
    topology = topology_of(plan)
    site_of: dict[str, str] = {}
    for site, hosts in rooms.items():
        place = ("sites", "hosts", site)
        if not SITE_NAME.fullmatch(site):
            yield Mistake(
                f"{site}: a zone's name is site- and lower-case letters, digits or '-', such as site-b", place
            )
        for number, host in enumerate(hosts):
            if host not in topology.hosts and driver_of(plan).knows_nodes(plan):
                yield Mistake(
                    f"{site}: no host is called {host}{nearest(host, topology.hosts)}", (*place, number), NAMED_BY
                )
            elif host in site_of:
                yield Mistake(f"{host} is in {site_of[host]} and in {site}", (*place, number))
            site_of[host] = site
    if plan.sites.latency.ns and len(rooms) < 2:
        mistake = f"sites.latency = {plan.sites.latency} is between zones, and sites.hosts names {len(rooms) or 'none'}"
        yield Mistake(f"{mistake}; the plan three-rooms has some", ("sites", "latency"), (("sites", "hosts"),))
    for pair, latency in plan.sites.latencies.items():
        names = pair.split()
        place = ("sites", "latencies", pair)
        if len(set(names)) != 2 or not set(names) <= set(rooms):
            mistake = (
                f"{pair!r}: two zones with a blank between them, of {', '.join(rooms) or 'sites.hosts, which is empty'}"
            )
            yield Mistake(mistake, place, (("sites", "hosts"),))
        if not 0 <= latency.ns <= FARTHEST.ns:
            yield Mistake(f"{pair!r} = {latency}: {FARTHEST} at most", place)
