"""Power loss of a whole broker: messages acknowledged under SYNC_FLUSH survive, whatever else the disk has lost."""

import asyncio
import random
from pathlib import Path

import pytest

from nodes.remoting.codes import RequestCode
from tests.examples import examples
from tests.unit.nodes.broker_support import Flaw, FlushDiskType, Node, running, settings
from tests.unit.nodes.forgetful_disk import ForgetfulDisk, Keep

SENDERS = 8
SENDS = 12


class PowerLoss:
    """The disk as a power loss would leave it, and the messages that producers had been promised before."""

    def __init__(self, disk: ForgetfulDisk, keep: Keep, seed: int, promised: list[bytes]) -> None:
        self.disk = disk.survivor(keep, seed)
        self.promised = list(promised)


async def run_until_power_losses(disk: ForgetfulDisk, flaws: frozenset[Flaw], seed: int) -> list[PowerLoss]:
    """Let several producers send, and copy the disk at random moments as a power loss would leave it."""
    rng = random.Random(seed)
    power_losses: list[PowerLoss] = []
    promised: list[bytes] = []
    config = settings(
        Path("/"), "s", flush_disk_type=FlushDiskType.SYNC_FLUSH, flaws=flaws, flush_interval_commit_log=5000
    )

    async def produce(node: Node, sender: int) -> None:
        for number in range(SENDS):
            body = b"%d/%d" % (sender, number)
            answer = await node.send(body, queue=sender % 2)
            assert answer.code == 0
            promised.append(body)
            if rng.random() < 0.15:
                power_losses.append(PowerLoss(disk, rng.choice(list(Keep)), rng.randrange(1000), promised))

    async with running(config, disk=disk) as node:
        await asyncio.gather(*(produce(node, sender) for sender in range(SENDERS)))
        power_losses.append(PowerLoss(disk, Keep.NOTHING, 0, promised))
    return power_losses


async def lost_messages(power_loss: PowerLoss) -> set[bytes]:
    """Return the promised messages that a new broker on this disk does not have."""
    config = settings(Path("/"), "s", flush_disk_type=FlushDiskType.SYNC_FLUSH)
    async with running(config, disk=power_loss.disk) as node:
        stored = set(await node.bodies(queue=0)) | set(await node.bodies(queue=1))
        assert (await node.send(b"goes on")).code == 0
        status = await node.ask(RequestCode.LAB_STATUS)
        assert status.code == 0
        return set(power_loss.promised) - stored


def count_losses(flaws: frozenset[Flaw], seed: int) -> int:
    """Return the number of promised messages that are lost over all power losses of one run."""

    async def story() -> int:
        power_losses = await run_until_power_losses(ForgetfulDisk(), flaws, seed)
        assert len(power_losses) >= 3
        return sum([len(await lost_messages(power_loss)) for power_loss in power_losses])

    return asyncio.run(story())


@pytest.mark.random
@pytest.mark.parametrize("seed", range(examples(2, 6)))
def test_what_was_acknowledged_survives_power_loss(seed: int) -> None:
    assert count_losses(frozenset(), seed) == 0


@pytest.mark.slow
@pytest.mark.flaws
def test_planted_reply_before_fsync_loses_messages() -> None:
    assert count_losses(frozenset({Flaw.REPLY_BEFORE_FSYNC}), 1) > 0
