"""The default faults of `lab try` convict each careless program of the model, and pass each careful one."""

import asyncio
from dataclasses import replace
from unittest import mock

import pytest

from checkers.programs.observations import Awaited, ConsumerStop, Moment, Wait
from checkers.results.verdict import Severity
from lab.apps.background import trial as trial_module
from lab.apps.background.trial import Application, checked_trial
from lab.apps.program_faults.fault_names import PRODUCER_CUT
from lab.apps.program_faults.trial_faults import FaultedPrograms
from lab.cli.trial_plan import planned_trial
from lab.errors import UnprovenError
from lab.plan.planfile import tables_text
from lab.stages.checking.options import RunOptions
from lab.stages.operations.operator_actions import Operator
from nemesis.timing.write_orders import Destination, Sink
from nemesis.world import InjectorError
from tests.examples import first_of_each
from tests.model import application as flaws
from tests.model.application import Shop
from tests.model.assessed_programs import PROGRAMS, SOUND
from tests.model.infrastructure import ModelProcesses
from tests.model.system import ModelSystem
from tests.model.virtual_run import write_system_file
from tests.model.virtual_try import model_trial
from tests.model.write_gate import ModelWrites

pytestmark = pytest.mark.slow

LIKE_KAFKA = {"names_partition": False, "batch": 1000, "redelivery_s": 1000.0}
"""The broker cannot tell what a consumer holds, and delivers nothing again while that consumer lives."""


def tried(
    folder,
    flaw,
    *,
    consumers=("consume",),
    event="kill-consumer",
    work_s=0.02,
    once=(),
    broker=None,
    shape=None,
    stops=None,
    judges_interruption=False,
    **fields,
):
    """Return the trial of a shop, and the moments at which its consumers were stopped. These stops are added to
    ``stops``."""
    busy_share = work_s * SOUND.rate / SOUND.shape.consumers
    behaviour = LIKE_KAFKA if broker is None else broker
    scenario = replace(SOUND, behaviour=replace(SOUND.behaviour, busy_share=busy_share, **behaviour))
    scenario = replace(scenario, shape=shape or SOUND.shape)
    tables = scenario.plan_tables(write_system_file(scenario, folder))
    tables = {key: tables[key] for key in ("seed", "cluster", "broker", "load")}
    (plan := folder / "plan.toml").write_text(tables_text(tables))
    application = Application(
        ("true", "produce"),
        *(PROGRAMS[name] for name in ("acknowledged", "topic", "key")),
        consumers=[("true", name) for name in consumers],
        handled=PROGRAMS["handled"] if consumers else None,
        once=once,
        judges_interruption=judges_interruption,
        resume_s=fields.pop("resume_s", fields.get("flush_s", 0) + 12.0),
    )
    checked, written = checked_trial(*planned_trial(plan, RunOptions(), application, event)[:2], application)
    shop = Shop(scenario, flaw=flaw, **{"rate": 8, **fields})
    trial, background, _ = model_trial(shop, checked, application, folder, written)
    stops = [] if stops is None else stops
    stops += (stop for stop in background.cluster.recording.notes if isinstance(stop, ConsumerStop))
    return trial, [stop.moment for stop in stops]


def doubts_of(trial):
    return {finding.kind for finding in trial.findings if finding.severity is not Severity.NOTE}


TIMERS = [
    *({"commit_s": commit_s} for commit_s in (0.1, 1, 3.37, 5)),
    {"commit_s": 0.113, "work_s": 0.2, "rate": 4},
    {"commit_s": 60, "rate": 1},
    {"work_s": 0},
    {"work_s": 1.2, "rate": 0.7},
    {"throttle_s": 0.2, "rate": 2},
    {"logs": True},
    {"flush_s": 5},
    {"flush_s": 15, "rate": 2},
]
POOLS = [{"work_s": 0.05, "broker": LIKE_KAFKA | {"batch": batch}} for batch in (4, 10, 1000)]
CARELESS = [
    *((flaws.THREAD_COMMITS_RECEIVED, fields) for fields in TIMERS),
    *(
        (flaws.THREAD_COMMITS_RECEIVED, {"commit_s": commit_s, "work_s": work_s, "rate": 0.8 / work_s})
        for commit_s, work_s in ((0.113, 0.1), (0.213, 0.2), (0.513, 0.4))
    ),
    (flaws.THREAD_COMMITS_FLUSHING, {"flush_s": 10, "rate": 2}),
    *((flaws.COMMITS_FETCHED, {"commit_s": commit_s, "rate": 3}) for commit_s in (5, 8, 20)),
    *((flaws.COMMITS_BEGUN, {"commit_delay_s": delay_s, "work_s": 0.002}) for delay_s in (0, 1)),
    (flaws.ACKNOWLEDGES_FIRST, {"broker": {}}),
    (flaws.WORKS_AT_ONCE, {}),
    (flaws.COMMITS_FETCHED, {"consumers": ("consume",) * 2}),
    (flaws.HANDS_OFF, {}),
    (flaws.POOL_ACKNOWLEDGES_FIRST, {"work_s": 0.05, "logs": True}),
    (flaws.MARKS_FIRST, {}),
    *((flaws.COMMITS_AT_EXIT, {"rate": rate}) for rate in (8, 2, 1, 0.25)),
    *((flaws.COMMITS_AT_EXIT, {"broker": {"batch": batch, "redelivery_s": 1000.0}}) for batch in (2, 5, 7)),
    (flaws.ACKNOWLEDGES_CANCELLED, {}),
    *((flaws.GATHERS_AND_CANCELS, fields) for fields in POOLS),
    (flaws.ACKNOWLEDGES_AND_RESTS, {"throttle_s": 0.05, "work_s": 0.03}),
    (flaws.ACKNOWLEDGES_AND_RESTS, {"throttle_s": 0.2, "work_s": 0.05, "rate": 2}),
]
CAREFUL = [
    *((flaws.THREAD_COMMITS_HANDLED, fields) for fields in TIMERS),
    *((flaws.COMMITS_HANDLED, {"commit_s": commit_s, "rate": 3}) for commit_s in (5, 20)),
    (flaws.COMMITS_HANDLED, {"commit_delay_s": 1, "work_s": 0.002}),
    (flaws.COMMITS_BATCHES, {"work_s": 0.3, "rate": 3}),
    (flaws.LOGS_BESIDE_BATCHES, {}),
    *((flaws.GATHERS, fields) for fields in POOLS),
    (flaws.LOGS_BESIDE_BATCHES, {"work_s": 0.3, "broker": LIKE_KAFKA | {"batch": 70}}),  # one commit falls in the hold
    *((flaws.POOL_PRINTS_AFTER_COMMIT, {"work_s": work_s, "slow_every": 13}) for work_s in (0.05, 0.3)),
    (flaws.POOL_PRINTS_AFTER_COMMIT, {"work_s": 0.2, "rate": 3, "logs": True}),
    (flaws.POOL_PRINTS_AFTER_COMMIT, {"work_s": 1, "rate": 1, "logs": True}),
    (flaws.PRINTS_AFTER_COMMIT, {"work_s": 0.03, "answer_s": 0.008}),
    (flaws.COMMITS_EACH, {"batch": 10}),
    (flaws.COMMITS_EACH, {"rate": 0.25}),
    *((flaw, {"throttle_s": 0.05, "work_s": 0.03}) for flaw in (flaws.COMMITS_EACH, flaws.PRINTS_AFTER_COMMIT)),
    *((flaw, {"rate": 1}) for flaw in (flaws.PRINTS_AFTER_COMMIT, flaws.LOGS_IN_BACKGROUND, flaws.LOGS_BESIDE_BATCHES)),
    (flaws.LOGS_BESIDE_TIMER, {"work_s": 0.15}),  # it is always behind
    (flaws.LOGS_BESIDE_TIMER, {"commit_s": 20}),
    *(
        (flaw, {"work_s": work_s})
        for flaw in (
            flaws.COMMITS_EACH,
            flaws.PRINTS_AFTER_COMMIT,
            flaws.LOGS_IN_BACKGROUND,
            flaws.LOGS_BESIDE_TIMER,
            flaws.SKIPS_DUPLICATES,
        )
        for work_s in (0, 0.02)
    ),
]


@pytest.mark.parametrize(("flaw", "fields"), first_of_each(CARELESS), ids=str)
def test_a_careless_consumer_loses_a_message_at_a_stop(tmp_path, flaw, fields):
    trial, moments = tried(tmp_path, flaw, **fields)
    assert (trial.verdict, doubts_of(trial)) == ("invalid", {"never-handled"}), (moments, trial.explanation)
    if flaw in (flaws.MARKS_FIRST, flaws.ACKNOWLEDGES_AND_RESTS, flaws.COMMITS_AT_EXIT):
        assert ("may mark a message as done" in trial.explanation) == (flaw == flaws.MARKS_FIRST)


@pytest.mark.parametrize(("flaw", "fields"), first_of_each(CAREFUL), ids=str)
def test_a_careful_consumer_passes_all_stops(tmp_path, flaw, fields):
    trial, moments = tried(tmp_path, flaw, resume_s=None, **fields)
    assert (trial.verdict, set(moments)) == ("valid", {Moment.AT_WRITE}), trial.explanation


@pytest.mark.parametrize(
    ("flaw", "fields"),
    [
        (flaws.PRINTS_AFTER_COMMIT, {"work_s": 0.012, "answer_s": 0.007}),
        (flaws.POOL_PRINTS_AFTER_COMMIT, {"slow_every": 13}),
    ],
    ids=str,
)
def test_a_careful_consumer_that_sigterm_ends_at_once_passes(tmp_path, monkeypatch, flaw, fields):
    terminate = ModelProcesses.terminate

    async def end_at_once(processes, node, grace_s, fault_id=None, **options):
        if fault_id and "consume" in processes.spec(node).argv:
            return await processes.kill(node, fault_id)
        return await terminate(processes, node, grace_s, fault_id, **options)

    monkeypatch.setattr(ModelProcesses, "terminate", end_at_once)
    trial, moments = tried(tmp_path, flaw, resume_s=None, **fields)
    assert (trial.verdict, len(moments)) == ("valid", 2), (moments, trial.explanation)


def test_acknowledgements_above_a_floor_do_not_make_a_careful_pool_look_careless(tmp_path, monkeypatch):
    pending = ModelSystem.pending

    def pending_as_nats(system, nodes, topic):
        (exact,) = pending(system, nodes, topic)
        floors = {}
        for partition, first, _ in exact.ranges:
            floors.setdefault(partition, first)
        return [replace(exact, ranges=[(*floor, None) for floor in floors.items()], is_exact=False)]

    monkeypatch.setattr(ModelSystem, "pending", pending_as_nats)
    broker = {"batch": 20, "redelivery_s": 1000.0}
    trial, moments = tried(tmp_path, flaws.POOL_PRINTS_AFTER_COMMIT, broker=broker, rate=20, spread=8, resume_s=None)
    assert (trial.verdict, set(moments)) == ("valid", {Moment.AT_WRITE}), trial.explanation


@pytest.mark.parametrize(
    ("flaw", "verdict"),
    [(flaws.SKIPS_DUPLICATES, "valid"), (flaws.THREAD_COMMITS_HANDLED, "invalid"), (flaws.COMMITS_EACH, "unknown")],
)
def test_handling_once_is_proven_only_by_a_message_that_comes_twice(tmp_path, flaw, verdict):
    trial, _ = tried(tmp_path, flaw, once=("handled",))
    assert trial.verdict == verdict, trial.explanation


@pytest.mark.parametrize(
    ("flaw", "resume_s", "verdict"),
    [
        (flaws.THREAD_COMMITS_RECEIVED, None, "unknown"),
        pytest.param(flaws.THREAD_COMMITS_RECEIVED, 150, "invalid", marks=pytest.mark.thorough),
        pytest.param(flaws.THREAD_COMMITS_HANDLED, 150, "valid", marks=pytest.mark.thorough),
    ],
)
def test_a_consumer_whose_commit_no_crash_has_met_gets_no_pass(tmp_path, flaw, resume_s, verdict):
    trial, _ = tried(tmp_path, flaw, commit_s=120 if resume_s else 300, rate=1, resume_s=resume_s)
    assert trial.verdict == verdict, trial.explanation


@pytest.mark.parametrize(("flaw", "verdict"), [(flaws.ACKNOWLEDGES_FIRST, "unknown"), (flaws.COMMITS_EACH, "valid")])
def test_a_key_that_the_brokers_may_hold_unseen_is_not_called_lost(tmp_path, flaw, verdict):
    trial, _ = tried(tmp_path, flaw, broker={"has_pending_method": False, "batch": 1})
    assert trial.verdict == verdict, trial.explanation


@pytest.mark.parametrize(("flaw", "verdict"), [(flaws.COMMITS_AT_EXIT, "invalid"), (flaws.COMMITS_EACH, "valid")])
def test_another_member_does_not_take_the_backlog_of_a_held_consumer(tmp_path, flaw, verdict):
    trial, _ = tried(tmp_path, flaw, consumers=("consume",) * 2)
    assert trial.verdict == verdict, trial.explanation


def refuse_gate(monkeypatch):
    monkeypatch.setattr(
        "tests.model.virtual_try._Background.open_gate", mock.Mock(side_effect=InjectorError("no seccomp"))
    )


def test_a_machine_that_cannot_hold_writes_gives_no_pass(tmp_path, monkeypatch):
    refuse_gate(monkeypatch)
    trial, moments = tried(tmp_path, flaws.COMMITS_EACH)
    assert (trial.verdict, set(moments)) == ("unknown", {Moment.UNHELD}), trial.explanation
    assert "no seccomp" in trial.explanation


@pytest.mark.parametrize(("flaw", "verdict"), [(flaws.ACKNOWLEDGES_FIRST, "invalid"), (flaws.COMMITS_EACH, "valid")])
def test_the_writes_of_a_timer_are_not_taken_for_the_work(tmp_path, monkeypatch, flaw, verdict):
    consume = flaws.Programs.consume

    async def consume_and_send_metrics(programs, say, stop):
        consuming = asyncio.create_task(consume(programs, say, stop))
        while not consuming.done():
            await say.write(Destination(Sink.FILE if flaw == flaws.COMMITS_EACH else Sink.PEER, "metrics"))
            await asyncio.wait([consuming], timeout=0.6)

    monkeypatch.setattr(flaws.Programs, "consume", consume_and_send_metrics)
    stops = []
    trial, _ = tried(tmp_path, flaw, broker={}, stops=stops)
    assert (trial.verdict, stops[0].write.destination != "metrics") == (verdict, True), trial.explanation


def test_a_thread_that_writes_often_does_not_keep_the_handler_from_its_turn(tmp_path, monkeypatch):
    consume = flaws.Programs.consume

    async def consume_and_poll(programs, say, stop):
        consuming = asyncio.create_task(consume(programs, say, stop))
        while not consuming.done():
            await say.write(flaws.DATABASE)
            await asyncio.wait([consuming], timeout=0.05)

    monkeypatch.setattr(flaws.Programs, "consume", consume_and_poll)
    trial, moments = tried(tmp_path, flaws.PRINTS_AFTER_COMMIT)
    assert (trial.verdict, set(moments)) == ("valid", {Moment.AT_WRITE}), trial.explanation


def test_the_line_is_never_taken_for_the_work_of_a_consumer_that_also_writes(tmp_path, monkeypatch):
    writes = []

    async def write_behind(programs, say):
        writes.append(asyncio.create_task(say.write(flaws.DATABASE)))

    monkeypatch.setattr(flaws.Programs, "_work", write_behind)
    trial, moments = tried(tmp_path, flaws.PRINTS_AFTER_COMMIT)
    assert (trial.verdict, set(moments)) == ("unknown", {Moment.UNHELD}), trial.explanation


def test_lines_that_come_in_bursts_do_not_hide_the_writes(tmp_path, monkeypatch):
    async def bill_in_bursts(programs, queued, say):
        while True:
            await asyncio.sleep(1.3)
            for _ in range(queued.qsize()):
                await programs._bill(queued.get_nowait(), say)

    monkeypatch.setattr(flaws.Programs, "_bill_queued", bill_in_bursts)
    stops = []
    tried(tmp_path, flaws.LOGS_IN_BACKGROUND, stops=stops)
    assert {stop.write.destination for stop in stops} == {"database"}


def test_the_result_names_the_stop_and_the_order_of_events(tmp_path):
    trial, _ = tried(tmp_path, flaws.ACKNOWLEDGES_AND_RESTS, broker={"batch": 1})
    (key,) = trial.figures.never_handled
    assert f"The crash of true-1 (crash-1) dropped {key}." in trial.explanation
    assert f"had committed {key}, and had not yet written to database." in trial.explanation
    assert "acknowledged messages was never handled by a consumer" in trial.verdict_json.decode()


def test_nobody_waits_for_the_last_buffer_of_a_consumer_that_has_lost_one(tmp_path, monkeypatch):
    async def commit_and_buffer(programs, say, stop):
        consumer = await programs._succeeding_consumer()
        buffered = []
        while not stop.is_set():
            for delivery in await consumer.receive(0.1):
                consumer.acknowledge(delivery)
                buffered.append(delivery.receipt[1].message)
            while len(buffered) >= 11:
                for message in [buffered.pop(0) for _ in range(11)]:
                    await programs._bill(message, say)

    monkeypatch.setattr(flaws.Programs, "consume", commit_and_buffer)
    trial, _ = tried(tmp_path, "", resume_s=None)
    waits = [wait.awaited for wait in trial.recording.all(Wait)]
    assert (trial.verdict, "The last stop" in trial.explanation, Awaited.ALL_KEYS in waits) == (
        "invalid",
        True,
        False,
    ), trial.explanation


def test_a_proven_loss_ends_the_trial_without_the_wait_for_a_redelivery(tmp_path):
    trial, _ = tried(tmp_path, flaws.ACKNOWLEDGES_AND_RESTS, resume_s=None)
    assert (trial.verdict, trial.figures.acknowledged < 8 * 30) == ("invalid", True), trial.explanation


@pytest.mark.parametrize(("writes", "numbers"), [(1, [1]), (2, [1, 2]), (9, [1, 5, 9])])
def test_a_consumer_is_also_crashed_at_later_writes_for_a_message(tmp_path, monkeypatch, writes, numbers):
    write = ModelWrites.write

    async def write_in_parts(process, destination, text=""):
        for _ in range(writes if destination == flaws.DATABASE else 1):
            await write(process, destination, text)

    monkeypatch.setattr(ModelWrites, "write", write_in_parts)
    stops = []
    trial, _ = tried(tmp_path, flaws.SKIPS_DUPLICATES, stops=stops)
    assert (trial.verdict, [stop.write.number for stop in stops]) == ("valid", [*numbers, 1]), trial.explanation


def test_a_tests_own_stop_whose_work_was_not_held_proves_nothing(tmp_path, monkeypatch):
    class Finished(Exception):
        pass

    def stop_as_test(cluster, plan, application, show):
        consumer = cluster.spawn("true", "consume", handled=application.handled)
        producer = cluster.spawn("true", "produce", acknowledged=application.acknowledged)
        cluster.messages(plan.load.topic, key=application.key)
        trial_module.time.sleep(2)
        with cluster.fault("kill,signal=TERM", consumer):
            pass
        with pytest.raises(UnprovenError, match="could not hold the work"):
            cluster.unhandled(list(producer.acknowledged), consumer)
        raise Finished

    refuse_gate(monkeypatch)
    monkeypatch.setattr(trial_module, "_record_programs", stop_as_test)
    with pytest.raises(Finished):
        tried(tmp_path, flaws.ACKNOWLEDGES_CANCELLED, work_s=0.03)


def test_the_first_stop_does_not_wait_for_a_key_of_the_held_consumer(tmp_path):
    stops = []
    trial, _ = tried(tmp_path, flaws.COMMITS_EACH, stops=stops)
    assert trial.faults[0].at_ns - stops[0].t_ns < 5e9


def test_the_default_faults_stop_each_consumer_twice_and_crash_the_producer_last(tmp_path):
    trial, _ = tried(tmp_path, "", consumers=("consume",) * 2, event=None, broker={}, once=("stored",))
    ids = ["crash-1", "orderly-stop-1", "crash-2", "orderly-stop-2", "lost-answers", "producer-cut", "producer-crash"]
    assert (trial.verdict, [fault.id for fault in trial.faults[2:]]) == ("valid", ids), trial.explanation


def test_the_hold_leaves_a_part_of_a_finite_backlog(tmp_path, monkeypatch):
    class Finished(Exception):
        pass

    async def produce_backlog(programs, say, stop):
        client = flaws.Client(programs.broker)
        for _ in range(150):
            say(f"placed {programs._shop.key_of((await programs._send(client)).value)}")

    def kill_as_test(cluster, plan, application, show):
        producer = cluster.spawn("true", "produce", acknowledged=application.acknowledged)
        cluster.messages(plan.load.topic, key=application.key)
        while not producer.ended:
            trial_module.time.sleep(0.1)
        cluster.fault("kill", cluster.spawn("true", "consume", handled=application.handled))
        raise Finished(*(note.moment for note in cluster.recording.notes if isinstance(note, ConsumerStop)))

    monkeypatch.setattr(flaws.Programs, "produce", produce_backlog)
    monkeypatch.setattr(trial_module, "_record_programs", kill_as_test)
    with pytest.raises(Finished, match=Moment.AT_WRITE):
        tried(tmp_path, flaws.ACKNOWLEDGES_AND_RESTS, rate=200)


@pytest.mark.parametrize(
    ("flaw", "group", "loses"),
    [
        (flaws.COMMITS_FETCHED, "billing", True),
        (flaws.COMMITS_HANDLED, "billing", False),
        (flaws.PRINTS_AFTER_COMMIT, "billing", False),
        (flaws.COMMITS_FETCHED, None, True),
    ],
)
def test_a_plain_kill_meets_the_commit_of_a_consumer_without_keys(tmp_path, monkeypatch, flaw, group, loses):
    class Finished(Exception):
        pass

    def kill_as_test(cluster, plan, application, show):
        consumer = cluster.spawn("true", "consume", group=group)
        producer = cluster.spawn("true", "produce", acknowledged=application.acknowledged)
        trial_module.time.sleep(1)
        with cluster.fault("kill", consumer):
            placed = set(producer.acknowledged)
        trial_module.time.sleep(20)
        remarks = [text for text in cluster.recording.caveats if "nothing at risk" in text]
        raise Finished(bool(placed - set(consumer.output.split())), bool(remarks))

    monkeypatch.setattr(trial_module, "_record_programs", kill_as_test)
    with pytest.raises(Finished) as finished:
        tried(tmp_path, flaw, work_s=0.001 if flaw == flaws.PRINTS_AFTER_COMMIT else 0.02)
    assert finished.value.args == (loses, False)


def test_a_standby_needs_no_message_in_hand(tmp_path):
    trial, moments = tried(tmp_path, flaws.COMMITS_EACH, consumers=("consume", "assist"))
    assert (trial.verdict, moments[2:]) == ("valid", [Moment.IDLE] * 2), trial.explanation


def test_a_promotion_that_asks_for_it_restarts_the_consumers(tmp_path, monkeypatch):
    promote = Operator.promote
    clusters = []

    async def promote_with_restart(operator, node):
        clusters.append(operator._cluster)
        await operator._cluster.restart_consumers()
        return await promote(operator, node)

    monkeypatch.setattr(Operator, "promote", promote_with_restart)
    trial, _ = tried(tmp_path, "", event=None, broker={}, shape=replace(SOUND.shape, needs_operator=True))
    processes = clusters[0].supervisor.incarnation("true-1")
    assert (trial.verdict, processes) == ("valid", 4), trial.explanation  # the two stops account for two of them


def test_the_faults_end_at_the_first_loss(tmp_path):
    trial, _ = tried(tmp_path, flaws.ACKNOWLEDGES_FIRST, event=None, broker={})
    assert (trial.verdict, trial.faults[-1].id) == ("invalid", "crash-1"), trial.explanation


@pytest.mark.parametrize(
    ("flaw", "fields", "verdict"),
    [
        (flaws.QUEUES_IN_MEMORY, {}, "invalid"),
        (flaws.QUEUES_IN_MEMORY, {"begins_anew": True}, "invalid"),
        (flaws.HAS_OUTBOX, {}, "valid"),
        ("", {"has_checkpoint": True}, "valid"),
        ("", {"begins_anew": True, "once": ("stored",)}, "valid"),
    ],
)
def test_only_a_producer_that_reports_what_a_crash_takes_is_convicted(tmp_path, flaw, fields, verdict):
    trial, _ = tried(tmp_path, flaw, consumers=(), event=None, **fields)
    assert (trial.verdict, trial.faults[-1].id) == (verdict, "producer-crash"), trial.explanation


@pytest.mark.parametrize("has_checkpoint", [False, True])
def test_a_producer_whose_messages_are_dropped_after_its_restart_gets_no_pass(tmp_path, has_checkpoint):
    trial, _ = tried(
        tmp_path, flaws.COUNTS_IDS_ANEW, consumers=(), event=None, resume_s=60, has_checkpoint=has_checkpoint
    )
    assert trial.verdict == "unknown"
    doubts = [finding.text for finding in trial.findings if finding.severity is not Severity.NOTE]
    assert ["since its restart has arrived" in doubt for doubt in doubts] == [True], trial.explanation


@pytest.mark.parametrize(("flaw", "is_sound"), [(flaws.QUEUES_IN_MEMORY, False), ("", True)])
def test_a_test_learns_of_missing_keys_that_the_producer_uses_again(tmp_path, monkeypatch, flaw, is_sound):
    class Finished(Exception):
        pass

    def play_as_test(cluster, plan, application, show):
        producer = cluster.spawn("true", "produce", acknowledged=application.acknowledged)
        cluster.messages(plan.load.topic, key=application.key)
        try:
            cluster.default_faults(producer)
        except UnprovenError as error:
            raise Finished(str(error)) from error
        raise Finished("no doubt")

    monkeypatch.setattr("lab.apps.background.trial._record_programs", play_as_test)
    with pytest.raises(Finished, match="no doubt" if is_sound else "same keys again"):
        tried(tmp_path, flaw, consumers=(), event=None, begins_anew=True)


def test_an_interruption_does_not_convict_a_producer_whose_outbox_is_full(tmp_path, monkeypatch):
    poll = FaultedPrograms._poll_faults
    interrupted = []

    def poll_until_cut(programs, *args, **options):
        cuts_ns = [fault.at_ns for fault in programs.faults if fault.id == PRODUCER_CUT]
        if cuts_ns and programs.producer.acknowledged_ns[-1] > cuts_ns[0] + 5e8 and not interrupted:
            interrupted.append(True)
            raise KeyboardInterrupt
        return poll(programs, *args, **options)

    monkeypatch.setattr(FaultedPrograms, "_poll_faults", poll_until_cut)
    trial, _ = tried(tmp_path, flaws.HAS_OUTBOX, consumers=(), event=None, judges_interruption=True)
    assert (trial.verdict, interrupted) == ("unknown", [True]), trial.explanation
