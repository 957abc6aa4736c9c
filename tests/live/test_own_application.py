"""Tests that users write for their own programs. `make test-all` runs them from a built wheel, in an environment that
has nothing else of ours."""

import os
import re
import signal
import subprocess
import sys
import venv
from pathlib import Path

import psutil
import pytest

from nodes import compiled
from tests.examples import THOROUGH
from tests.interop.conftest import release_or_skip
from tests.interop.golang import go_for
from tests.live.judged import ROOT, TIMEOUT_S, with_few_polls
from tests.live.leftovers import assert_nothing_left
from tools.campaigns.leaks import list_resources

EXAMPLE = ROOT / "examples" / "order-service"
ASYNC = ("--brokerlab-set", "brokerRole=ASYNC_MASTER")
HANGING = """
def test_hanging(brokerlab):
    with brokerlab.cluster(topics=["orders"], replicas=1) as cluster:
        cluster.spawn("sh", "-c", "sleep 600 & echo $!; sleep 600").wait_for("")
        cluster.fault("pause:broker-a-0")
        print("it hangs", flush=True)
        cluster.spawn("sleep", "600").wait(600)
"""


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The Python of a fresh environment with the wheel and pytest; in `make test-slow` that of the tests."""
    if not THOROUGH:
        return Path(sys.executable)
    folder = tmp_path_factory.mktemp("user")
    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "--quiet"]
    is_compiled = compiled.describe_modules() == compiled.COMPILED
    env = {**os.environ, compiled.SETTING: compiled.ON_REQUEST if is_compiled else compiled.SOURCES}
    subprocess.run([*pip, "wheel", "--no-deps", "--wheel-dir", str(folder), str(ROOT)], check=True, env=env)
    (wheel,) = folder.glob("brokerlab-*.whl")
    venv.create(folder / "env", with_pip=False, symlinks=True)
    interpreter = folder / "env" / "bin" / "python"
    subprocess.run([*pip, "--python", str(interpreter), "install", "--no-compile", str(wheel), "pytest"], check=True)
    return interpreter


@pytest.mark.thorough
def test_what_is_compiled_in_a_clone_is_compiled_in_its_wheel(python: Path, tmp_path: Path) -> None:
    """And it fits the sources that are there."""
    code = "import nodes.compiled as c, nodes.remoting.frame as f; print(f.__file__); print(c.describe_modules())"
    done = subprocess.run([str(python), "-c", code], cwd=tmp_path, capture_output=True, text=True, check=True)
    file, description = done.stdout.splitlines()
    assert file.startswith(str(python.parents[1]))
    assert (description == compiled.COMPILED) is (compiled.describe_modules() == compiled.COMPILED), description


def pytest_says(python: Path, folder: Path, *options: str) -> tuple[int, str]:
    """What pytest says in the folder of the example."""
    argv = [str(python), "-m", "pytest", "-p", "no:cacheprovider", f"--basetemp={folder / 'left'}", *options]
    done = subprocess.run(argv, cwd=EXAMPLE, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.live
def test_the_example_is_green_and_a_setting_makes_it_red(python: Path, tmp_path: Path) -> None:
    """Its tests pass; with ASYNC_MASTER the one whose master loses its disk says what was lost, when, and by what."""
    before = list_resources(tmp_path)
    chosen, passed = ((), "5 passed") if THOROUGH else (("-k", "disk"), "1 passed")
    code, output = pytest_says(python, tmp_path, "tests/test_orders.py", "--brokerlab-no-skip", *chosen)
    assert (code, passed in output) == (0, True), output
    code, output = pytest_says(python, tmp_path, "tests/test_orders.py", "-k", "disk", *ASYNC)
    assert code == 1, output
    assert re.search(r"\d+ of \d+ acknowledged keys are missing in orders: ", output), output
    assert re.search(r"cut of replication: .* <- while they were acknowledged", output), output
    assert "disk loss of the master: " in output
    assert "SEND_OK meant 1 of 2 copies because brokerRole=ASYNC_MASTER" in output
    assert_nothing_left(tmp_path, before)


@pytest.mark.live
@pytest.mark.thorough
def test_a_service_in_go_is_green_and_a_setting_makes_it_red(python: Path, tmp_path: Path) -> None:
    """RocketMQ's Go client finds the next leader, and what it was told is safe is there, or missed."""
    go_for(EXAMPLE / "go")
    code, output = pytest_says(python, tmp_path, "tests/test_orders_from_go.py")
    assert (code, "2 passed" in output) == (0, True), output
    code, output = pytest_says(python, tmp_path, "tests/test_orders_from_go.py", "-k", "disk", *ASYNC)
    assert code == 1, output
    assert re.search(r"\d+ of \d+ acknowledged keys are missing in orders: ", output), output


@pytest.mark.live
@pytest.mark.thorough
def test_a_service_in_java_finds_the_next_leader(python: Path, tmp_path: Path) -> None:
    """RocketMQ's Java client, whose jars the example brings with Maven."""
    release_or_skip("5.3.3", "client")
    code, output = pytest_says(python, tmp_path, "tests/test_orders_from_java.py", "-k", "killed")
    assert (code, "1 passed" in output) == (0, True), output


@pytest.mark.live
def test_a_program_is_tried_without_a_line_of_python(tmp_path: Path) -> None:
    """It is valid if all is there and unknown if the program ends before anything breaks, which is told at once."""
    service = (sys.executable, str(EXAMPLE / "order_service.py"), "place")
    options = ("--topic", "orders", "--acknowledged", r"^placed (\S+)", "--nemesis", "kill:leader", "--seed", "7")
    options += ("--plan", with_few_polls(tmp_path), "--time-limit", "10s", "--out", str(tmp_path))
    tried = [sys.executable, "-m", "lab", "try", *options, "--", *service]
    done = subprocess.run([*tried, "100000"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode, "\nvalid: all " in done.stdout) == (0, True), done.stdout + done.stderr
    assert re.search(r"\d s +kill of the leader broker-\S+ +\S", done.stdout)
    if THOROUGH:  # tests/unit/lab/apps/programs/test_trial.py shows the same without a cluster
        done = subprocess.run([*tried, "10"], cwd=ROOT, capture_output=True, text=True, check=False)
        assert done.returncode == 3, done.stdout + done.stderr
        assert "after its first acknowledged message, before the kill of the leader (" in " ".join(done.stdout.split())


@pytest.mark.live
def test_a_killed_pytest_leaves_nothing(python: Path, tmp_path: Path) -> None:
    """SIGKILL in the middle of a test, with a paused broker and a program whose children ignore its end."""
    before = list_resources(tmp_path)
    (tmp_path / "test_hanging.py").write_text(HANGING)
    argv = [str(python), "-m", "pytest", "-sq", f"--basetemp={tmp_path / 'left'}", "test_hanging.py"]
    with subprocess.Popen(argv, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert any("it hangs" in line for line in process.stdout)
        started = [child_process for child_process in psutil.process_iter() if _named(child_process, str(tmp_path))]
        started += [child for child_process in started for child in child_process.children(recursive=True)]
        assert len(started) > 5
        os.kill(process.pid, signal.SIGKILL)
    assert psutil.wait_procs(started, timeout=60)[1] == []
    assert_nothing_left(tmp_path, before)


def _named(process: psutil.Process, words: str) -> bool:
    try:
        return any(words in word for word in process.cmdline())
    except psutil.Error:
        return False
