"""Lists the messaging libraries for Valkey and Redis with their defaults, so that `lab audit` can check applications.

The defaults are taken from the libraries' sources.
"""

from typing import Final

from lab.advice.config_parsing.celery_brokers import celery_library
from lab.advice.config_parsing.libraries import RESENDS, Library, Option, OwnClient, Side, SourceRule
from lab.advice.config_parsing.source_queries import call, in_scripts
from lab.advice.formats.dependencies import Ecosystem
from lab.systems.valkey.settings import BRPOP, RECEIVE

_NEW_CLIENT: Final = r"\bnew (?:IO)?(?:Redis|Valkey)\("
_NO_WAIT: Final = Option(Side.PRODUCER, "wait", "0")
_RESENDS_OF_IOREDIS: Final = Option(
    Side.PRODUCER,
    RESENDS,
    "20",
    "autoResendUnfulfilledCommands: false",
    signs={r"autoResendUnfulfilledCommands\s*:\s*false": "0"},
    own_clients=(OwnClient(_NEW_CLIENT + r"\s*[){'\"]", r"autoResend|\.\.\.\w"),),
    meaning="autoResendUnfulfilledCommands: true",
)

POPS: Final = SourceRule(
    "ioredis-pop",
    Side.CONSUMER,
    RECEIVE,
    BRPOP,
    in_scripts(call(r"\.b[lr]pop$")),
    cue=r"\.b[lr]pop",
    fix="blmove to a list of the consumer, and lrem after the handling",
)

IOREDIS: Final = Library(
    name="ioredis",
    ecosystem=Ecosystem.NPM,
    packages="ioredis|iovalkey",
    cues=("ioredis", "iovalkey"),
    produces=r"\.xadd\(",
    consumes=r"\.(?:xreadgroup|b[lr]pop|blmove|brpoplpush)\(",
    options=(
        Option(
            Side.PRODUCER,
            "wait",
            "0",
            "redis.wait(1, TIMEOUT) after each send",
            signs={r"\.wait\(": None},
            own_clients=(OwnClient(_NEW_CLIENT),),
        ),
        _RESENDS_OF_IOREDIS,
    ),
    rules=(POPS,),
    source="ioredis, RedisOptions.ts",
    is_general=True,
)

BULLMQ: Final = Library(
    name="bullmq",
    ecosystem=Ecosystem.NPM,
    packages="bullmq",
    cues=("bullmq",),
    produces=r"\bnew (?:Queue|FlowProducer)\b|@InjectQueue\b",
    consumes=r"\bnew Worker\b|@Processor\b",
    options=(_NO_WAIT, _RESENDS_OF_IOREDIS, Option(Side.CONSUMER, "client.noack", "false")),
    source="BullMQ, classes/worker.ts; ioredis, RedisOptions.ts",
)

CELERY: Final = celery_library("redis", _NO_WAIT, RECEIVE, BRPOP, "kombu, transport/redis.py")

SIDEKIQ: Final = Library(
    name="sidekiq",
    ecosystem=Ecosystem.GEMS,
    packages="sidekiq",
    cues=("Sidekiq", ":sidekiq"),
    produces=r"\.perform_(?:async|in|at|later)\b",
    consumes=r"\bSidekiq::(?:Job|Worker)\b|\bSidekiq\.configure_server|:sidekiq\b",
    options=(
        _NO_WAIT,
        Option(
            Side.CONSUMER,
            RECEIVE,
            BRPOP,
            "config.super_fetch! of Sidekiq Pro, or another fetcher that keeps a job until it is done",
            signs={r"super_fetch!|reliable_fetch": None},
        ),
    ),
    source="Sidekiq, lib/sidekiq/fetch.rb",
)

LIBRARIES: Final = (IOREDIS, BULLMQ, CELERY, SIDEKIQ)
