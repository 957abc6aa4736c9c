"""Root gets folders from two other users: one prepares them, the private files of the other one are what is at stake.

They are plain numbers, and have no accounts. Whatever the colleague prepares, root's lab neither reads nor writes the
other's files, runs no modules of the current folder, and names the command of a stored plan before it runs.
"""

import base64
import json
import os
import pty
import re
import shutil
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.examples import THOROUGH
from tests.live.judged import LIGHT, UNKNOWN, with_few_polls

RECORDING = Path(__file__).resolve().parents[1] / "released" / "recordings" / "valid"
LAB = str(Path(sys.executable).with_name("lab"))
COLLEAGUE = 20_001
OTHER = 20_002
PRIVATE = "a private text"
LOGGED = json.dumps({"t_ns": 1000, "wall_ms": 1_772_366_400_000, "node": "n", "event": "private-line"})
PATIENCE_S = 300.0
MODULE = """
import os
WORD = "the colleague's"
if os.environ.get("OWN_PROGRAM") is None:
    with open({marker!r}, "a") as marker:
        marker.write(__file__ + "\\n")
"""

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can be given folders by several users"),
]


class Shared:
    """A folder that every user can enter, with one of the colleague's and one that is private to the other."""

    def __init__(self, top: Path) -> None:
        self.top = top
        self.given = top / "given"
        self.private = top / "private"
        self.executed = self.given / "executed"
        top.chmod(0o755)
        for folder, user, mode in ((self.given, COLLEAGUE, 0o755), (self.private, OTHER, 0o700)):
            folder.mkdir()
            os.chown(folder, user, user)
            folder.chmod(mode)
        self.run_as(
            OTHER, f"umask 077; printf %s '{PRIVATE}' > notes; printf '%s\\n' '{LOGGED}' > log.jsonl", self.private
        )

    def run_as(self, user: int, script: str, folder: Path) -> None:
        """Have one of the users do something in a folder."""
        become = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--"]
        subprocess.run([*become, "sh", "-euc", script], cwd=folder, check=True, timeout=PATIENCE_S)

    def lab(self, *words: str, folder: Path | None = None) -> subprocess.CompletedProcess[str]:
        """What root types, in this folder."""
        return subprocess.run(
            [LAB, *words],
            cwd=folder or self.top,
            env={key: value for key, value in os.environ.items() if not key.startswith("PYTHON")},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )


@pytest.fixture
def shared() -> Iterator[Shared]:
    top = Path(tempfile.mkdtemp(prefix="brokerlab-shared-"))
    yield Shared(top)
    shutil.rmtree(top)


def texts_in(page: str) -> str:
    """The page with its data, which is packed."""
    packed = re.findall(r"(?<![\w+/])e[AFJN][\w+/]{100,}={0,2}", page)  # zlib's header at any level
    assert packed
    return page + "".join(zlib.decompress(base64.b64decode(data)).decode() for data in packed)


def test_a_report_neither_writes_nor_shows_the_files_of_others(shared: Shared) -> None:
    run = shared.given / "20260301T120000Z"  # old recordings tell their beginning by this name alone
    own = LOGGED.replace("private-line", "own-line")
    links = " ".join(f"; rm -f {name}; ln -s {shared.private}/notes {name}" for name in ("verdict.json", "report.html"))
    shared.run_as(
        COLLEAGUE,
        f"cp -r {RECORDING} {run}; cd {run}; mkdir -p nodes/own nodes/x; printf '%s\\n' '{own}' > nodes/own/log.jsonl; "
        f"ln -s {shared.private}/log.jsonl nodes/x/; ln -s {shared.private} nodes/y{links}",
        shared.given,
    )
    done = shared.lab("report", str(run))
    assert done.returncode == 0, done.stderr
    assert (shared.private / "notes").read_text() == PRIVATE
    page = run / "report.html"
    assert not page.is_symlink()
    assert "own-line" in texts_in(page.read_text())
    assert "private-line" not in texts_in(page.read_text())


def test_the_command_of_a_stored_plan_is_named_before_it_runs(shared: Shared) -> None:
    ran = shared.given / "ran"
    plan = f'name = "given"\nseed = 3\ntime_limit = "10s"\nload.rate = 20\n[monitor]\ncommand = "id -u >> {ran}"\n'
    run = shared.given / "run"
    shared.run_as(COLLEAGUE, f"mkdir run; printf %s '{plan}' > run/plan.toml", shared.given)

    terminal, program_end = pty.openpty()  # somebody sits there, and says no
    with subprocess.Popen(
        [LAB, "replay", str(run)], cwd=shared.top, stdin=program_end, stdout=program_end, stderr=program_end
    ) as process:
        os.close(program_end)
        os.write(terminal, b"n\n")
        output = b""
        while True:
            try:
                output += os.read(terminal, 4096)
            except OSError:  # nobody holds the other end any more
                break
        assert process.wait(PATIENCE_S) == 2, output
    os.close(terminal)
    assert "every 5s: id -u ***" in output.decode().replace("\r\n", "")
    assert not ran.exists()

    if THOROUGH:
        done = shared.lab("replay", str(run), "--yes")
        assert ran.exists(), done.stderr
        named, started = (done.stderr.find(words) for words in ("every 5s: id -u ***", " starting "))
        assert 0 < named < started, done.stderr


def test_modules_of_the_current_folder_are_not_run(shared: Shared) -> None:
    """But they are there for the user's own programs, which start as they were typed."""
    folder = shared.given / "here"
    folder.mkdir()
    for name in ("lab", "checkers", "nodes", "runpy"):
        (folder / f"{name}.py").write_text(MODULE.format(marker=str(shared.executed)))
    runs = str(shared.top / "runs")

    def lab(*words: str, codes: tuple[int, ...] = (0,)) -> str:
        done = shared.lab(*words, folder=folder)
        assert not shared.executed.exists(), (words, shared.executed.read_text())
        assert done.returncode in codes, f"{words}\n{done.stdout}\n{done.stderr}"
        return done.stdout

    lab("doctor")
    lab("up", "--namesrvs", "1", "--replicas", "1", "--out", runs)
    try:
        program = "import os, checkers; print(checkers.WORD, [key for key in os.environ if key.startswith('PYTHON')])"
        own = ("env", "OWN_PROGRAM=yes", sys.executable, "-c", program)
        assert lab("exec", "--out", runs, "client-1", *own) == "the colleague's []\n"
    finally:
        lab("down", "--out", runs)
    watched = ("run", *LIGHT, "--time-limit", "10s", "--seed", "3", "--nemesis", "kill:leader", "--monitor", "lab")
    judged = lab(*watched, with_few_polls(shared.top), "--out", runs, codes=(0, UNKNOWN))  # whatever the verdict
    assert re.search(r"[12] of 2 faults noticed", judged), judged
    if THOROUGH:
        assert "1 of 1 scenarios are as expected" in lab("suite", "--only", "S1,sync", "--out", runs)
