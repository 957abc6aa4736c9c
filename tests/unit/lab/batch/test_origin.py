"""The origin of figures names the code, and tells the measurement's own work from that of other processes."""

import subprocess
import sys

import pytest

from lab.batch import origin as module
from lab.batch.machine_load import CpuBudget, MachineLoad
from lab.batch.origin import Origin, OriginMeter, present_origin, render_origins
from lab.version import UNKNOWN, VERSION

WORK_S = 0.2
WORKER = f"import time\nwhile time.process_time() < {WORK_S}: pass\nprint(flush=True)\ninput()"


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports the times of ended children")
def test_a_child_counts_as_own_work_whether_it_runs_or_has_ended():
    before_s = module._own_cpu_s()
    with subprocess.Popen([sys.executable, "-c", WORKER], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        child.stdout.readline()
        running_s = module._own_cpu_s()
        child.communicate(b"\n")
    assert min(running_s, module._own_cpu_s()) - before_s > WORK_S * 0.8


@pytest.mark.parametrize(("own_s", "expected"), [(19.0, (True, 0.1)), (5.0, (False, 1.5))])
def test_only_the_work_of_other_processes_makes_a_machine_busy(monkeypatch, own_s, expected):
    loads = iter(MachineLoad({"machine": CpuBudget(2, used_s)}, 0) for used_s in (100.0, 120.0))
    monkeypatch.setattr(module, "machine_load", loads.__next__)
    monkeypatch.setattr(module, "_own_cpu_s", iter((1.0, 1.0 + own_s)).__next__)
    monkeypatch.setattr(module, "monotonic", iter((0.0, 10.0)).__next__)
    origin = OriginMeter().origin()
    assert (origin.is_quiet, origin.other_cpus) == expected


@pytest.mark.parametrize(
    ("is_checkout", "commit", "expected"),
    [
        (True, "abc+", "with commit abc with uncommitted changes on"),
        (False, "abc", f"with brokerlab {VERSION} (commit abc) on"),
        (False, UNKNOWN, f"with brokerlab {VERSION} on"),
    ],
)
def test_the_release_is_named_outside_of_a_checkout(monkeypatch, tmp_path, is_checkout, commit, expected):
    if is_checkout:
        (tmp_path / ".git").mkdir()
    monkeypatch.setattr(module, "ROOT", tmp_path)
    monkeypatch.setattr(module, "commit", lambda: commit)
    assert expected in render_origins([present_origin()])


def test_neither_a_busy_nor_an_unrecorded_measurement_hides_among_quiet_ones():
    quiet = Origin(commit="abc", date="2027-01-02", machine="2 CPUs", is_quiet=True, other_cpus=0.04)
    busy = Origin(release="0.8.0", date="2027-01-01", machine="2 CPUs", is_quiet=False, other_cpus=1.5)
    assert render_origins([quiet, quiet]).endswith("Load: quiet (other processes used 0.0 CPUs).")
    assert render_origins([quiet, busy, None]) == (
        "Measured with commit abc, brokerlab 0.8.0, an unrecorded version on 2027-01-01 to 2027-01-02. "
        "Machine: 2 CPUs. Load: quiet in 1 of 3 measurements (other processes used 0.0 CPUs); "
        "busy in 1 of 3 measurements (other processes used 1.5 CPUs); not recorded in 1 of 3 measurements."
    )
    assert render_origins([None]) == "The origin of these figures was not recorded."
