"""Images from archives and from an engine: both layouts, whiteouts, the cache, and archives that try to get out."""

import gzip
import hashlib
import io
import json
import os
import random
import signal
import subprocess
import sys
import tarfile
import time
from compression import zstd

import psutil
import pytest

from lab.container_spec import Container, Image, Mount, MountKind
from lab.errors import SetupError
from lab.hosts.containers import layers
from lab.hosts.containers.bundle import account_of, refusal_of
from lab.hosts.containers.images import ARCHITECTURE, VARIABLE, MissingImageError, cache_folder, image_file, load_image
from lab.hosts.containers.runtime import Masker
from lab.hosts.containers.storage import Storage
from lab.hosts.processes.node_process import NodeProcess

FOLDER = None


def link(target):
    return tarfile.SYMTYPE, str(target)


def hard_link(target):
    return tarfile.LNKTYPE, str(target)


def tar(*entries):
    """Return a tar file of (name, content) pairs; the content is bytes, FOLDER, or a kind of link with its target."""
    with tarfile.open(fileobj=(data := io.BytesIO()), mode="w") as file:
        for name, content in entries:
            entry = tarfile.TarInfo(name)
            if content is FOLDER:
                entry.type = tarfile.DIRTYPE
                entry.mode = 0o555
            elif isinstance(content, tuple):
                entry.type, entry.linkname = content
            else:
                entry.size = len(content)
            file.addfile(entry, io.BytesIO(content) if isinstance(content, bytes) else None)
    return data.getvalue()


def digest(data):
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def configuration(plain_layers, architecture=ARCHITECTURE, **defaults):
    root = {"diff_ids": [*map(digest, plain_layers)]}
    return json.dumps({"architecture": architecture, "os": "linux", "rootfs": root, "config": defaults}).encode()


def docker_files(*plain_layers, name="bus:1", **options):
    names = [f"{number}/layer.tar" for number in range(len(plain_layers))]
    manifest = json.dumps([{"Config": "c.json", "RepoTags": [name], "Layers": names}]).encode()
    files = {"manifest.json": manifest, "c.json": configuration(plain_layers, **options)}
    return files | dict(zip(names, plain_layers, strict=True))


def oci_files(*plain_layers, compress):
    """Return an index of several platforms, of which one is absent and one is another machine's, and its digest."""
    files = {}

    def blob(content):
        data = content if isinstance(content, bytes) else json.dumps(content).encode()
        files[f"blobs/{digest(data).replace(':', '/')}"] = data
        return {"digest": digest(data)}

    foreign = blob({"config": blob(configuration([], "s390x")), "layers": []})
    own = blob({"config": blob(configuration(plain_layers)), "layers": [blob(compress(one)) for one in plain_layers]})
    index = blob({"manifests": [{"digest": digest(b"not pulled")}, foreign, own]})
    named = index | {"annotations": {"io.containerd.image.name": "docker.io/library/bus:1"}}
    return files | {"index.json": json.dumps({"manifests": [named]}).encode()}, index["digest"]


@pytest.fixture
def folder(tmp_path, monkeypatch):
    (tmp_path / "images").mkdir()
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv(VARIABLE, str(tmp_path / "images"))
    return tmp_path / "images"


def loaded(folder, files, name="bus:1"):
    (folder / "bus.tar").write_bytes(tar(*files.items()))
    return load_image(name)


def files_of(image):
    return {str(path.relative_to(image.root)): path.read_bytes() for path in image.root.rglob("*") if path.is_file()}


LOWER = tar(
    ("a", FOLDER),
    ("a/gone", b"1"),
    ("a/kept", b"2"),
    ("b/old", b"3"),
    ("b/deep/old", b"4"),
    ("c/in", b"5"),
    ("d", b"6"),
)
UPPER = tar(
    ("a/.wh.gone", b""), ("b/deep/early", b"7"), ("b/.wh..wh..opq", b""), ("./b/late", b"8"), ("c", b"9"),
    ("d", FOLDER), ("d/same", hard_link("a/kept")), ("e", b"10"), (".wh.e", b""), ("dev/sda", (tarfile.BLKTYPE, "")),
)  # fmt: skip
MERGED = {"a/kept": b"2", "b/deep/early": b"7", "b/late": b"8", "c": b"9", "d/same": b"2", "e": b"10"}


@pytest.mark.parametrize("name", ["bus:1", "docker.io/library/bus:1", "localhost/bus:1", f"bus:1@{digest(b'')}"])
def test_layers_are_merged_with_their_whiteouts(folder, name):
    defaults = {"Env": ["A=b=c"], "Cmd": ["x"], "Entrypoint": None, "ExposedPorts": {"9/udp": {}, "80/tcp": {}}}
    image = loaded(folder, docker_files(LOWER, UPPER, Healthcheck={"Test": ["NONE"]}, **defaults), name)
    assert files_of(image) == MERGED
    assert not (image.root / "dev" / "sda").exists()
    assert (image.environment, image.command, image.exposed_ports) == ({"A": "b=c"}, ("x",), (80,))
    assert image.health_check == {"Test": ["NONE"]}
    assert cache_folder().stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize("compress", [bytes, gzip.compress, zstd.compress])
@pytest.mark.parametrize("form", ["tar", "tar.gz", "TAR.ZST", "folder"])
def test_the_oci_layout_gives_the_image_of_this_machine(folder, compress, form):
    files, index_digest = oci_files(LOWER, UPPER, compress=compress)
    with tarfile.open(fileobj=io.BytesIO(data := tar(*files.items()))) as archive:
        for entry in archive if form == "folder" else ():
            (path := folder / "bus" / entry.name).parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(files[entry.name])
    if form != "folder":
        (folder / f"bus.{form}").write_bytes({"tar": bytes, "tar.gz": gzip.compress}.get(form, zstd.compress)(data))
    assert files_of(load_image("bus:1")) == MERGED
    assert load_image(f"bus@{index_digest}").id == load_image("bus:1").id
    with pytest.raises(MissingImageError, match="docker save -o"):
        load_image(f"bus:1@{digest(b'another')}")


def test_an_image_is_unpacked_once_and_a_new_one_of_the_same_name_replaces_it(folder):
    first = loaded(folder, docker_files(LOWER))
    (first.root / "mark").touch()
    assert (loaded(folder, docker_files(LOWER)).root / "mark").exists()
    assert files_of(loaded(folder, docker_files(LOWER, UPPER))) == MERGED
    (folder / "older.tar").write_bytes(tar(*docker_files(LOWER).items()))
    with pytest.raises(SetupError, match=r"different images are called bus:1, in .*bus.tar and .*older.tar"):
        load_image("bus:1")


@pytest.mark.slow
@pytest.mark.parametrize(
    "attempt",
    [
        lambda out: [("../../../../../outside/victim", b"x")],
        lambda out: [(f"{out}/victim", b"x")],
        lambda out: [("way", link(out)), ("way/victim", b"x")],
        lambda out: [("way", link("../../../../../outside")), ("way/victim", b"x")],
        lambda out: [("way", link(out / "victim")), ("way", b"x")],
        lambda out: [("way", link(out)), ("way", FOLDER)],
        lambda out: [("way", link(out)), ("way/.wh.victim", b"")],
        lambda out: [("way", link(out)), ("way/.wh..wh..opq", b"")],
        lambda out: [("way", hard_link(out / "victim"))],
        lambda out: [("way", link(out)), ("same", hard_link("way/victim"))],
        lambda out: [("way", link(out / "victim")), ("same", hard_link("way"))],
        lambda out: [("a/b/c", b""), ("a", link(out)), ("a/b/victim", b"x"), ("a/victim", b"x")],
        lambda out: [("loop", link("loop")), ("loop/victim", b"x")],
        lambda out: [(".wh...", b"")],
    ],
)
def test_an_archive_reaches_nothing_outside_of_its_folder(folder, tmp_path, attempt):
    (outside := tmp_path / "outside").mkdir()
    (victim := outside / "victim").write_text("mine")
    before = [path.stat() for path in (outside, victim)]
    try:
        image = loaded(folder, docker_files(tar(*attempt(outside))))
    except SetupError as error:
        assert "bus.tar cannot be unpacked" in str(error)  # noqa: PT017 - a refusal is as good as a confined file
        assert [path.name for path in cache_folder().iterdir()] == ["lock"]
    else:
        assert image_file(image, "/way/victim").is_relative_to(image.root)
    assert [(path.stat().st_ctime_ns, path.stat().st_nlink) for path in (outside, victim)] == [
        (status.st_ctime_ns, status.st_nlink) for status in before
    ]


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        (docker_files(LOWER) | {"0/layer.tar": tar(("other", b""))}, "digest"),
        (docker_files(LOWER) | {"0/layer.tar": gzip.compress(LOWER)[:-30]}, "cannot be unpacked"),
        (docker_files(LOWER) | {"0/layer.tar": link("/etc/passwd")}, "cannot be unpacked"),
        (docker_files(LOWER) | {"0/layer.tar": link("layer.tar")}, "cannot be unpacked"),
        (docker_files(LOWER) | {"c.json": b"[]"}, "Expected `object`"),
        (docker_files(LOWER, Cmd="no list"), r"\$.config.Cmd"),
        (docker_files(LOWER, architecture="s390x"), "is built for linux/s390x"),
        (docker_files(tar(("x" * (2 << 20), b""))), "a header of"),
        (docker_files(tar(*((str(number), b"") for number in range(21)))), "20 files, which is the limit"),
        (docker_files(tar(("large", bytes(4 << 20)))), "which is the limit"),
        ({"bin/sh": b""}, "neither manifest.json nor index.json"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_damaged_or_huge_archive_is_refused_with_the_reason(folder, monkeypatch, files, reason):
    monkeypatch.setattr(layers, "ENTRIES_MAX", 20)
    monkeypatch.setattr(layers, "BYTES_MAX", 3 << 20)
    with pytest.raises(SetupError, match=reason):
        loaded(folder, files)


def test_an_engine_is_asked_only_to_inspect_and_to_save_once(folder, tmp_path, monkeypatch):
    (folder / "saved").write_bytes(tar(*docker_files(LOWER, UPPER).items()))
    engines = {
        "docker": "echo Cannot connect to the Docker daemon >&2; exit 1",
        "podman": f"""case "$*" in
            image*bus:1) echo {"ab" * 32};;
            save*) /bin/cp {folder}/saved "$3";;
            *) echo image not known >&2; exit 125;;
        esac""",
    }
    for name, script in engines.items():
        (tmp_path / name).write_text(f'#!/bin/sh\necho {name} "$1" >> {tmp_path}/calls\n{script}\n')
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv(VARIABLE)
    assert (files_of(load_image("bus:1")), load_image("bus:1").origin) == (MERGED, "podman")
    inspections = ["docker image", "podman image"]
    assert (tmp_path / "calls").read_text().splitlines() == [*inspections, "podman save", *inspections]
    with pytest.raises(
        MissingImageError, match=r"docker says: Cannot connect.*podman says: image not known.*pull other"
    ):
        load_image("other")
    with pytest.raises(SetupError, match="is not a name of an image"):
        load_image("--output=x")


def test_an_engine_saves_one_tag_and_to_its_output_if_it_may_not_write_the_file(folder, tmp_path, monkeypatch):
    (folder / "saved").write_bytes(tar(*docker_files(LOWER, UPPER, name="bus:latest").items()))
    cases = f'image*) echo {"ab" * 32};; "save bus:latest") /bin/cat {folder}/saved;; *) exit 1;;'
    (tmp_path / "docker").write_text(f'#!/bin/sh\ncase "$*" in {cases} esac\n')
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv(VARIABLE)
    assert files_of(load_image("bus")) == MERGED


def test_a_missing_image_is_told_with_what_the_folder_has(folder):
    (folder / "written-by-podman").mkdir()
    with pytest.raises(
        MissingImageError, match=r"has 2.12.1 \(bus.tar\); skipped.*: written-by-podman; .* bus:latest$"
    ):
        loaded(folder, docker_files(LOWER, name="2.12.1"), "bus")


@pytest.mark.slow
def test_podman_runs_outside_of_the_process_that_has_left_a_relay(tmp_path):
    """The variable stands for the user namespace, in which Podman would not find the user's images."""
    (tmp_path / "podman").write_text('#!/bin/sh\necho "${INSIDE:-outside}" "$2"; echo warning >&2; exit "$1"\n')
    (tmp_path / "podman").chmod(0o755)
    script = """if True:
        import os
        from lab.hosts.containers.engines import leave_relay_outside, run_engine
        leave_relay_outside()
        os.environ["INSIDE"] = "inside"
        good, bad = (run_engine(["podman", code, "a 'b"], 60) for code in "01")
        print(good.stdout.strip(), good.stderr.strip(), good.returncode, bad.returncode != 0)
    """
    env = {"PATH": f"{tmp_path}:{os.defpath}"}
    assert subprocess.check_output([sys.executable, "-c", script], env=env) == b"outside a 'b warning 0 True\n"


@pytest.fixture
def image(tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc" / "passwd").write_text("root:x:0:0::/root:/bin/sh\nbus:x:999:998::/bus:/bin/sh\nbroken\n")
    (tmp_path / "etc" / "group").write_text("bus:x:998:\nlogs:x:4:other,bus\n")
    return Image("bus", "", tmp_path, entrypoint=("start",), command=("serve",), volumes=("/data/",))


@pytest.mark.parametrize(
    ("user", "is_root", "expected"),
    [
        ("", True, (0, 0, (), "/root")),
        ("", False, (999, 998, (4,), "/bus")),
        ("bus", True, (999, 998, (4,), "/bus")),
        ("999:logs", True, (999, 4, (), "/bus")),
        ("1001", False, (1001, 0, (), "/")),
    ],
)
def test_the_user_is_looked_up_in_the_image(image, monkeypatch, user, is_root, expected):
    monkeypatch.setattr("lab.hosts.containers.bundle.is_machine_root", lambda: is_root)
    account = account_of(Container(image, user=user))
    assert (account.uid, account.gid, account.groups, account.home) == expected


def test_what_a_container_sets_replaces_the_defaults_of_its_image(image):
    assert Container(image).argv == ("start", "serve")
    assert Container(image, command=("-v",)).argv == ("start", "-v")
    assert Container(image, entrypoint=("sh",)).argv == ("sh",)
    assert Container(image, entrypoint=("",), command=("sh",)).argv == ("sh",)
    inner = Mount(MountKind.TMPFS, "/data/tmp")
    data = Mount(MountKind.BIND, "/data", "/srv")
    assert Container(image, mounts=(inner, data)).all_mounts == (data, inner)


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"cap_add": ("ipc_lock", "CAP_CHOWN"), "ulimits": {"memlock": (-1, -1)}, "stop_signal": "INT"}, ""),
        ({"entrypoint": ()}, "it has no command"),
        ({"user": "bus:none"}, "its image has no group none"),
        ({"cap_add": ("SYS_ADMIN",)}, "it asks for the capability SYS_ADMIN"),
        ({"ulimits": {"many": (1, 1)}}, "its ulimit many is unknown"),
        ({"sysctls": {"vm.swappiness": "1"}}, "its sysctl vm.swappiness would change the whole machine"),
        ({"stop_signal": "SIGNONE"}, "its stop signal SIGNONE is unknown"),
        ({"mounts": (Mount(MountKind.VOLUME, "/a/.."),)}, "it mounts something over its root folder"),
        ({"mounts": (Mount(MountKind.BIND, "/host", "/"),)}, "it mounts /, which belongs to the machine"),
    ],
)
def test_what_cannot_run_is_refused_by_name(image, options, reason):
    assert refusal_of(Container(image, **options)) == reason


def test_a_mounted_socket_or_pipe_is_refused(image, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    for name in ("pipe", "absent.sock"):
        mount = Mount(MountKind.BIND, "/x", str(tmp_path / name))
        assert refusal_of(Container(image, mounts=(mount,))).endswith("which is a socket or a device")


@pytest.mark.parametrize("seed", range(20))
def test_secrets_are_masked_wherever_the_output_is_divided(seed):
    rng = random.Random(seed)
    masker = Masker(["pass", "password", "a.a", ""])
    text = b"a pass, a password, ppass, a.a.a, aba, pas"
    written = b""
    while text:
        size = rng.randint(1, 6)
        written = written + masker.masked(text[:size])
        text = text[size:]
    assert written + masker.masked(b"") == b"a ***, a ***, p***, ***.a, aba, pas"


@pytest.mark.parametrize(
    ("inner", "working_folder", "is_copied"),
    [
        ("/conf/new", "", True),
        ("/link/new", "", True),
        ("/other", "/conf/new", True),
        ("/conf/old", "/conf", False),
        ("/configuration", "", False),
    ],
)
def test_a_read_only_folder_is_copied_if_the_runtime_would_create_a_mount_point_in_it(
    image, tmp_path, monkeypatch, inner, working_folder, is_copied
):
    monkeypatch.setattr("lab.hosts.containers.storage.mount", lambda *arguments: None)
    (users := tmp_path / "users").joinpath("old").mkdir(parents=True)
    (image.root / "link").symlink_to("/conf")
    mounts = Mount(MountKind.BIND, "/conf", str(users), True), Mount(MountKind.TMPFS, inner)
    container = Container(image, mounts=mounts, working_folder=working_folder)
    source = Storage(tmp_path / "private", tmp_path / "store", lambda: None).prepare(container, lambda one: None)[
        "/conf"
    ]
    assert (source != users, os.listdir(source)) == (is_copied, ["old"])


@pytest.mark.parametrize("wrapper", ["setsid", "timeout 1h"])
def test_signals_without_cgroups_reach_a_program_behind_a_wrapper(wrapper):
    script = f"{wrapper} sh -c 'echo $$; exec sleep 20'; true"
    with subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE, start_new_session=True) as first:
        program = psutil.Process(int(first.stdout.readline()))
        process = NodeProcess(first, first.pid, 1, None, is_program=True)
        os.close(process.pidfd)
        try:
            for number in (signal.SIGSTOP, signal.SIGCONT):
                process.send(number)
                deadline = time.monotonic() + 10
                while (program.status() == psutil.STATUS_STOPPED) != (number is signal.SIGSTOP):
                    assert time.monotonic() < deadline
        finally:
            process.send(signal.SIGKILL)
        assert first.communicate(timeout=10) == (b"", None)  # the pipe ends only with its last writer


def test_a_pause_without_cgroups_reaches_a_server_in_its_own_process_group():
    script = "setsid sh -c 'echo $$; exec sleep 60' & wait"
    with (
        subprocess.Popen(["true"]) as runtime,
        subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE, start_new_session=True) as init,
    ):
        server = psutil.Process(int(init.stdout.readline()))
        process = NodeProcess(runtime, init.pid, 1, None)
        try:
            process.send(signal.SIGSTOP)
            deadline = time.monotonic() + 10
            while server.status() != psutil.STATUS_STOPPED:
                assert time.monotonic() < deadline
                time.sleep(0.01)
        finally:
            os.close(process.pidfd)
            server.kill()
            init.kill()
