"""Lists the options in which a test's RocketMQ clients differ from their library's defaults, for the run's report.

Pure.
"""

import math
from dataclasses import fields
from typing import Final

from checkers.declarations.client_departures import ClientDeparture, departures_among
from checkers.text.passwords import masked_tables
from lab.plan.plan import AS_JAVA, GRPC, Plan
from lab.plan.settings.declared import Scope
from lab.systems.rocketmq.clients.configs import client_config, producer_config, push_config
from lab.systems.rocketmq.producer_settings import DEFAULT_RETRIES, java_client_version
from lab.systems.rocketmq.setting_values import resolved
from nodes.client.config import ClientConfig
lazy from nodes.client.consumer_config import PushConfig

Options = dict[str, tuple[object, object]]
"""The value and the default of each option."""

DEFAULTS: Final = ClientConfig(name_servers=("namesrv:9876",))
API_TIMEOUT_SINCE: Final = (4, 9, 2)
NO_VIP_CHANNEL_SINCE: Final = (4, 5, 1)


def stale_route_s(plan: Plan) -> float | None:
    """Return how long the plan's producers may keep a route that has failed; None if a proxy routes for them."""
    load = plan.load
    if load.client == GRPC:
        return None
    return load.route_poll.s if load.client == "java" or load.routing == AS_JAVA else 0.0


def client_departures(plan: Plan) -> list[ClientDeparture]:
    """Return the changed options, under the names that the plan's library has for them."""
    if plan.load.client == GRPC:
        return departures_among({"request_timeout": (math.ceil(plan.load.operation_timeout.s), 3)})
    return departures_among(_java_options(plan) if plan.load.client == "java" else _own_options(plan))


def options_of(config: ClientConfig | PushConfig, defaults: ClientConfig | PushConfig) -> Options:
    """Return all fields of a configuration of our own library."""
    return {field.name: (getattr(config, field.name), getattr(defaults, field.name)) for field in fields(config)}


def _own_options(plan: Plan) -> Options:
    common = client_config(plan, DEFAULTS)
    of_producers = options_of(producer_config(plan, common), DEFAULTS)
    options: Options = {}
    for name, of_consumers in options_of(common, DEFAULTS).items():
        if of_consumers == of_producers[name]:
            options[name] = of_consumers
        else:
            options |= {f"producer.{name}": of_producers[name], f"consumer.{name}": of_consumers}
    if not plan.load.pushes:
        return options
    return options | options_of(push_config(plan), PushConfig())


def _java_options(plan: Plan) -> Options:
    """Return what Settings.java, LogicalClient.java and Member.java set, and the plan's table [client]."""
    load = plan.load
    version = java_client_version(plan)
    timeout_ms = load.operation_timeout.ns // 1_000_000
    options: Options = {
        "sendMsgTimeout": (timeout_ms, 3000),
        "retryTimesWhenSendFailed": (load.retries, DEFAULT_RETRIES),
        "pollNameServerInterval": (load.route_poll.ns // 1_000_000, 30_000),
        "waitStoreMsgOK": (load.wait_store_msg_ok, True),
        "compressMsgBodyOverHowmuch": (1 if load.compress else "never", 4096),
        "vipChannelEnabled": (False, version < NO_VIP_CHANNEL_SINCE),
    }
    if version >= API_TIMEOUT_SINCE:
        options["mqClientApiTimeout"] = (timeout_ms, 3000)
    if load.pushes:
        options["persistConsumerOffsetInterval"] = (load.commit_every.ns // 1_000_000, 5000)
        options["consumeFromWhere"] = ("CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_LAST_OFFSET")
        options["maxReconsumeTimes"] = (push_config(plan).max_reconsume_times, -1)
    elif load.consumes:
        options["consumerPullTimeoutMillis"] = (timeout_ms, 10_000)
        options["commits"] = (f"synchronous, every {load.commit_every}", "one-way, every 5s")
    values = resolved(plan)
    for name, text in masked_tables(values.table(Scope.CLIENT)).items():
        default = values.default(f"client.{name}")
        options[name] = (text, "" if default is None else default.text)
    return options
