"""The kernel's counters are read from the files of both versions of cgroups."""

import pytest

from checkers.history.machine_events import CpuReading, MemoryKill
from lab.cluster.kernel.machine_counters import MemoryKills, cpu_reading

FILES = {
    1: {
        "proc/self/cgroup": "3:cpu,memory:/pod/lab",
        "proc/self/mounts": "cgroup {root}/tree cgroup rw,cpu,memory 0 0",
        "tree/pod/cpu.cfs_quota_us": "50000",
        "tree/pod/cpu.cfs_period_us": "100000",
        "tree/pod/memory.limit_in_bytes": "419430400",
        "tree/pod/lab/cpu.cfs_quota_us": "-1",
        "tree/pod/lab/cpu.cfs_period_us": "100000",
        "tree/pod/lab/memory.limit_in_bytes": "9223372036854771712",
    },
    2: {
        "proc/self/cgroup": "0::/pod/lab",
        "proc/self/mounts": "cgroup2 {root}/tree cgroup2 rw 0 0",
        "tree/pod/cpu.max": "50000 100000",
        "tree/pod/memory.max": "419430400",
        "tree/pod/lab/cpu.max": "max 100000",
        "tree/pod/lab/memory.max": "max",
    },
}
COMMON = {
    "proc/pressure/cpu": "some avg10=1.00 avg60=1.00 avg300=1.00 total=7\nfull avg10=0.00 total=0",
    "tree/pod/cpu.stat": "nr_periods 50\nnr_throttled 20",
    "tree/pod/lab/cpu.stat": "nr_periods 0\nnr_throttled 0",
}


def process_in(root, version):
    for name, text in (FILES[version] | COMMON).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text.format(root=root) + "\n")
    return root / "proc/self"


@pytest.mark.parametrize("version", FILES)
def test_the_quota_of_an_outer_cgroup_counts(tmp_path, version):
    assert cpu_reading(process_in(tmp_path, version)) == CpuReading(7000, 2 * 10**9, 0.5)


def test_a_kernel_may_report_nothing(tmp_path):
    assert cpu_reading(tmp_path / "self") == CpuReading()
    assert MemoryKills(tmp_path / "self").kill_of("a", 1, is_counted_in_cgroup=True) is None


@pytest.mark.parametrize(("version", "name"), [(1, "memory.oom_control"), (2, "memory.events")])
def test_each_recent_kill_in_the_cgroup_explains_one_exit(tmp_path, version, name):
    process = process_in(tmp_path, version)
    counter = tmp_path / "tree/pod/lab" / name
    counter.write_text("oom_kill 4\n")
    kills = MemoryKills(process)

    def kill():
        return kills.kill_of("a", 1, is_counted_in_cgroup=True)

    (tmp_path / "proc/vmstat").write_text("oom_kill 9\n")
    assert kill() is None
    counter.write_text("oom_kill 5\n")
    kills.expire()
    assert [kill(), kill()] == [MemoryKill("a", 1, 400, is_cgroup_limit=True), None]
    counter.write_text("oom_kill 6\n")
    kills.expire()
    kills.expire()
    assert kill() is None
