"""Asks running Valkey servers and Sentinels for their roles and settings."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import redis

from checkers.explanation.formatting import joined
from lab.systems.compose.drivers.definitions import PASSWORD_HINT
from lab.systems.compose.drivers.interface import Member, NotReadyError, Survey, UnsupportedError
from lab.systems.compose.drivers.probing import proxies, require_twins, service_at
from lab.systems.compose.services import RunningService
from lab.systems.valkey.compose.passwords import login_arguments, logins
from lab.systems.valkey.system import PING, connect

PROGRAM: Final = r"(valkey|redis|keydb)-(server|sentinel)"
SWITCHES: Final = {
    "appendonly": ("no", "yes"),
    "appendfsync": ("no", "everysec", "always"),
    "no-appendfsync-on-rewrite": ("yes", "no"),
}
"""The values of each setting, from the weakest on."""
NUMBERS: Final = {
    "min-replicas-to-write": 0,
    "min-replicas-max-lag": 10,
    "repl-diskless-sync-delay": 5,
    "repl-timeout": 60,
}
"""With their defaults. They bound availability, so the highest value among the servers counts."""
SENTINEL_NUMBERS: Final = ("quorum", "down-after-milliseconds", "failover-timeout")


@dataclass(frozen=True)
class _Process:
    """A server or a Sentinel, and what it has told."""

    service: str
    port: int
    login: int  # the number of the one that works among the service's logins
    info: Mapping[str, Any]
    settings: Mapping[str, str]  # of a server; empty if CONFIG is disabled
    masters: Mapping[str, Mapping[str, Any]] | None  # of a Sentinel


def survey(recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
    """See `Driver.survey`. Of several masters, the one with Sentinels or else with the most replicas is tested."""
    require_twins(recognized, running)
    left_out = proxies(recognized, running, PROGRAM)
    names = [name for name in running if name in recognized and name not in left_out]
    processes = [_process(running[name], port) for name in names for port in recognized[name]]
    servers = {one.service: one for one in processes if one.masters is None}
    if not servers:
        raise NotReadyError("only Sentinels answer, and no server")
    if len(servers) < sum(one.masters is None for one in processes):
        raise UnsupportedError(
            "a service runs several servers, so no fault can hit one alone; give each its own service"
        )
    masters = {name: _master_of(name, servers, running) for name in servers}
    watched = {
        (one.service, masters.get(_server_at(view["ip"], view["port"], running) or "")): (one, view)
        for one in processes
        for view in (one.masters or {}).values()
    }
    sizes = Counter(masters.values())
    master = max(sizes, key=lambda name: (any(name == watched_master for _, watched_master in watched), sizes[name]))
    sentinels = {name: found for (name, watched_master), found in watched.items() if watched_master == master}
    servers = {name: server for name, server in servers.items() if masters[name] == master}
    if 0 < len(sentinels.keys() & servers.keys()) < len(sentinels.keys() | servers.keys()):
        raise UnsupportedError("only some Sentinels share a service with a server; give each its own service")
    members = {}
    for name in names:
        if name in servers or name in sentinels:
            members[name] = _member(servers.get(name), *sentinels.get(name, ()))
        else:
            left_out[name] = f"it is neither a replica nor a Sentinel of {master}"
    settings = _weakest([member.facts for member in members.values() if member.role == "broker"])
    if sentinels:
        settings |= {key: str(max(int(view[key]) for _, view in sentinels.values())) for key in SENTINEL_NUMBERS}
    remarks = [] if sentinels or len(servers) == 1 else [f"No Sentinel watches {master}, so no replica takes over."]
    if closed := [name for name, server in servers.items() if not server.settings]:
        remarks.append(f"CONFIG is disabled on {joined(closed)}, so the defaults are assumed, apart from appendonly.")
    info = servers[master].info
    product = f"Valkey {info['valkey_version']}" if "valkey_version" in info else f"Redis {info['redis_version']}"
    return Survey(product, members, settings, left_out, tuple(remarks))


def _process(running: RunningService, port: int) -> _Process:
    name = running.service.name
    for number, login in enumerate(logins(running.service)):
        try:
            with connect(running.address, port, decode_responses=True, **login_arguments(login)) as server:
                info = server.info()
                if info.get("cluster_enabled"):
                    raise UnsupportedError(
                        f"{name} is a node of Redis Cluster; the lab tests a master and its replicas"
                    )
                if "sentinel_masters" in info:
                    return _Process(name, port, number, info, {}, server.sentinel_masters())
                return _Process(name, port, number, info, _settings(server), None)
        except (redis.AuthenticationError, redis.exceptions.NoPermissionError):
            continue
        except redis.RedisError as error:
            if "protected mode" in str(error):
                raise UnsupportedError(f"{name} refuses other hosts; add `--protected-mode no` or a password") from None
            raise NotReadyError(f"{name}: {error}") from None
    raise UnsupportedError(f"{name} accepts no password that its definition has; {PASSWORD_HINT}")


def _settings(server: Any) -> dict[str, str]:
    try:
        return {key: value for name in (*SWITCHES, *NUMBERS) for key, value in server.config_get(name).items()}
    except redis.ResponseError:
        return {}


def _server_at(host: object, port: int, running: Mapping[str, RunningService]) -> str | None:
    """Return the service behind an address that a replica or a Sentinel names, which may be a published port."""
    return service_at(str(host), running) or next(
        (name for name, one in running.items() if port in one.service.published), None
    )


def _master_of(name: str, servers: Mapping[str, _Process], running: Mapping[str, RunningService]) -> str:
    """Return the server at the top of this one's chain of replicas."""
    for _ in servers:
        if (info := servers[name].info)["role"] == "master":
            return name
        followed = _server_at(info["master_host"], info["master_port"], running)
        if followed is None or followed not in servers or info["master_link_status"] != "up":
            raise NotReadyError(f"{name} is not connected to its master {info['master_host']}:{info['master_port']}")
        name = followed
    raise NotReadyError("the servers follow each other, and none is a master")


def _member(server: _Process | None, sentinel: _Process | None = None, view: Mapping[str, Any] | None = None) -> Member:
    facts = {}
    if sentinel is not None and view is not None:
        facts = {
            "sentinel_port": str(sentinel.port),
            "sentinel_login": str(sentinel.login),
            "master_name": view["name"],
        }
    if server is None:
        return Member("sentinel", int(facts["sentinel_port"]), PING, facts)
    facts |= {"login": str(server.login), "configuration": str(server.info.get("config_file", ""))}
    facts |= {"appendonly": "yes" if server.info["aof_enabled"] else "no", "appendfsync": "everysec"}
    facts |= {"no-appendfsync-on-rewrite": "no", **{key: str(value) for key, value in NUMBERS.items()}}
    return Member("broker", server.port, PING, facts | dict(server.settings))


def _weakest(servers: Sequence[Mapping[str, str]]) -> dict[str, str]:
    switches = {key: min((one[key] for one in servers), key=values.index) for key, values in SWITCHES.items()}
    return switches | {key: max((one[key] for one in servers), key=int) for key in NUMBERS}
