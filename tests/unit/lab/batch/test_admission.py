"""A run starts beside others only if the machine and its cgroups have room for it."""

import os
import subprocess
import sys
import time
from dataclasses import replace
from types import SimpleNamespace

import msgspec
import pytest

from checkers.history.lab_events import MIN_PRESSURE_SHARE
from lab.batch.admission import WINDOW_S, Admission, Demand, OngoingRun
from lab.batch.machine_load import CpuBudget, MachineLoad, machine_load
from lab.batch.suite_cells import Cell, CellRun, expected_demand
from lab.hosts.kernel.cgroups import Cgroup
from lab.hosts.processes.node_process import NodeProcess
from lab.hosts.processes.thread_waits import ThreadWaits
from lab.recording.phases import Phase, PhaseMeter, Use, read_phases
from lab.stages.results.outcome import Outcome

GIB = 1 << 30
RUN = Demand(cpus=0.5, memory_bytes=GIB, start_cpus=2.5)
LARGE = replace(RUN, cpus=2.0)
RESERVING = replace(RUN, cpus=0.1, least_cpus=0.5)
LOADED = (Phase.START, Phase.TOPICS)
DRAINING = (*LOADED, Phase.FAULTS, Phase.RECOVERY)


def admits_further(
    *, before=LOADED, ended=LOADED, busy=0.5, waits=0.0, quota=4.0, used_of_quota=0.5, free=(16, 15), count=1, run=RUN
):
    """The runs that go on had left the phases `before` behind when the window began; None if they had not started."""
    now = SimpleNamespace(s=0.0)

    def measure():
        budgets = {"machine": CpuBudget(4, busy * now.s), "cgroup": CpuBudget(quota, used_of_quota * now.s)}
        return MachineLoad(budgets, int(free[now.s > 0] * GIB), waits * now.s)

    def ask(phases):
        now.s += WINDOW_S
        return admission.admits(run, [OngoingRun(str(number), run, phases) for number in range(count)])

    admission = Admission(measure, lambda: now.s)
    assert admission.admits(RUN, []), "a single run starts on any machine"
    if before is not None:
        ask(before)
    return ask(ended)


@pytest.mark.parametrize(
    ("with_room", "without"),
    [
        pytest.param({"busy": 2.0}, {"busy": 2.5}, id="other processes"),
        pytest.param({"waits": 0.3}, {"waits": 0.45}, id="processes wait although CPUs are free"),
        pytest.param({"quota": 2.0}, {"quota": 2.0, "used_of_quota": 1.0}, id="quota"),
        pytest.param({"before": (), "ended": ()}, {"before": None, "ended": ()}, id="a start is not measured yet"),
        pytest.param({"busy": 2.0}, {"busy": 2.0, "before": (Phase.START,)}, id="a load is not measured yet"),
        pytest.param({"busy": 2.5, "ended": DRAINING}, {"busy": 2.5}, id="a load has ended"),
        pytest.param({"count": 4}, {"count": 5}, id="runs that wait for a timer"),
        pytest.param({"run": RESERVING, "count": 6}, {"run": RESERVING, "count": 7}, id="reserves for restarts"),
        pytest.param({"run": LARGE, "busy": 1.5}, {"run": LARGE, "busy": 2.0}, id="a second large run counts half"),
        pytest.param({"run": LARGE}, {"run": LARGE, "count": 2}, id="a third large run"),
        pytest.param({"free": (3, 2)}, {"free": (2, 1)}, id="memory"),
        pytest.param({"free": (9, 5)}, {"free": (7, 3)}, id="runs are larger than expected"),
    ],
)
def test_what_keeps_a_run_waiting(with_room, without):
    assert (admits_further(**with_room), admits_further(**without)) == (True, False)


@pytest.mark.parametrize("run_cpus", [0.15, 0.2, 0.25])
@pytest.mark.parametrize("power", [1.2, 2])
def test_runs_that_need_more_or_less_than_their_estimate_fill_two_cpus_without_a_warning(run_cpus, power):
    """The pressure is a `power` of the CPUs' use. A start takes half a second, and the load begins after three."""
    began_s = []
    total = SimpleNamespace(s=0.0, used_s=0.0, waited_s=0.0)
    admission = Admission(
        lambda: MachineLoad({"machine": CpuBudget(2, total.used_s)}, 64 * GIB, total.waited_s), lambda: total.s
    )
    while total.s < 40:
        ended = [LOADED[: (total.s >= at_s + 0.5) + (total.s >= at_s + 3)] for at_s in began_s]
        if admission.admits(Demand(), [OngoingRun(str(at), Demand(), phases) for at, phases in enumerate(ended)]):
            began_s.append(total.s)
        busy = sum((0.7, 0.05, run_cpus)[len(phases)] for phases in ended)
        total.s += 0.25
        total.used_s += 0.25 * busy
        total.waited_s += 0.25 * (busy / 2) ** power
    assert len(began_s) >= 5, "the nine cells of a matrix take two rounds"
    assert (len(began_s) * run_cpus / 2) ** power < MIN_PRESSURE_SHARE


VERSION_2 = {
    "cpu.max": "50000 100000",
    "cpu.stat": "usage_usec 7000000",
    "memory.max": "1000",
    "memory.current": "900",
    "memory.stat": "inactive_file 30\nactive_file 20",
    "own/cpu.max": "max 100000",
    "own/memory.max": "max",
}
VERSION_1 = {
    "cpu.cfs_quota_us": "50000",
    "cpu.cfs_period_us": "100000",
    "cpuacct.usage": "7000000000",
    "memory.limit_in_bytes": "1000",
    "memory.usage_in_bytes": "900",
    "memory.stat": "total_inactive_file 30\ntotal_active_file 20",
    "own/cpu.cfs_quota_us": "-1",
}


@pytest.mark.parametrize(("kind", "names", "files"), [("cgroup2", "", VERSION_2), ("cgroup", "cpu,memory", VERSION_1)])
def test_the_limits_of_a_cgroup_above_the_process_count(tmp_path, kind, names, files):
    (tmp_path / "own").mkdir()
    for name, text in {**files, "cgroup": f"0:{names}:/own", "mounts": f"x {tmp_path} {kind} rw,{names} 0 0"}.items():
        (tmp_path / name).write_text(text)
    load = machine_load(tmp_path)
    assert (load.cpus, load.budgets[str(tmp_path)].used_s, load.free_bytes) == (0.5, 7.0, 150)


def test_without_a_cgroup_the_wait_for_a_cpu_is_that_of_the_slowest_thread_in_each_interval(tmp_path):
    waits = ThreadWaits(tmp_path)
    totals = [waits.total_ns()]
    for of_threads in ((50, 10), (55, 40)):
        for thread, waited in enumerate(of_threads):
            (tmp_path / f"task/{thread}").mkdir(parents=True, exist_ok=True)
            (tmp_path / f"task/{thread}/schedstat").write_text(f"999 {waited} 3\n")
        totals.append(waits.total_ns())
    assert totals == [None, 50, 80]


@pytest.mark.slow
def test_the_cpu_time_of_a_node_is_that_of_its_cgroup_or_else_of_its_process_and_unknown_after_its_end(tmp_path):
    code = "import time\nwhile time.process_time() < 0.2: pass\nprint(flush=True)\ninput()"
    with subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        alone, in_cgroup = (NodeProcess(child, child.pid, 1, cgroup) for cgroup in (None, Cgroup(tmp_path)))
        child.stdout.readline()
        used_ns = alone.used_ns()
        child.communicate(b"\n")
    for process in (alone, in_cgroup):
        os.close(process.pidfd)
    assert 0.15e9 < used_ns < 5e9
    assert (alone.used_ns(), in_cgroup.used_ns()) == (None, None)
    (tmp_path / "cpu.stat").write_text("usage_usec 700\nuser_usec 500\n")
    assert in_cgroup.used_ns() == 700_000


def ended_run(cluster, start_cpu_s, load_cpu_s):
    phases = {Phase.START: Use(10, start_cpu_s), Phase.FAULTS: Use(40, load_cpu_s), Phase.DRAIN: Use(10, 0)}
    outcome = Outcome(phases=phases)
    run = CellRun(scenario="kill", configuration="", seed=1, rate=1, outcome=outcome, cluster=cluster)
    return msgspec.json.decode(msgspec.json.encode(run), type=CellRun)


def test_the_use_of_earlier_runs_of_the_same_cluster_replaces_the_estimate():
    cell = Cell("pause", "", "", None, 1, 1, demand=RUN, cluster="small")
    ended = [ended_run("small", 10, 5), ended_run("small", 20, 15), ended_run("large", 90, 90), ended_run("", 1, 1)]
    assert expected_demand(cell, ended) == Demand(cpus=0.2, memory_bytes=GIB, start_cpus=1.5)
    assert expected_demand(replace(cell, cluster="large"), ended).cpus == RUN.cpus
    assert expected_demand(replace(cell, demand=replace(RUN, least_cpus=0.3)), ended).reserved_cpus == 0.3
    assert expected_demand(cell, ended[2:]) == expected_demand(replace(cell, cluster=""), ended) == RUN
    assert expected_demand(cell, [msgspec.structs.replace(ended[0], outcome=Outcome())]) == RUN


@pytest.mark.slow
def test_a_phase_has_the_cpu_time_of_children_that_have_ended_in_it(tmp_path):
    meter = PhaseMeter(time.monotonic())
    subprocess.run([sys.executable, "-c", "import time\nwhile time.process_time() < 0.3: pass"], check=True)
    meter.end(Phase.START)
    (path := tmp_path / "phases.json").write_bytes(msgspec.json.encode(meter.phases))
    assert read_phases(path)[Phase.START].cpu_s >= 0.25
    path.write_text('{"start": 3')
    assert read_phases(path) == read_phases(tmp_path / "missing") == {}


def test_cpu_time_that_leaves_the_process_tree_takes_nothing_from_the_phases(monkeypatch):
    totals_s = iter([1.0, 9.0, 2.0, 5.0])
    monkeypatch.setattr("lab.recording.phases.own_cpu_s", lambda: next(totals_s))
    meter = PhaseMeter(time.monotonic())
    for phase in (Phase.DRAIN, Phase.DRAIN, Phase.JUDGING):
        meter.end(phase)
    assert {phase: use.cpu_s for phase, use in meter.phases.items()} == {Phase.DRAIN: 8.0, Phase.JUDGING: 3.0}
