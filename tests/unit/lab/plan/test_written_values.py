"""A written value is in force even if it equals the default. The lab chooses only absent keys."""

import tomllib
from dataclasses import replace
from operator import attrgetter

import pytest
from msgspec import structs

from lab.apps.background.cluster_arguments import tables_with_workload
from lab.apps.background.startup import with_spare_hosts
from lab.batch.real_search.file_coverage import CrashSeeds
from lab.batch.real_search.loads import LoadMaker
from lab.batch.real_search.run_choice import RunChooser
from lab.plan.plan import Plan
from lab.plan.planfile import build_plan, plan_tables, write_plan, write_short_plan
from lab.plan.schedules.crash_plans import crash_plan
from lab.plan.schedules.search_plans import MAX_BYTES_PER_S, search_plan
from lab.plan.schedules.situations.catalogue import SITUATIONS
from lab.plan.schedules.situations.plans import situation_plan
from lab.stages.checking.checked_plan import NOWHERE, check_tables, plan_of_tables
from lab.systems import driver_of, envelope_of
from lab.systems.rocketmq.built_in.variations import variant
from lab.systems.system_files.templates import first_system_file

RAFT = {"cluster": {"mode": "dledger"}}
PAIR = {"master": {"brokerRole": "SYNC_MASTER"}, "broker": {"flushDiskType": "SYNC_FLUSH"}}
FAR = {
    "cluster": {"replicas": 1},
    "load": {"hosts": 1},
    "sites": {"latency": "300ms", "hosts": {"site-a": ["client-1"], "site-b": ["namesrv-1", "broker-a-0"]}},
}
JAVA_PUSH = {"load": {"client": "java", "consume": "push"}}
WITHOUT_MESSAGES = """
class Register:
    model = "register"

    def operations(self, process):
        yield

    def client(self, node):
        raise NotImplementedError

del System.client
System.workloads = {"register": Register}
"""


def with_written_default(tables, path):
    defaults = plan_tables(Plan())
    table, _, key = path.rpartition(".")
    return tables | ({table: tables.get(table, {}) | {key: defaults[table][key]}} if table else {key: defaults[key]})


def checked(tables):
    return check_tables(tables, NOWHERE)


def run(tables):
    yield checked(tables).plan


def unchecked(tables):
    yield plan_of_tables(tables, NOWHERE)


def run_in_batch(tables):
    return run(tomllib.loads(write_plan(plan_of_tables(tables, NOWHERE))))


def replayed(tables):
    return run(tomllib.loads(write_plan(checked(tables).plan)))


def run_from_short_plan(tables):
    return run(tomllib.loads(write_short_plan(checked(tables).plan)))


def in_background(tables):
    yield with_spare_hosts(build_plan(tables, ""))


def with_other_workload(tables):
    yield build_plan(tables_with_workload(build_plan(tables, ""), "register"), "")


def searched(tables):
    base = checked(tables).plan
    envelope = envelope_of(base)
    signs = driver_of(base).aging_signs(base)
    yield from (search_plan(base, envelope, seed, signs) for seed in range(22))
    yield from (situation_plan(base, envelope, 1, [one]) for one in SITUATIONS if not one.refusal(envelope))
    yield crash_plan(base, envelope, 1, signs, "kill", ())


def chosen_by_search(tables):
    def with_repairs(plan):
        envelope = envelope_of(plan)
        return replace(envelope, claims=structs.replace(envelope.claims, repairs=True))

    chooser = RunChooser(LoadMaker(checked, with_repairs).loads(tables, checked(tables)), CrashSeeds.NONE, 1)
    return (chooser.next_run(seed, (), ()).plan for seed in range(1, 4))


def searched_in_simulation(tables):
    return (build_plan(variant(tables, build_plan(tables, ""), seed), "") for seed in range(12))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "plans_of", "tables"),
    [
        *(("load.operation_timeout", way, FAR) for way in (run, run_in_batch, replayed, run_from_short_plan)),
        ("drain.consume_within", run, {"load": {"consume": "pop"}}),
        ("drain.consume_within", run, {"load": {"consume": "push", "workload": "ordered"}}),
        ("drain.consume_within", unchecked, JAVA_PUSH),
        ("nemesis.skip_missed", run, RAFT | {"nemesis": {"adaptive": True}}),
        ("cluster.spares", in_background, RAFT),
        ("load.clients", with_other_workload, {"cluster": {"system": "nats"}}),
        ("time_limit", searched, RAFT),
        ("load.rate", searched, RAFT),
        ("load.clients", searched, RAFT),
        ("load.hosts", searched, RAFT),
        ("load.message_bytes", searched, RAFT),
        ("load.bodies", searched, RAFT),
        ("load.operation_timeout", searched, RAFT),
        ("load.route_poll", searched, RAFT),
        ("drain.ready_for", searched, RAFT),
        ("aging.within", searched, RAFT),
        ("nemesis.restarted_leads", searched, RAFT),
        ("nemesis.skip_missed", searched, RAFT),
        ("cluster.promote_by", searched, PAIR),
        ("cluster.returns", searched, PAIR),
        ("load.message_bytes", chosen_by_search, RAFT),
        ("drain.stop_at_violation", chosen_by_search, RAFT),
        ("cluster.repair", chosen_by_search, RAFT),
        ("nemesis.adaptive", searched_in_simulation, RAFT),
    ],
)
def test_a_key_is_chosen_only_if_it_is_absent(path, plans_of, tables):
    value_in = attrgetter(path)
    default = value_in(Plan())
    assert set(map(value_in, plans_of(tables))) - {default}
    assert set(map(value_in, plans_of(with_written_default(tables, path)))) == {default}


def assert_replaced_with_caveat(tables, path, value):
    absent, written = checked(tables), checked(with_written_default(tables, path))
    assert attrgetter(path)(absent.plan) == attrgetter(path)(written.plan) == value
    (caveat,) = set(written.caveats) - set(absent.caveats)
    assert path in caveat


@pytest.mark.parametrize(
    ("path", "load"),
    [("load.queues", {"consume": "pop"}), ("load.queues", {"client": "grpc"}), ("cluster.proxies", {"client": "grpc"})],
)
def test_a_written_default_that_the_client_cannot_work_with_is_replaced(path, load):
    assert_replaced_with_caveat({"load": load}, path, 1)


def test_a_system_without_messages_chooses_its_workload_and_only_absent_clients(tmp_path):
    (file := tmp_path / "store.py").write_text(first_system_file(None) + WITHOUT_MESSAGES)
    tables = {"cluster": {"system": str(file), "replicas": 1}}
    assert [(plan.load.workload, plan.load.clients) for plan in run_in_batch(tables)] == [("register", 12)]
    assert checked(with_written_default(tables, "load.clients")).plan.load.clients == 20
    assert_replaced_with_caveat(tables, "load.workload", "register")


@pytest.mark.parametrize("plans_of", [run, run_in_batch, replayed, run_from_short_plan])
def test_the_run_of_a_single_node_knows_whether_its_time_to_recover_is_written(plans_of):
    path = "drain.recover_within"
    assert [plan.sets(path) for plan in (*plans_of(FAR), *plans_of(with_written_default(FAR, path)))] == [False, True]


def test_a_search_fits_its_messages_to_a_written_rate():
    sizes = {plan.load.message_bytes for plan in searched(RAFT | {"load": {"rate": 200}})}
    assert len(sizes) > 1
    assert 200 * max(sizes) <= MAX_BYTES_PER_S


def test_a_search_promotes_no_follower_that_is_to_acknowledge_alone():
    plans = searched(PAIR | {"cluster": {"promote_as": "ASYNC_MASTER"}})
    assert not any("promote" in plan.nemesis.faults for plan in plans)


@pytest.mark.parametrize(("route_poll", "within_s"), [("1s", 90), ("30s", 90), ("120s", 180)])
def test_java_push_consumers_get_the_time_of_their_timers(route_poll, within_s):
    tables = {"load": JAVA_PUSH["load"] | {"route_poll": route_poll}}
    assert plan_of_tables(tables, NOWHERE).drain.consume_within.s == within_s


def test_the_relative_path_of_a_workload_is_no_replaced_value(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "store.py").write_text(first_system_file(None) + WITHOUT_MESSAGES)
    methods = "    def operations(self, process): yield\n    def client(self, node): pass\n"
    (file := tmp_path / "jobs.py").write_text(f"class Workload:\n    model = 'fifo-queue'\n{methods}")
    cluster = {"system": "store.py", "replicas": 1}
    relative, absolute = (checked({"cluster": cluster, "load": {"workload": path}}) for path in (file.name, str(file)))
    assert relative.caveats == absolute.caveats
