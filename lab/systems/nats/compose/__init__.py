"""Recognizes NATS JetStream among the running services of a user's Docker Compose file, so that it can be tested."""

import contextlib
import http.client
import json
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any, Final

from checkers.text.formatting import joined, many
from lab.systems.compose.drivers.interface import ComposeDriver, Member, NotReadyError, Survey, UnsupportedError
from lab.systems.compose.drivers.logins import PASSWORD_HINT
from lab.systems.compose.drivers.phrases import all_of, listed, sentence, shown_path
from lab.systems.compose.drivers.probing import PROBE_S, command_of, proxies, require_twins
from lab.systems.compose.services import RunningService, Service
from lab.systems.interface.versions import version_numbers
from lab.systems.nats.compose.client_port import greeting, login_arguments, request
from lab.systems.nats.compose.configuration import configuration as parsed_configuration
from lab.systems.nats.compose.configuration import jetstream_block, logins, option, sync_interval
from lab.systems.nats.settings import DECLARED, JETSTREAM_SETTINGS, REPLICAS_MAX
from lab.systems.nats.units import duration_text
lazy from lab.systems.nats.compose.system import NatsInContainers

PROGRAM: Final = r"nats-server|gnatsd"
SYNC: Final = "sync_interval"
NOT_ENABLED_FOR_ACCOUNT: Final = 10039
STREAM_SETTINGS: Final = {name: DECLARED[f"topic.{name}"].default for name in ("storage", "persist_mode")}
"""Beside the number of replicas, the lab's stream takes these from a stream of the user. Here are their defaults."""


class NatsComposeDriver(ComposeDriver):
    """Needs only the client port. The monitoring port, where it is open, also tells the settings and Raft's terms."""

    name = "nats"
    words = ("nats", "jetstream")
    programs = PROGRAM

    def recognize(self, running: RunningService, port: int) -> bool:
        """See `ComposeDriver`. The ports for routes, gateways and leaf nodes greet, too, but do not tell
        `client_ip`."""
        return "client_ip" in greeting(running.address, port)

    def survey(self, recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
        """See `ComposeDriver`."""
        require_twins(recognized, running)
        left_out = proxies(recognized, running, PROGRAM)
        forwarders = tuple(left_out)
        ports = {name: recognized[name][0] for name in running if name in recognized and name not in left_out}
        infos = {name: greeting(running[name].address, port) for name, port in ports.items()}
        if silent := [name for name, info in infos.items() if not info]:
            raise NotReadyError(f"{silent[0]} does not answer")
        left_out |= {
            name: "JetStream is not enabled on it" for name, info in infos.items() if not info.get("jetstream")
        }
        clusters = {name: info.get("cluster") or name for name, info in infos.items() if name not in left_out}
        if not clusters:
            raise UnsupportedError(
                "NATS runs without JetStream, so it neither stores nor acknowledges messages; add -js to the command "
                f"of {listed(running[name].service for name in infos)}"
            )
        largest = Counter(clusters.values()).most_common(1)[0][0]
        left_out |= {name: f"it is not in the cluster {largest}" for name, one in clusters.items() if one != largest}
        members = {name: _member(running[name], ports[name], infos[name]) for name in clusters if name not in left_out}
        settings, remark = _stream_settings(running, members)
        intervals = [member.facts[SYNC] for member in members.values()]
        remarks = []
        if unmonitored := [name for name, member in members.items() if "http_port" not in member.facts]:
            remarks.append(
                f"No monitoring port is open on {joined(unmonitored)}, so {SYNC} is read from the configuration that "
                "the server was started with."
            )
        version = min((infos[name]["version"] for name in members), key=version_numbers)
        weakest = next((interval for interval in intervals if interval != "always"), "always")
        return Survey(
            f"NATS {version}", members, {SYNC: weakest} | settings, left_out, tuple(remarks), topic_remark=remark,
            forwarders=forwarders,
        )  # fmt: skip

    def system(self, survey: Survey, services: Mapping[str, Service]) -> Any:
        """See `ComposeDriver`."""
        return NatsInContainers(survey, services)

    def advice(self, survey: Survey, services: Mapping[str, Service], key: str, value: str) -> str:
        """See `ComposeDriver`. The server has neither an option nor a variable for most settings, so they need a
        file."""
        if key.startswith(("topic.", "client.")):
            return ""
        name = DECLARED.name_of(key).removeprefix("jetstream.")
        lacking = [one for one, member in survey.members.items() if member.facts.get(name) != value] or survey.members
        is_jetstream = name in JETSTREAM_SETTINGS or key.startswith("jetstream.")
        line = f"{name}: {value}"
        whole = f"jetstream {{ {line} }}" if is_jetstream else line
        files: dict[str, list[str]] = {}  # by what is to be done in them
        without_file = []
        for one in lacking:
            service = services[one]
            path = survey.members[one].facts["configuration"]
            if not path:
                without_file.append(service)
                continue
            block = (
                jetstream_block(parsed_configuration(path, service.text_of, service.environment))
                if is_jetstream
                else {}
            )
            step = f"add `{line}` to the block `jetstream` of" if block else f"add `{whole}` to the end of"
            step = f"change `{name}` to `{line}` in" if name in block else step
            file = service.mounted_file(path)  # else the image, its start script or `configs` provides it
            files.setdefault(step, []).append(shown_path(file) if file else f"the file {path} of {service.key}")
        steps = [f"{step} {all_of(paths)}" for step, paths in files.items()]
        if without_file:
            steps.append(
                f"write `{whole}` into a file nats.conf, and add `./nats.conf:/etc/nats/nats.conf:ro` to the volumes "
                f"and `-c /etc/nats/nats.conf` to the command of {listed(without_file)}"
            )
        return sentence(steps)

    def passwords(self, service: Service) -> set[str]:
        """See `ComposeDriver`."""
        return {login.password for login in logins(service)} - {""}


def _member(running: RunningService, port: int, info: Mapping[str, Any]) -> Member:
    name = running.service.name
    if info.get("tls_required"):
        raise UnsupportedError(f"{name} requires TLS, which the lab's NATS client does not use; test a copy without it")
    argv = command_of(running, PROGRAM) or running.service.argv
    table = parsed_configuration(path := option(argv, "c", "config"), running.text_of, running.service.environment)
    facts = {"login": str(_working_login(running, port)), "configuration": path}
    if info["server_name"] != info["server_id"]:  # a server without a name draws one at each start
        facts["server_name"] = info["server_name"]
    facts[SYNC] = "always" if (interval := sync_interval(table)).lower() == "always" else interval
    if why := _why_unreadable(running.service, argv, table):
        facts["why_unreadable"] = why
    for other in running.ports:
        if other != port and (report := _varz(running.address, other)).get("server_id") == info["server_id"]:
            reported = report.get("jetstream", {}).get("config", {})
            facts["http_port"] = str(other)
            if SYNC in reported:
                facts[SYNC] = "always" if reported.get("sync_always") else duration_text(reported[SYNC])
            break
    return Member("broker", port, b"PING\r\n", facts)


def _why_unreadable(service: Service, argv: Sequence[str], table: Mapping[str, Any]) -> str:
    """Return why the lab cannot read a replica from the files of this server; "" if it can."""
    block = jetstream_block(table)
    names = {DECLARED.name_of(f"jetstream.{key}") for key in block}
    if names & {"jetstream.key", "jetstream.tpm"} or "JS_KEY" in service.environment:
        return "the lab cannot read a replica from encrypted files"
    store = PurePosixPath(option(argv, "sd", "store_dir") or block.get("store_dir") or "/tmp/nats")
    if any(volume.kind == "tmpfs" and store.is_relative_to(volume.target) for volume in service.volumes):
        return f"{service.name} keeps its streams in a tmpfs"
    return ""


def _varz(address: str, port: int) -> dict[str, Any]:
    """Return the monitoring page about the server; an empty table if this port has none."""
    connection = http.client.HTTPConnection(address, port, timeout=PROBE_S * 3)
    with contextlib.closing(connection), contextlib.suppress(OSError, ValueError, http.client.HTTPException):
        connection.request("GET", "/varz")
        if isinstance(report := json.load(connection.getresponse()), dict):
            return report
    return {}


def _working_login(running: RunningService, port: int) -> int:
    """Return the number of the first of the service's logins whose account has JetStream."""
    name = running.service.name
    for number, login in enumerate(logins(running.service)):
        try:
            answer = request(running.address, port, login_arguments(login), "INFO", 2)
        except PermissionError:
            continue
        if answer is not None and "error" not in answer:
            return number
        if answer is None or answer["error"].get("err_code") != NOT_ENABLED_FOR_ACCOUNT:
            raise NotReadyError(f"JetStream on {name} has no leader yet")
    raise UnsupportedError(
        f"the definition of {name} has no user with a password in clear whose account has JetStream; {PASSWORD_HINT}. "
        "The lab cannot log in with keys or JWTs"
    )


def _strength(stream: Mapping[str, Any]) -> tuple[object, ...]:
    """Return a key that sorts the streams which promise least to the front."""
    return stream["storage"] == "file", stream["num_replicas"], stream.get("persist_mode") != "async", stream["name"]


def _stream_settings(
    running: Mapping[str, RunningService], members: Mapping[str, Member]
) -> tuple[dict[str, str], str]:
    """Return the settings of the lab's stream and a sentence about them. It is like the weakest stream that exists."""
    name, member = next(iter(members.items()))
    login = login_arguments(logins(running[name].service)[int(member.facts["login"])])
    answer = request(running[name].address, member.port, login, "STREAM.LIST", 5)
    if answer is None or "error" in answer:
        raise NotReadyError(f"JetStream on {name} does not list its streams yet")
    streams = [one["config"] for one in answer.get("streams") or ()]
    if own := [stream for stream in streams if not stream["name"].startswith(("$", "KV_", "OBJ_"))]:
        weakest = min(own, key=_strength)
        odd = {key: weakest[key] for key, usual in STREAM_SETTINGS.items() if weakest.get(key, usual) != usual}
        settings = {
            f"topic.{key}": str(value) for key, value in {"num_replicas": weakest["num_replicas"], **odd}.items()
        }
        return settings, f"The lab's stream has {many(weakest['num_replicas'], 'replica')}, as {weakest['name']} has."
    replicas = min(len(members), REPLICAS_MAX)
    remark = f"The servers have no stream yet, and the lab's has {many(replicas, 'replica')}."
    if replicas > 1:
        remark += " A stream has only one unless the application asks for more; --set topic.num_replicas=1 tests that."
    return {"topic.num_replicas": str(replicas)}, remark


COMPOSE_DRIVER: Final = NatsComposeDriver()
