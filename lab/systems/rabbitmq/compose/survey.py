"""Asks the running nodes of RabbitMQ for their cluster and settings, and finds an account for the lab's clients."""

import asyncio
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

import aio_pika
from aio_pika.exceptions import AMQPError

from checkers.text.formatting import joined
from lab.systems.compose.drivers.interface import Member, NotReadyError, Survey, UnsupportedError
from lab.systems.compose.drivers.logins import PASSWORD_HINT
from lab.systems.compose.needed_services import is_excluded
from lab.systems.compose.services import RunningService, Service
from lab.systems.rabbitmq import erlang
from lab.systems.rabbitmq.compose.definitions import accounts, cookies, port_mapper
from lab.systems.rabbitmq.compose.system import url_of
from lab.systems.rabbitmq.policies import KEYS_SINCE, QUEUE_TYPE, SELECTORS, TARGETS, setting_key
from lab.systems.rabbitmq.server import PING
from lab.systems.rabbitmq.settings import DEFAULT_GROUP_SIZE, DEFAULT_QUEUE_VERSION, PARTITION_HANDLING
from lab.systems.rabbitmq.system import EVALUATE_S

LOGIN_S: Final = 10.0
_SERVER: Final = re.compile(r"rabbitmq-server|-s rabbit boot")
FACTS: Final = """
rabbit:is_running() orelse error(broker_is_not_running),
Text = fun(Value) -> iolist_to_binary(io_lib:format("~0p", [Value])) end,
Setting = fun(Key) -> Text(application:get_env(rabbit, Key, undefined)) end,
IsQuorum = fun(Type) -> lists:member(Type, [<<"quorum">>, quorum, rabbit_quorum_queue]) end,
Flat = fun(Policy) -> maps:merge(rabbit_data_coercion:to_map(proplists:get_value(definition, Policy)),
                                 maps:with([name, pattern, priority, 'apply-to'], maps:from_list(Policy))) end,
#{name => node(), running => rabbit_nodes:all_running(), version => list_to_binary(rabbit_misc:version()),
  hosts => maps:from_list([{Host, #{
    quorum => IsQuorum(catch rabbit_vhost:default_queue_type(Host)),
    policies => #{policy => lists:map(Flat, rabbit_policy:list(Host)),
                  operator_policy => lists:map(Flat, rabbit_policy:list_op(Host))},
    mirrored => [] =/= [Policy || Policy <- rabbit_policy:list(Host),
                        string:find(Text(proplists:get_value(definition, Policy)), "ha-mode") =/= nomatch]}}
    || Host <- rabbit_vhost:list_names()]),
  settings => #{
    net_ticktime => Text(net_kernel:get_net_ticktime()),
    cluster_partition_handling => Setting(cluster_partition_handling),
    consumer_timeout => Setting(consumer_timeout),
    'classic_queue.default_version' => Setting(classic_queue_default_version),
    'quorum_queue.initial_cluster_size' => Setting(quorum_cluster_size)}}"""


def survey_of(recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
    """See `ComposeDriver.survey`."""
    nodes = {name: one for name, one in running.items() if name in recognized}
    for name, one in running.items():
        is_server = any(_SERVER.search(" ".join(words)) for words in one.commands)
        if is_server and name not in nodes and not is_excluded(one.service):
            raise NotReadyError(f"{name} runs RabbitMQ, and does not answer yet")
    answers = {name: _ask(one) for name, one in nodes.items()}
    facts = {name: answer for name, (_, answer) in answers.items()}
    _check_cluster(facts)
    first, first_facts = next(iter(facts.items()))
    services = [one.service for one in nodes.values()]
    account, host = asyncio.run(_login(nodes[first], min(recognized[first]), services, first_facts["hosts"]))
    queue_type, remark = _queue_type(first_facts["hosts"][host], len(nodes))
    shared = {"account": str(account), "virtual_host": host}
    members = {}
    for name, (port, answer) in answers.items():
        own = {"erlang_name": answer["name"], "erlang_port": str(port)}
        members[name] = Member("broker", min(recognized[name]), PING, shared | own)
    version = min((answer["version"] for answer in facts.values()), key=lambda text: [*map(int, _numbers(text))])
    settings = _settings(facts) | _policy_settings(first_facts["hosts"][host]["policies"]) | {QUEUE_TYPE: queue_type}
    return Survey(f"RabbitMQ {version}", members, settings, topic_remark=remark)


def _numbers(text: str) -> list[str]:
    return re.findall(r"\d+", text)


def _ask(running: RunningService) -> tuple[int, dict[str, Any]]:
    """Return the port on which a node talks to the others, and its answer to `FACTS`."""
    name = running.service.name
    ports = erlang.distribution_ports(running.address, port_mapper(running.service), EVALUATE_S)
    port = next((port for node, port in ports.items() if not node.startswith(("rabbitmqcli", "rabbitmqpre"))), None)
    if port is None:
        raise NotReadyError(f"no Erlang node runs in {name}")
    for cookie in cookies(running.service, running.text_of):
        try:
            return port, erlang.evaluate(running.address, port, cookie, FACTS, EVALUATE_S)
        except erlang.WrongCookieError:
            continue
        except RuntimeError as error:
            raise NotReadyError(f"{name}: {error}") from None
    raise NotReadyError(f"the lab finds the Erlang cookie of {name} neither in its environment nor in .erlang.cookie")


def _check_cluster(facts: Mapping[str, Mapping[str, Any]]) -> None:
    """Raise NotReadyError unless each node sees exactly these nodes."""
    names = {answer["name"]: name for name, answer in facts.items()}
    for name, answer in facts.items():
        if unknown := sorted(set(answer["running"]) - names.keys()):
            raise NotReadyError(f"{name} is in a cluster with {joined(unknown)}, for which no service answers")
        if apart := [other for node, other in names.items() if node not in answer["running"]]:
            raise NotReadyError(
                f"{name} is not in one cluster with {joined(apart)}; the file must join them, for example with "
                "cluster_formation.classic_config.nodes in rabbitmq.conf"
            )


async def _login(
    running: RunningService, port: int, services: Sequence[Service], hosts: Sequence[str]
) -> tuple[int, str]:
    """Return the number of the first of `accounts` that may connect, and its virtual host."""
    candidates = accounts(services)
    for number, account in enumerate(candidates):
        for host in sorted(hosts, key=lambda host: (host != "/", host)):
            try:
                connection = await aio_pika.connect(url_of(account, running.address, port, host), timeout=LOGIN_S)
            except AMQPError:
                continue
            await connection.close()
            return number, host
    raise NotReadyError(
        f"{running.service.name} lets none of the users {joined(sorted({one.user for one in candidates}))} connect; "
        f"{PASSWORD_HINT}"
    )


def _queue_type(host: Mapping[str, bool], node_count: int) -> tuple[str, str]:
    """Return the type of the lab's queue, and the sentence that says why."""
    if host["quorum"]:
        return "quorum", "The lab tests a quorum queue, the default of the virtual host."
    if host["mirrored"]:
        return "classic", (
            "The lab tests a classic queue. RabbitMQ 3 mirrors it if one of your policies matches its name, or with "
            "--set topic.ha-mode=all."
        )
    place = " and lives on one node" if node_count > 1 else ""
    return "classic", (
        f"The lab tests a classic queue, which is the default of the virtual host{place}. If your application declares "
        f"x-queue-type=quorum, add --set {QUEUE_TYPE}=quorum."
    )


def _settings(facts: Mapping[str, Mapping[str, Any]]) -> dict[str, str]:
    """Return the settings of all nodes; where they differ, those that promise least."""

    def numbers(key: str) -> list[int]:
        return [int(value) for answer in facts.values() if (value := answer["settings"][key]).isdecimal()]

    handlings = {answer["settings"][PARTITION_HANDLING] for answer in facts.values()} - {"undefined"}
    if any("pause_if_all_down" in handling for handling in handlings):
        raise UnsupportedError("The lab cannot test cluster_partition_handling=pause_if_all_down.")
    weakest = {"net_ticktime": max, "consumer_timeout": max, DEFAULT_QUEUE_VERSION: max, DEFAULT_GROUP_SIZE: min}
    settings = {key: str(choose(numbers(key))) for key, choose in weakest.items() if numbers(key)}
    if handlings:
        settings[PARTITION_HANDLING] = "pause_minority" if "pause_minority" in handlings else min(handlings)
    return settings


def _policy_settings(policies: Mapping[str, Sequence[Mapping[str, Any]]]) -> dict[str, str]:
    """Return the policies for queues as settings, since they may match the lab's queue. ``policies`` are by kind."""
    settings = {}
    for kind, own in policies.items():
        for policy in (policy for policy in own if policy["apply-to"] in TARGETS):
            for key in sorted(policy.keys() & {*SELECTORS, *KEYS_SINCE[kind]}):
                text = policy[key] if isinstance(policy[key], str) else json.dumps(policy[key])
                settings[setting_key(kind, policy["name"], key)] = text
    return settings
