"""Containers under the supervisor: what they get from the runtime, and that faults reach them."""

import asyncio
import json
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from lab.container_spec import HOST_GATEWAY, Container, Endpoint, Mount, MountKind
from lab.errors import SetupError
from lab.hosts.containers.images import VARIABLE, load_image
from lab.hosts.kernel.netns import is_machine_root
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.manifest import start_ticks
from lab.hosts.networking.hosts import Hosts
from lab.hosts.processes.supervisor import Supervisor
from lab.hosts.storage.disks import FileSystem
from lab.infrastructure import NodeSpec
from lab.recording.rundir import RunDir
from lab.stages.draining import store_evidence
from lab.stages.tested_cluster.store_disks import StoreDisks
from nemesis.world import DiskFailure, InjectorError, PortState
from tests.live.conftest import READY_S
from tests.live.leftovers import ROOT, eventually
from tests.stand_in_images import build

pytestmark = pytest.mark.live("containers")

PORT = 80
USERS_MACHINE = "192.0.2.9"  # the hosts have no way out of the lab, so any other address stands for it
SERVER = f"exec nc -ll -p {PORT} -e hostname"
"""Answers each connection with the container's host name."""
DATA = Mount(MountKind.VOLUME, "/data", "data")
NODE = "node-1"


@pytest.fixture(autouse=True)
def images(monkeypatch):
    try:
        monkeypatch.setenv(VARIABLE, str(build("busybox")))
    except SetupError as error:
        pytest.skip(f"this machine lacks the stand-in image: {error}")


def spec_of(folder, name=NODE, script=SERVER, **options):
    container = Container(load_image("busybox"), command=("sh", "-c", script), **options)
    folder = folder / "nodes" / name
    return NodeSpec(name, name, (), PORT, folder, b"?", store=folder / "store", container=container)


async def start(cluster, name=NODE, script=SERVER, **options):
    await cluster.supervisor.spawn(spec_of(cluster.folder, name, script, **options))
    await cluster.supervisor.ready(name, READY_S)


async def restart(cluster, name=NODE):
    await cluster.supervisor.start(name)
    await cluster.supervisor.ready(name, READY_S)


async def shell(cluster, script, name=NODE):
    """Return the output of a script that must succeed in the container."""
    completed = await cluster.supervisor.run_in(name, ("sh", "-ec", script), READY_S)
    assert completed.code == 0, completed.output
    return completed.output.strip()


def with_disks(story, *, fails):
    """Return a story that gives two nodes their disks, and hands these to `story` as its second argument."""

    async def whole(cluster):
        parts = RunDir(cluster.folder), cluster.parent_thread, cluster.supervisor
        stores = StoreDisks(*parts, FileSystem.EXT4, fails=fails)
        await stores.open([NODE, "node-2"])
        try:
            await story(cluster, stores)
        finally:
            if stores.failing is not None:
                await stores.failing.let_go()
            await cluster.supervisor.stop()
            await stores.close()

    return whole


def answer_in(hosts, host, address):
    """Return what a server says to a thread that has entered a host."""

    def ask():
        with socket.create_connection(address, timeout=READY_S) as link:
            return link.recv(100).decode().strip()

    with ThreadPoolExecutor(1, initializer=hosts.enter, initargs=(host,)) as thread:
        return thread.submit(ask).result()


@pytest.mark.parametrize("use_cgroups", [True, False])
def test_a_container_is_paused_killed_and_started_again_with_its_files(with_cluster, use_cgroups):
    async def story(cluster):
        supervisor = cluster.supervisor
        await start(cluster, script=f"setsid sleep 999 & {SERVER}", mounts=(DATA, Mount(MountKind.TMPFS, "/memory")))
        first = supervisor.pid(NODE)
        assert psutil.Process(first).cmdline()[0] == "nc", "the lab acts on the service itself"
        child = min(psutil.Process(first).children(), key=psutil.Process.create_time).pid
        await shell(cluster, "touch /in-layer /data/in-volume /memory/in-tmpfs; rm /seeded/first.txt")
        await supervisor.pause(NODE)
        assert await supervisor.stopped(NODE)
        assert await supervisor.port(NODE, 0.1) is PortState.SILENT
        await supervisor.kill(NODE, "f1")
        assert (supervisor.ending(NODE), supervisor.exits[-1].expected) == ("SIGKILL", True)
        assert (await supervisor.gone(first), start_ticks(child)) == (True, None)
        with pytest.raises(InjectorError, match="is not running"):
            await supervisor.run_in(NODE, ("true",), READY_S)
        await restart(cluster)
        listing = "find /in-layer /data /memory /seeded -type f 2>/dev/null || true"
        assert (await shell(cluster, listing)).split() == ["/in-layer", "/data/in-volume"]
        await supervisor.destroy(NODE, "f2")
        assert await supervisor.store_gone(NODE)
        await restart(cluster)
        assert await shell(cluster, listing) == "/seeded/first.txt"

    with_cluster(story, use_cgroups=use_cgroups)


def test_a_container_gets_what_its_description_says(with_cluster, monkeypatch):
    monkeypatch.delattr("os.memfd_create", raising=False)  # as in conda-forge's Python

    async def story(cluster):
        mounts = (Mount(MountKind.VOLUME, "/seeded"), Mount(MountKind.CONTENT, "/new/a.conf", "", True, content=b"x=1"))
        await start(
            cluster, script=f"trap 'exit 7' USR1; nc -ll -s 127.0.0.1 -p 81 -e true & ({SERVER}) & wait",
            user="service", host_name="one.example", working_folder="/seeded", environment={"A": "b c"}, mounts=mounts,
            ulimits={"nofile": (500, 600)}, sysctls={"net.core.somaxconn": "77"}, extra_hosts={"far": "192.0.2.7"},
            stop_signal="SIGUSR1", read_only=True,
        )  # fmt: skip
        questions = {
            "id -un": "service",
            "echo $HOME $A $PWD": "/home/service b c /seeded",
            "hostname -i": cluster.hosts.address(NODE),
            "grep far /etc/hosts": "192.0.2.7 far",
            "echo more >> first.txt; wc -l < first.txt": "2",
            "cat /new/a.conf; echo": "x=1",
            "echo $(ulimit -Sn) $(ulimit -Hn) $(cat /proc/sys/net/core/somaxconn)": "500 600 77",
            "touch /tmp/a 2>&1 || true": "touch: /tmp/a: Read-only file system",
            "ls /etc/deleted-later 2>/dev/null || echo deleted": "deleted",
        }
        assert (await shell(cluster, "\n".join(questions))).splitlines() == list(questions.values())
        assert cluster.supervisor.listening_ports(NODE) == [PORT]
        assert (await cluster.supervisor.run_in(NODE, ("sh", "-c", "exit 3"), READY_S)).code == 3
        assert (await cluster.supervisor.run_in(NODE, ("sleep", "998"), 0.2)).code is None
        assert "998" not in await shell(cluster, "ps -o args | grep ^sleep || true")
        await cluster.supervisor.terminate(NODE, READY_S)
        assert (cluster.supervisor.exits[-1].code, cluster.supervisor.exits[-1].expected) == (7, True)

    with_cluster(story)


def test_a_command_that_the_image_lacks_is_an_exit_with_its_reason(with_cluster):
    async def story(cluster):
        await cluster.supervisor.spawn(spec_of(cluster.folder, entrypoint=("no-such-program",)))
        assert not (await cluster.supervisor.wait_exit(NODE, READY_S)).expected
        assert "no-such-program" in (cluster.folder / "nodes" / NODE / "stderr").read_text()
        with pytest.raises(InjectorError, match="its image has no user nobody-knows"):
            await cluster.supervisor.spawn(spec_of(cluster.folder, user="nobody-knows"))

    with_cluster(story)


def test_the_users_folders_stay_as_they_are_and_a_job_prepares_the_copies(with_cluster, tmp_path):
    (own := tmp_path / "own, with: signs").mkdir()
    (own / "old").write_text("old\n")
    before = (own / "old").stat()
    shared = (Mount(MountKind.BIND, "/own", str(own)), Mount(MountKind.BIND, "/new", str(tmp_path / "new")), DATA)

    async def story(cluster):
        job = "echo job >> /own/old; touch /new/a; echo key > /data/key; chmod 600 /own/old"
        await cluster.supervisor.spawn(spec_of(cluster.folder, "node-3", job, mounts=shared))
        assert (await cluster.supervisor.wait_exit("node-3", READY_S)).code == 0
        await start(cluster, mounts=shared)
        assert await shell(cluster, "stat -c %a /new") == "755", "as Docker makes a missing source"
        assert (await shell(cluster, "cat /own/old /data/key; ls /new; rm /own/old")).split() == [
            "old",
            "job",
            "key",
            "a",
        ]
        await start(cluster, "node-2", mounts=(Mount(MountKind.BIND, "/all", str(tmp_path), read_only=True),))
        assert "Read-only" in await shell(cluster, "rm /all/own*/old 2>&1 || true", "node-2")

    with_cluster(story)
    assert ((own / "old").read_text(), (own / "old").stat().st_ctime_ns) == ("old\n", before.st_ctime_ns)
    assert not (tmp_path / "new").exists()


def test_names_fixed_addresses_and_published_ports_work_after_a_restart_and_meet_partitions(
    with_cluster, hosts, tmp_path
):
    taken = hosts.address("client-1")
    endpoints = {
        NODE: Endpoint(("first", "both"), "172.28.0.5", {8080: PORT}),
        "node-2": Endpoint(("both",), taken),
        "node-3": Endpoint(),
    }
    hosts.set_endpoints(endpoints, tmp_path)
    assert len({*map(hosts.address, hosts.names())}) == 4

    async def story(cluster):
        await start(cluster)
        await start(cluster, "node-2")
        await cluster.supervisor.kill(NODE, "f1")
        await restart(cluster)
        for address in (("first", PORT), ("172.28.0.5", PORT), ("localhost", 8080), (USERS_MACHINE, 8080)):
            assert answer_in(hosts, "client-1", address) == NODE
        assert (await shell(cluster, f"nc first {PORT}; nc {HOST_GATEWAY} 8080", "node-2")).split() == [NODE, NODE]
        assert {"172.28.0.5", taken} <= {*(await shell(cluster, "nslookup both")).split()}
        assert "NXDOMAIN" in await shell(cluster, "nslookup unknown || true")
        assert await shell(cluster, "nc 127.0.0.1 8080 2>/dev/null || echo refused", "node-2") == "refused"
        await cluster.network.cut("f2", frozenset({("client-1", NODE)}))
        with hosts.run_inside("client-1"), pytest.raises(TimeoutError):
            socket.create_connection(("127.0.0.1", 8080), timeout=0.1)

    with_cluster(story)
    assert "first" not in Path("/etc/hosts").read_text().split()


@pytest.mark.live("loop-ext4")
@pytest.mark.parametrize("fails", [False, pytest.param(True, marks=pytest.mark.live("fuse"))], ids=["plain", "failing"])
def test_a_kill_syncs_nothing_so_a_later_power_cut_loses_what_was_not_synced(with_cluster, tmp_path, fails):
    (tmp_path / "own").mkdir()
    (tmp_path / "own" / "old").write_text("old")
    places = "/tmp /data /own"

    async def story(cluster, stores):
        async def kept(name):
            return (await shell(cluster, f"for at in {places}; do cat $at/{name} 2>/dev/null || true; done")).split()

        await start(cluster, mounts=(DATA, Mount(MountKind.BIND, "/own", str(tmp_path / "own"))))
        await start(cluster, "node-2")  # its runtime has a copy of all mounts, which must not keep the disk in use
        await shell(cluster, f"for at in {places}; do echo $at | dd of=$at/synced conv=fsync; sync $at; done")
        await shell(cluster, f"for at in {places}; do echo $at > $at/unsynced; done")
        await cluster.supervisor.kill(NODE, "f1")
        await restart(cluster)
        assert await kept("unsynced") == places.split()
        await stores.power.arm(NODE)
        await stores.power.lose_power(NODE, "f2")
        canaries = await stores.power.canaries(NODE)
        assert (canaries.synced, canaries.unsynced) == (True, False)
        await restart(cluster)
        assert (await kept("synced"), await kept("unsynced"), await kept("old")) == (places.split(), [], ["old"])

    with_cluster(with_disks(story, fails=fails))


@pytest.mark.live("loop-ext4", "fuse")
def test_a_failing_disk_reaches_the_layer_and_the_volumes_of_another_user(with_cluster):
    async def story(cluster, stores):
        await start(cluster, user="service", mounts=(Mount(MountKind.VOLUME, "/home/service"),))
        changes = (
            "mkdir /tmp/a ~/a; mkfifo /tmp/a/fifo; mv /seeded/first.txt /tmp/a; stat -c %U ~/a /tmp/a/*; ls /seeded"
        )
        assert (await shell(cluster, changes)).split() == ["service"] * 3
        writes = "for at in /tmp ~; do (echo 1 > $at/a/file) 2>/dev/null && echo written || echo failed; done"
        await stores.failing.trouble(NODE, "f1", DiskFailure.FAIL_WRITES, 0.0)
        assert (await shell(cluster, writes)).split() == ["failed"] * 2
        await stores.failing.mend(NODE, "f1")
        await shell(cluster, "dd if=/dev/zero of=/tmp/large bs=4k count=64 conv=fsync")
        await stores.failing.trouble(NODE, "f4", DiskFailure.FULL, 0.0)
        await shell(cluster, "truncate -s 0 /tmp/large; sync /tmp/large")
        assert (await stores.failing.look(NODE, READY_S)).error == "ENOSPC", "although the node has made room"
        await stores.failing.mend(NODE, "f4")
        await stores.failing.trouble(NODE, "f2", DiskFailure.HUNG, 0.0)
        await cluster.supervisor.kill(NODE, "f3")
        await cluster.supervisor.start(NODE)
        await stores.failing.mend(NODE, "f2")
        await cluster.supervisor.ready(NODE, READY_S)
        assert (await shell(cluster, f"{writes}; ls /seeded")).split() == ["written"] * 2

    with_cluster(with_disks(story, fails=True))


@pytest.mark.parametrize("has_disks", [False, pytest.param(True, marks=pytest.mark.live("loop-ext4"))])
def test_a_password_reaches_no_file_of_the_run(with_cluster, tmp_path, has_disks):
    password = "correct-horse"

    def files_with_password():
        return [path for path in tmp_path.rglob("*") if path.is_file() and password.encode() in path.read_bytes()]

    async def story(cluster, _stores=None):
        script = f"echo pass=$PASS | tee /written /data/written > /dev/stderr; {SERVER}"
        await start(cluster, script=script, environment={"PASS": password}, secrets=(password,), mounts=(DATA,))
        assert await shell(cluster, "cat /written") == f"pass={password}"
        assert files_with_password() == []

    with_cluster(with_disks(story, fails=False) if has_disks else story)
    assert files_with_password() == []
    assert (tmp_path / "nodes" / NODE / "stderr").read_text() == "pass=***\n"


@pytest.mark.parametrize(
    ("script", "is_readable", "holders", "how"),
    [
        ("echo 0123abcd/1 > /data/log", False, [NODE], "were looked for in the files"),
        ("echo 0123abcd/1 > /memory/log", True, [], "in the tmpfs mount /memory of node-1"),
        ("echo compressed > /data/log", True, [NODE], "could still be read after all containers were restarted"),
        ("echo started > /log", False, [], "so they were in memory"),
    ],
)
def test_messages_count_as_stored_only_if_they_are_on_the_disk(
    with_cluster, monkeypatch, script, is_readable, holders, how
):
    async def story(cluster):
        async def read(*_):
            assert cluster.supervisor.incarnation(NODE) == 2
            return is_readable

        monkeypatch.setattr(store_evidence, "_is_readable", read)
        await start(cluster, script=f"{script}; {SERVER}", mounts=(DATA, Mount(MountKind.TMPFS, "/memory")))
        tested = SimpleNamespace(
            supervisor=cluster.supervisor,
            running_nodes=cluster.supervisor.running_pids,
            topology=SimpleNamespace(nodes=[NODE], group_of=lambda node: "group"),
            system=SimpleNamespace(
                abilities=SimpleNamespace(calls=None),
                store_of=lambda node: cluster.parent_thread.view(cluster.supervisor.spec(node).store),
            ),
        )
        return await store_evidence.store_evidence(tested, "0123abcd")

    evidence = with_cluster(story)
    assert evidence["with_messages"] == holders
    assert how in evidence["how"]


async def _serve_until_killed(folder, use_cgroups):
    """The lab of the next test, in a process of its own. Its second container is paused."""
    supervisor = Supervisor(Hosts.build([NODE, "node-2"]), ParentThread(), use_cgroups=use_cgroups)
    cluster = SimpleNamespace(supervisor=supervisor, folder=folder)
    change_of_user = '[ "$(id -u)" = 0 ] && set -- /usr/bin/setpriv --reuid 999'  # this clears the death signal
    for name in (NODE, "node-2"):
        await start(cluster, name, f'{change_of_user}; exec "$@" sh -c "setsid sleep 999 & {SERVER}"')
    await supervisor.kill(NODE, "f1")
    await restart(cluster)
    user = await shell(cluster, "touch /seeded/a; id -un")
    await supervisor.pause("node-2")
    report = {"pids": list(supervisor.running_pids().values()), "user": user, "cgroup": str(supervisor.cgroups.folder)}
    sys.stdout.write(f"{json.dumps(report)}\n")
    sys.stdout.flush()
    await asyncio.Event().wait()


@pytest.mark.parametrize("way", ["root", pytest.param("without-root", marks=pytest.mark.live("userns"))])
def test_nothing_is_left_of_a_killed_lab(tmp_path, way):
    prefix = () if way == "root" else ("unshare", "--user", "--map-root-user", "--net", "--mount")
    argv = [*prefix, sys.executable, "-m", __name__, str(tmp_path), way]
    with subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.PIPE) as lab:
        try:
            report = json.loads(lab.stdout.readline())
            processes = psutil.Process(lab.pid).children(recursive=True)
        finally:
            lab.kill()
    assert {*report["pids"]} < {process.pid for process in processes}
    assert report["user"] == ("root" if way == "root" and is_machine_root() else "service")
    eventually(lambda: not any(start_ticks(process.pid) for process in processes))
    eventually(lambda: not Path(report["cgroup"]).exists())
    assert {path.name for path in tmp_path.rglob("*") if not path.is_dir()} == {"stderr"}


if __name__ == "__main__":
    asyncio.run(_serve_until_killed(Path(sys.argv[1]), use_cgroups=sys.argv[2] == "root"))
