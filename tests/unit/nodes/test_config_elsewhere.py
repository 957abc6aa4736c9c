"""Files that work here and that Apache RocketMQ reads in another way: they go on working, with a warning."""

from pathlib import Path

import pytest

from nodes.config import BrokerRole, load_broker

GROUP = """\
brokerName=d
enable{0}CommitLog=true
d{1}Group=d
d{1}Peers=n0-10.0.0.1:40911;n1-10.0.0.2:40911;n2-10.0.0.3:40911
d{1}SelfId=n0
"""
NO_GROUP = "its broker belongs to no group"
REMARK = "a part of it, and would run with "


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "warning"),
    [
        (GROUP.format("DLedger", "Ledger"), NO_GROUP),
        (
            GROUP.format("DLeger", "Ledger"),
            "ignores dLedgerGroup, dLedgerPeers, dLedgerSelfId, since",
        ),
        (GROUP.format("DLeger", "Leger"), ""),
        (
            GROUP.format("DLeger", "Leger").replace("=true", "=true  # 选主"),
            f"{REMARK}enableDLegerCommitLog=false",
        ),
        ("brokerRole=SYNC_MASTER  # 同步", f"{REMARK}the default of brokerRole;"),
        ("brokerRole=SYNC_MASTER", ""),
        ("# brokerRole=ASYNC_MASTER\nbrokerRole=SYNC_MASTER", ""),
        ("brokerId=1 \nbrokerRole=SLAVE", f"{REMARK}the default of brokerId;"),
        ("brokerId=1\nbrokerRole=SLAVE", ""),
        ("brokerName=broker-a # as the master", f"{REMARK}brokerName=broker-a # as the master;"),
        ("brokerName=broker-a ", ""),
        ("autoCreateTopicEnable=false # off", ""),
        ("listenPort=10921 # first\nlistenPort=10911", ""),
    ],
)
@pytest.mark.parametrize("as_rocketmq", [False, True])
def test_a_file_that_apache_reads_in_another_way(text: str, warning: str, as_rocketmq: bool, tmp_path: Path) -> None:
    path = tmp_path / "broker.conf"
    path.write_text(f"brokerIP1=10.0.0.1\n{text}\n", encoding="utf-8")
    loaded = load_broker(path, as_rocketmq=as_rocketmq)
    differences = [line for line in loaded.warnings if "Apache RocketMQ" in line]
    assert len(differences) == bool(warning)
    assert warning in "".join(differences)


def test_it_goes_on_working(tmp_path: Path) -> None:
    path = tmp_path / "broker.conf"
    path.write_text(GROUP.format("DLedger", "Ledger"), encoding="utf-8")
    assert load_broker(path).config.enable_dledger
    path.write_text("brokerRole=SYNC_MASTER  # remark\n", encoding="utf-8")
    assert load_broker(path).config.broker_role is BrokerRole.SYNC_MASTER
