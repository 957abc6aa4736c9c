"""`lab fetch` with a program in the place of Go: progress, the list, and what an interrupted download leaves."""

import json
import os
import signal
import subprocess
import sys
from unittest.mock import Mock

import psutil
import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.show import Live, Plain
from lab.systems import servers
from lab.systems.downloads import client_libraries
from lab.systems.downloads.downloading import cache_root, fill_cache, remove_abandoned_downloads, reporting_to, run_tool

BUILDS = 'echo "go: downloading $3"; mkdir "$GOBIN"; head -c 2000000 /dev/zero > "$GOBIN/nats-server"'
HANGS = 'mkdir "$GOBIN"; touch "$GOBIN/half" "$TMPDIR/work"; sleep 600 & echo $$ $! > "$BEGUN"; wait'


@pytest.fixture
def go(tmp_path, monkeypatch):
    """Return the function that gives `go` its script, on a machine with an empty cache."""
    for name in ("bin", "tmp"):
        (tmp_path / name).mkdir()
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))

    def write(script):
        (tmp_path / "bin/go").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "bin/go").chmod(0o755)

    return write


def fetch(*words):
    return CliRunner().invoke(main, ["fetch", *words])


def test_a_server_is_downloaded_once_and_listed(go):
    assert "has no server" in fetch().stdout
    go(BUILDS)
    assert fetch("nats", "2.15.3").stdout == f"nats 2.15.3 is in {cache_root()}/nats/2.15.3\n"
    assert fetch("nats", "2.9.25").exit_code == 0
    go("exit 1")
    assert fetch("nats", "").exit_code == 0, "the default version is there; a make target passes an empty one"
    listed = json.loads(fetch("--json").stdout)
    assert [(one["version"], one["megabytes"]) for one in listed] == [("2.9.25", 2), ("2.15.3", 2)]
    assert "nats      2.15.3       2 MB  client, server" in fetch().stdout


def test_redis_is_fetched_as_itself_although_it_is_also_a_name_for_valkey(go, monkeypatch):
    monkeypatch.setattr(servers, "has_client_library", lambda system: True)
    for system in ("redis", "valkey"):
        (cache_root() / system / "7.2.11").mkdir(parents=True)
    assert json.loads(fetch("redis", "7.2.11", "--json").stdout)["system"] == "redis"


@pytest.mark.parametrize(("kind", "last"), [(Live, ["sh is working (step 2)"]), (Plain, [])])
def test_only_a_live_line_follows_a_tool_and_never_shows_its_output(tmp_path, kind, last):
    show = Mock(spec=kind)
    with reporting_to(show):
        run_tool(["sh", "-c", "echo one; echo two >&2"], "a shell", tmp_path)
    assert [call.args[0] for call in show.method_calls][-1:] == last


@pytest.mark.parametrize(
    ("words", "code", "reason"),
    [
        (["nats", "9.9.9"], 4, "go could not download it: unknown revision"),
        (["nats", "../x"], 2, "is not a version of nats"),
        (["rocketmq", "../x"], 2, "is not a version of rocketmq"),
        (["nats", "--part", "proxy"], 2, "--part is for rocketmq"),
        (["pulsar"], 2, "'kafka', 'nats', 'rabbitmq', 'rocketmq', 'valkey'"),
    ],
)
def test_a_refusal_says_why_and_leaves_nothing(go, words, code, reason):
    go('mkdir "$GOBIN"; echo unknown revision; exit 1')
    result = fetch(*words)
    assert (result.exit_code, reason in result.stderr) == (code, True), result.stderr
    assert list(cache_root().glob("*")) == []


@pytest.mark.parametrize(
    ("version", "reason"), [("2.10.4", "nearest releases are 2.9.2, 2.10.1, 2.10.3, 2.11.0"), ("2.10.3", "no space")]
)
def test_a_release_that_does_not_exist_gets_the_nearest_ones(go, monkeypatch, version, reason):
    go("echo no space; exit 1")
    monkeypatch.setattr(
        servers.ShippedDownload, "published", lambda *_: ["2.9.1", "2.9.2", "2.10.1", "2.10.3", "2.11.0"]
    )
    assert reason in " ".join(fetch("nats", version).stderr.split())


def test_an_interrupt_during_the_start_of_a_tool_ends_the_tool(tmp_path, monkeypatch):
    started = []

    class InterruptedStart(subprocess.Popen):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            started.append(self)
            signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(subprocess, "Popen", InterruptedStart)
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job inherits SIG_IGN
    try:
        with pytest.raises(KeyboardInterrupt):
            run_tool(["sleep", "600"], "coreutils", tmp_path)
        assert started[0].wait(30) == -signal.SIGKILL
    finally:
        signal.signal(signal.SIGINT, previous)
        started[0].kill()


@pytest.mark.slow
@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_download_leaves_nothing(go, tmp_path, monkeypatch, ending):
    go(HANGS)
    os.mkfifo(tmp_path / "begun")
    monkeypatch.setenv("BEGUN", str(tmp_path / "begun"))
    with subprocess.Popen(
        [sys.executable, "-m", "lab", "fetch", "nats"],
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # a background job inherits SIG_IGN
    ) as lab:
        tools = [psutil.Process(int(pid)) for pid in (tmp_path / "begun").read_text().split()]
        lab.send_signal(ending)
    assert lab.returncode != 0
    if ending == signal.SIGKILL:  # no process can clean up after that; the next call does
        for tool in tools:
            tool.kill()
        assert "has no server" in fetch().stdout
    _, running = psutil.wait_procs(tools, timeout=30)
    assert [tool for tool in running if tool.status() != psutil.STATUS_ZOMBIE] == []
    assert [*cache_root().iterdir(), *(tmp_path / "tmp").iterdir()] == []


@pytest.mark.usefixtures("go")
def test_a_download_under_way_is_not_taken_for_abandoned():
    def download(scratch):
        (scratch / "server").mkdir()
        remove_abandoned_downloads()

    fill_cache(cache_root() / "nats/1.0", download)
    assert (cache_root() / "nats/1.0").is_dir()


@pytest.mark.parametrize(("has_pip", "words"), [(True, ["-m", "pip", "install"]), (False, ["install", "--python"])])
def test_a_missing_client_library_is_installed_beside_the_lab(go, monkeypatch, has_pip, words):
    (cache_root() / "nats/2.15.3").mkdir(parents=True)
    commands = []
    monkeypatch.setattr(client_libraries, "run_tool", lambda argv, *_: commands.append(" ".join(argv)))
    monkeypatch.setattr(servers.importlib.util, "find_spec", lambda name: (name == "pip" and has_pip) or None)
    servers.download("nats")
    (command,) = commands
    assert all(part in command for part in (" ".join(words), sys.executable, "nats-py>="))
