"""Real servers and Sentinels fail over with just those accounts that the audit lets pass."""

import pytest

from lab.systems.servers import server_folder
from tests.live.patched_servers import VERSIONS, prints
from tests.servers import server_or_skip
from tests.unit.lab.audit.test_valkey_accounts import FAILING, WORKING

pytestmark = [pytest.mark.live("private-mounts"), pytest.mark.thorough]

SCRIPT = """
awaited() {{ for _ in $(seq 70); do grep -qs -e "$1" $2 && return; sleep 0.1; done; return 1; }}
{program} master.conf > master.log & master=$!
awaited 'Ready to accept' master.log
{program} replica.conf > replica.log &
awaited 'sync: Finished with success' replica.log
for n in 1 2; do {program} sentinel-$n.conf --sentinel > sentinel-$n.log & done
for n in 1 2; do awaited +slave sentinel-$n.log; awaited '+sentinel ' sentinel-$n.log; done
kill -9 $master
awaited +promoted-slave 'sentinel-*.log'
echo failed over
"""


@pytest.mark.parametrize(
    ("servers", "sentinels", "works"),
    [
        pytest.param(*lines, cases is WORKING, id=f"{word}: {name}")
        for word, cases in (("works", WORKING), ("fails", FAILING))
        for name, lines in cases.items()
    ],
)
def test_the_audit_knows_which_accounts_allow_a_failover(servers, sentinels, works, tmp_path):
    server_or_skip("valkey", VERSIONS["valkey"])
    common = f"repl-diskless-sync-delay 0\n{servers}\n"
    (tmp_path / "master.conf").write_text(common)
    (tmp_path / "replica.conf").write_text(f"port 6380\nreplicaof 127.0.0.1 6379\n{common}")
    for number in (1, 2):
        monitor = "sentinel monitor jobs 127.0.0.1 6379 2\nsentinel down-after-milliseconds jobs 1000"
        retrying = "sentinel failover-timeout jobs 1500"
        (tmp_path / f"sentinel-{number}.conf").write_text(f"port 2637{number}\n{monitor}\n{retrying}\n{sentinels}\n")
    program = server_folder("valkey", VERSIONS["valkey"]) / "bin/valkey-server"
    assert prints(tmp_path, "failed over", SCRIPT.format(program=program).replace(" &", " 2>&1 &")) is works
