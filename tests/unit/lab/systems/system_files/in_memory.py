"""A system file whose broker keeps its messages in memory."""

from lab.cli.options.plan_with_options import tables_of
from lab.stages.checking.checked_plan import check_tables
from lab.stages.checking.options import RunOptions

IN_MEMORY = """\
import threading
from brokerlab.system import *

class System:
    election_s = 5
    settings = {"sync": False}
    log, calls, hanging = [], [], threading.Event()
    def promise(self, settings, nodes):
        return Promise(2, settings["sync"] == "true", to_sync={"sync": "true"})
    def program(self, node):
        return Program(["sleep", "60"], 7000, b"ping")
    def create(self, node, topic):
        pass
    def status(self, node, topic):
        return Status(node.peers["broker-a-1"], term=4, end=len(self.log))
    def client(self, nodes):
        return Client()

class Client:
    def send(self, topic, body, timeout_s):
        System.log.append((3 * len(System.log), body))
        return System.log[-1][0]
    async def ends(self, topic):
        return 0, System.log[-1][0] + 1
    def read(self, topic, position, limit):
        yield from [entry for entry in System.log if entry[0] >= position][:2]
    def close(self):
        pass
"""


def checked(folder, old="", new="", plan="", **options):
    """Check a plan that names the file above, in which one text is replaced."""
    assert old in IN_MEMORY
    (folder / "mine.py").write_text(IN_MEMORY.replace(old, new, 1))
    (folder / "mine.toml").write_text(f'[cluster]\nsystem = "mine.py"\n{plan}')
    return check_tables(*tables_of(folder / "mine.toml", RunOptions(**options)))
