"""`lab try` catches each program of examples/mistakes, and passes its correct twin."""

import json
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

import brokerlab
from checkers.declarations.check_names import CheckCode
from checkers.programs.result import parse_programs_result
from checkers.results.verdict import Severity
from tests.live import quick_consumers
from tests.live.quick_consumers import CARELESS, SOUND
from tests.servers import server_or_skip

pytestmark = pytest.mark.live

MISTAKES = Path(__file__).parents[2] / "examples" / "mistakes"
PAIR = {"brokerRole": "SYNC_MASTER", "inSyncReplicas": 2}
OF_PRODUCERS = {
    "ignores_status": "lost",
    "reports_early": "lost",
    "swallows_send_error": "lost",
    "sends_one_way": "lost",
    "exits_without_flush": "lost",
    "queues_in_memory": "lost",
    "knows_one_address": "standstill",
    "crashes_on_error": "unproven",
}
OF_CONSUMERS = dict.fromkeys(
    (
        "acknowledges_first",
        "hands_off_work",
        "swallows_handler_error",
        "commits_at_exit",
        "marks_before_work",
        "commits_highest_offset",
        "commits_one_ahead",
        "commits_buffered",
    ),
    "never-handled",
)


def program(name, *arguments):
    return [sys.executable, str(MISTAKES / f"{name}.py"), *arguments]


def tried(folder, settings, name, *arguments):
    """Return the exit code of the program's trial, the kinds of its failures, and its output."""
    options = ["--topic", "orders", "--acknowledged", r"placed (\S+)", "--out", str(folder)]
    options += (f"--set={key}={value}" for key, value in settings.items())
    producer = program(name, *arguments)
    if name in OF_CONSUMERS:
        options += ["--consumer", shlex.join(producer), "--handled", r"billed (\S+)"]
        producer = program("ignores_status", "--fixed")
    if not arguments:  # the lab waits so long for what never comes
        options += ["--resume-within", "20s"]
    command = [sys.executable, "-m", "lab", "try", *options, "--", *producer]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    output = done.stderr + done.stdout
    (folder / "output.txt").write_text(output)
    assert done.returncode in (0, 1, 3), output
    assert 'href="./up/2' in (folder / "index.html").read_text()
    records = json.loads((folder / "latest" / "verdict.json").read_text())["records"]
    details = next(record["details"] for record in records if record["checker"] == CheckCode.PROGRAMS_GO_ON)
    result = parse_programs_result(details)
    kinds = {finding.kind for finding in result.findings if finding.severity is not Severity.NOTE}
    return done.returncode, kinds | {"lost" for flow in result.flows if flow.lost}, output


CLUSTERS = [pytest.param(PAIR, id="pair"), pytest.param({}, id="default", marks=pytest.mark.thorough)]


@pytest.mark.parametrize("settings", CLUSTERS)
@pytest.mark.parametrize(("name", "kind"), (OF_PRODUCERS | OF_CONSUMERS).items())
def test_a_mistake_is_caught(tmp_path, settings, name, kind):
    code, kinds, output = tried(tmp_path, settings, name)
    assert (code, kind in kinds) == (3 if kind in ("standstill", "unproven") else 1, True), output


@pytest.mark.parametrize("settings", CLUSTERS)
@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=[pytest.mark.thorough] * (name != "ignores_status"))
        for name in OF_PRODUCERS | OF_CONSUMERS
    ],
)
def test_its_correct_twin_is_valid(tmp_path, settings, name):
    code, kinds, output = tried(tmp_path, settings, name, "--fixed")
    assert (code, kinds) == (0, set()), output


@pytest.mark.thorough
@pytest.mark.parametrize("is_fixed", [False, True])
@pytest.mark.parametrize(
    ("system", "mistake", "code"),
    [
        *(("kafka", f"bill {name}", 1) for name in ("defaults", "batch", "store-before-flush", "thread")),
        *(("nats", f"bill {name}", 1) for name in ("deletes-durable", "one-delivery")),
        ("valkey", "place", 1),
        ("valkey", "bill", 3),
        ("rabbitmq", "place", 1),
        ("rabbitmq", "bill", 1),
    ],
)
def test_a_mistake_with_another_broker_is_caught_and_its_twin_is_valid(tmp_path, system, mistake, code, is_fixed):
    server_or_skip(system)
    tested = program(f"{system}_shop", *mistake.split(), *["--fixed"] * is_fixed)
    options = ["--system", system, "--topic", "orders", "--acknowledged", r"placed (\S+)"]
    if mistake == "place":
        options += [*["--once", "stored"] * (system == "valkey"), "--", *tested]
    else:
        producer = program(f"{system}_shop", "place", "--fixed")
        options += ["--consumer", shlex.join(tested), "--handled", r"billed (\S+)", "--", *producer]
    command = [sys.executable, "-m", "lab", "try", *options]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == (0 if is_fixed else code), done.stderr + done.stdout


OFTEN_RUN = ("valkey ack-first", "valkey silent-skipper")
QUICK = [
    pytest.param(system, style, marks=[pytest.mark.thorough] * (f"{system} {style}" not in OFTEN_RUN))
    for system, styles in {
        "valkey": [style for style in CARELESS | SOUND if "remote" not in style and "timer" not in style],
        "kafka": ("timer", "hands-off", "ack-then-send", "sound", "background-log", "send-then-ack"),
        **dict.fromkeys(("nats", "rabbitmq", "rocketmq"), ("ack-first", "line-after-ack")),
    }.items()
    for style in styles
]


@pytest.mark.parametrize(("system", "style"), QUICK)
def test_a_consumer_whose_work_is_one_quick_insert_is_judged_by_the_order_of_its_writes(tmp_path, system, style):
    options = ["--event", "kill-consumer", "--topic", "orders", "--acknowledged", r"placed (\S+)"]
    producer = program("ignores_status", "--fixed")
    if system != "rocketmq":
        server_or_skip(system)
        options += ["--system", system]
        producer = program(f"{system}_shop", "place", "--fixed")
    options += ["--resume-within", "20s"] * (style == "mark-first")  # the lab waits so long for what never comes
    options += ["--consumer", shlex.join([sys.executable, quick_consumers.__file__, system, style])]
    command = [sys.executable, "-m", "lab", "try", *options, "--handled", r"billed (\S+)", "--", *producer]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == (style in CARELESS), done.stderr + done.stdout


SERVICE = """
import asyncio
from shop import IS_FIXED, bill, is_stored, orders, pull_batches, run
from brokerlab import Producer
async def take(messages, commit):
    if not IS_FIXED:
        await commit(messages[-1])
    for message in messages:
        await bill(message.keys[0])
    await commit(messages[-1])
async def serve(client):
    billing = asyncio.create_task(pull_batches(client, take))
    producer = Producer(client, "shop")
    async for order in orders(unique=True):
        if await is_stored(producer, order):
            print(f"placed {order}")
run(serve)
"""


@pytest.mark.parametrize("is_fixed", [False, True])
def test_a_service_that_places_and_bills_is_stopped_at_its_work(tmp_path, is_fixed):
    options = ["--event", "kill-consumer", "--topic", "orders", "--env", f"PYTHONPATH={MISTAKES}"]
    options += ["--acknowledged", r"placed (\S+)", "--handled", r"billed (\S+)"]
    command = [
        sys.executable,
        "-m",
        "lab",
        "try",
        *options,
        "--",
        sys.executable,
        "-c",
        SERVICE,
        *["--fixed"] * is_fixed,
    ]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == (not is_fixed), done.stderr + done.stdout


FORWARDS = """
import contextlib, itertools, os, sys, threading, time, redis
server = redis.Redis.from_url(os.environ["REDIS_URL"], decode_responses=True)
def place():
    for order in itertools.count(time.time_ns()):
        server.eval("redis.call('XADD', KEYS[1], '*', 'order', ARGV[1])", 1, "orders", order)
        sys.stdout.write(f"placed {order}\\n")
        time.sleep(0.05)
with contextlib.suppress(redis.ResponseError):
    server.xgroup_create("orders", "billing", "0", mkstream=True)
threading.Thread(target=place, daemon=True).start()
for position in itertools.chain("0", itertools.repeat(">")):
    for _, entries in server.xreadgroup("billing", "only", {"orders": position}, block=500):
        for entry, fields in entries:
            if "--fixed" not in sys.argv:
                server.xack("orders", "billing", entry)
            server.pipeline().xadd("invoices", fields).xack("orders", "billing", entry).execute()
            sys.stdout.write(f"billed {fields['order']}\\n")
"""


@pytest.mark.parametrize("is_fixed", [pytest.param(False, marks=pytest.mark.thorough), True])
def test_a_service_that_sends_by_a_script_is_stopped_at_its_send_to_another_topic(tmp_path, is_fixed):
    server_or_skip("valkey")
    options = ["--system", "valkey", "--event", "kill-consumer", "--topic", "orders"]
    options += ["--acknowledged", r"placed (\S+)", "--handled", r"billed (\S+)"]
    command = [sys.executable, "-m", "lab", "try", *options, "--", sys.executable, "-c", FORWARDS]
    done = subprocess.run(command + ["--fixed"] * is_fixed, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == (not is_fixed), done.stderr + done.stdout
    assert is_fixed or "written to the cluster" in " ".join(done.stdout.split())


COUNTS_IDS = """
import asyncio, contextlib, itertools, os, sys, uuid, nats
async def main():
    stream = (await nats.connect(os.environ["NATS_URL"].split(","), reconnect_time_wait=0.3)).jetstream()
    for number in itertools.count():
        key = uuid.uuid4().hex
        headers = {"Nats-Msg-Id": key if "--fixed" in sys.argv else str(number)}
        with contextlib.suppress(nats.errors.Error, TimeoutError):
            await stream.publish("orders", key.encode(), timeout=2, headers=headers)
            print("placed", key, flush=True)
        await asyncio.sleep(0.05)
asyncio.run(main())
"""


@pytest.mark.thorough
@pytest.mark.parametrize("is_fixed", [False, True])
def test_ids_from_a_counter_get_no_pass_after_the_stream_has_forgotten_them(tmp_path, is_fixed):
    server_or_skip("nats")
    options = ["--system", "nats", "--set", "topic.duplicate_window=5s", "--topic", "orders"]
    options += ["--acknowledged", r"placed (\S+)", "--", sys.executable, "-c", COUNTS_IDS, *["--fixed"] * is_fixed]
    command = [sys.executable, "-m", "lab", "try", *options]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    is_named = "the same id for deduplication" in " ".join(done.stdout.split())
    assert (done.returncode, is_named) == ((0, False) if is_fixed else (3, True)), done.stderr + done.stdout


WRITES_ROWS = """
import os, sys, time
from confluent_kafka import Consumer
is_fixed = "--fixed" in sys.argv
consumer = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "billing",
                     "auto.offset.reset": "earliest", "enable.auto.offset.store": not is_fixed,
                     "auto.commit.interval.ms": sys.argv[1]})
consumer.subscribe(["orders"])
while True:
    if (message := consumer.poll(0.5)) and not message.error():
        time.sleep(0.03)
        with open("rows", "ab") as rows:
            rows.write(message.value() + b"\\n")
        if is_fixed:
            consumer.store_offsets(message)
"""


@pytest.mark.thorough
@pytest.mark.parametrize(("arguments", "code"), [(["5000"], 1), (["200"], 1), (["200", "--fixed"], 0)])
def test_a_timer_that_commits_the_message_in_work_is_caught_by_the_database(tmp_path, arguments, code):
    server_or_skip("kafka")
    (tmp_path / "billing.py").write_text(WRITES_ROWS)
    (tmp_path / "rows").touch()
    options = ["--system", "kafka", "--event", "kill-consumer", "--topic", "orders", "--acknowledged", r"placed (\S+)"]
    options += ["--consumer", shlex.join([sys.executable, "billing.py", *arguments]), "--handled-query", "cat rows"]
    command = [sys.executable, "-m", "lab", "try", *options, "--", *program("kafka_shop", "place")]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == code, done.stderr + done.stdout


def test_a_tests_own_kill_waits_until_the_consumer_has_a_message_in_hand(tmp_path):
    with brokerlab.cluster(topics=["orders"], out=tmp_path) as cluster:
        billing = cluster.spawn(*program("acknowledges_first"), handled=r"billed (\S+)")
        shop = cluster.spawn(*program("ignores_status", "--fixed"), acknowledged=r"placed (\S+)")
        with cluster.fault("kill", billing):
            shop.stop()
        assert cluster.unhandled(shop.acknowledged, billing, timeout_s=8) != []


def test_one_call_also_stops_the_consumers_and_leaves_careful_programs_running(tmp_path):
    with brokerlab.cluster(topics=["orders"], out=tmp_path) as cluster:
        billing = cluster.spawn(*program("commits_at_exit", "--fixed"), handled=r"billed (\S+)")
        shop = cluster.spawn(*program("ignores_status", "--fixed"), acknowledged=r"placed (\S+)")
        cluster.default_faults(shop, billing)
        hit = [fault.id for fault in cluster.recording.faults if fault.programs]
        assert hit == ["crash-1", "orderly-stop-1", "producer-cut", "producer-crash"]
        assert (shop.running, billing.running) == (True, True)
        assert cluster.judge().valid


def test_one_call_gives_a_test_the_default_faults(tmp_path):
    with brokerlab.cluster(topics=["orders"], settings=PAIR, out=tmp_path) as cluster:
        app = cluster.spawn(*program("ignores_status"), acknowledged=r"placed (\S+)")
        cluster.default_faults(app)
        app.stop()
        assert cluster.messages("orders").lost(app.acknowledged) != []
