"""`lab try` leaves a verdict when a signal ends it, and shows no value of --env."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from lab.interpreter import python_command
from lab.stages.results.outcome import read_outcome

pytestmark = pytest.mark.live

SHOP = Path(__file__).with_name("small_shop.py")
WORD = "open-sesame"
PLAN = """time_limit = "5m"
cluster = { mode = "dledger" }
fault = [{ kind = "pause:follower", at = "3s", for = "4m" }]
"""


@pytest.mark.parametrize(
    ("number", "unsent", "code", "word"), [(signal.SIGTERM, "", 3, "unknown"), (signal.SIGINT, "a0", 1, "invalid")]
)
def test_a_signal_leaves_a_verdict_and_a_report(tmp_path, number, unsent, code, word):
    script = 'NAMESRV_ADDR=$SERVERS "$@" | sed -u "s/$/ with $WORD/"; exec sleep 600'
    plan = tmp_path / "plan.toml"
    plan.write_text(PLAN)
    options = ["--topic", "orders", "--acknowledged", r"placed (\S+)", "--out", str(tmp_path), "--plan", str(plan)]
    options += ["--env", "SERVERS=${NAMESRV_ADDR}", "--env", f"WORD={WORD}"]
    program = ["sh", "-c", script, "shop", sys.executable, str(SHOP), "place", "orders", "a", unsent]
    # A shell lets its background jobs ignore SIGINT, and the trial would then last until its time limit.
    command = ["env", "--default-signal=INT", *python_command("lab", "try", *options, "--", *program)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as trial:
        next(line for line in trial.stdout if "pause of" in line)
        trial.send_signal(number)
        screen = trial.stdout.read()
    folder = (tmp_path / "latest").resolve()
    assert (trial.returncode, read_outcome(folder / "verdict.json").verdict) == (code, word), screen
    assert ("with ***" in screen, WORD in screen, (folder / "report.html").exists()) == (True, False, True)
    files = [path for path in folder.rglob("*") if path.is_file() and path.stat().st_size < 10**7]
    assert [path.name for path in files if WORD.encode() in path.read_bytes()] == ["stderr"]
