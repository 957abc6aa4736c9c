"""The fault ``disk:``: a disk fails for a time (errors, full, read-only, slow or hung). Its data stays."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import UnsupportedError
from nemesis.injectors.disk_injectors import CountingDisks
from nemesis.kind import Drawn, Kind, Option
from nemesis.parsing.option_values import CatalogueError, parse_seconds, render_nearest
from nemesis.parsing.request import FaultSpec, Request
from nemesis.processes.process import TargetNode, await_port
from nemesis.resources.resource_fault import ResourceFault
from nemesis.waiting import RepeatUntilTimeout
from nemesis.world import DiskFailure, DiskProbe, FailingDisks, Pair, PortState, World

DEFAULT_FSYNC_DELAY_S: Final = 0.2
TROUBLES: Final = tuple(member.value for member in DiskFailure)
"""Ways in which a disk fails."""
DEFAULT_FAILURE: Final = DiskFailure.FAIL_SYNCS

_ERRNO_AND_STEP_BY_FAILURE: Final = {
    DiskFailure.FAIL_WRITES: ("EIO", "write"),
    DiskFailure.FAIL_SYNCS: ("EIO", "sync"),
    DiskFailure.FULL: ("ENOSPC", ""),
    DiskFailure.FULL_NO_FUSE: ("ENOSPC", ""),
    DiskFailure.READ_ONLY: ("EROFS", ""),
}


@dataclass(frozen=True, slots=True)
class DiskBehaviour:
    """The way in which a disk is to fail."""

    trouble: DiskFailure
    delay_s: float = DEFAULT_FSYNC_DELAY_S  # of a slow one

    def shows(self, look: DiskProbe) -> bool:
        """Return whether `look`, the result of writing and syncing a test file, shows this disk failure (`trouble`).

        A hung disk must not answer, a slow disk must succeed late, and any other must return its error code.
        """
        if self.trouble is DiskFailure.HUNG:
            return not look.answered
        if self.trouble is DiskFailure.SLOW:
            has_succeeded = look.well
            return has_succeeded and look.took_ms >= self.delay_s * 1000
        return _has_expected_error(look, self.trouble)

    def is_over(self, look: DiskProbe) -> bool:
        """Return whether the write and fsync of a test file (`look`) succeeded, and without a slow disk's delay."""
        has_succeeded = look.well
        is_still_slow = self.trouble is DiskFailure.SLOW and self.shows(look)
        return has_succeeded and not is_still_slow


def _has_expected_error(probe: DiskProbe, failure: DiskFailure) -> bool:
    """Return whether a test file got the errno of this disk failure, at the expected step (write or sync).

    A file system that was really filled (`FULL_NO_FUSE`) must not accept a write through mmap either.
    """
    mmap_write_succeeded = probe.refuses_mapped_write is False  # None if it was not tried
    if failure is DiskFailure.FULL_NO_FUSE and mmap_write_succeeded:  # so the disk is not really full
        return False
    expected_errno, expected_step = _ERRNO_AND_STEP_BY_FAILURE[failure]  # a step of "" matches both
    return probe.answered and probe.error == expected_errno and probe.step.startswith(expected_step)


class Disk(ResourceFault):
    """A disk that fails for a time."""

    kind = "disk"

    def __init__(self, asked: str, how: DiskBehaviour, *, word: str = "", after_s: float = 0.0) -> None:
        """`asked` is the fault's text for the history, `how` the failure, and `word` a target such as "leader"."""
        super().__init__(asked, word=word, after_s=after_s)
        self._failure = how
        self._refused_writes_before: dict[str, int] = {}  # each node's count of ENOSPC errors before this fault

    async def _apply_to_all(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        """Before the injection, raise UnsupportedError if the nodes' disks cannot be made to fail. No links are cut."""
        _disk_control(world)
        return await super()._apply_to_all(world, targets)

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        """Make the target's disk fail, record that among the active faults (`ledger`), and return a description.

        The disk's count of ENOSPC errors is saved first, so that the healing can report how many this fault has caused.
        """
        if (enospc_count := await self._refused_write_count(world, target.node)) is not None:
            self._refused_writes_before[target.node] = enospc_count
        description = await _disk_control(world).trouble(
            target.node, self._fault_id, self._failure.trouble, self._failure.delay_s
        )
        world.ledger.set_condition(self._fault_id, target.node, self._failure)
        return description

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        """Remove this disk failure from the record of active faults, repair the disk, and return a description."""
        world.ledger.clear_condition(self._fault_id, target.node)
        return await _disk_control(world).mend(target.node, self._fault_id)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Write and sync a test file on the target's disk. Return whether that fails as requested, and the evidence."""
        # Runs at least once; only a full disk is retried.
        async for _ in RepeatUntilTimeout(world, self._retry_period_s(world)):
            probe: DiskProbe = await _disk_control(world).look(
                target.node, self._probe_timeout_s(world)
            )  # the test write
            evidence = probe.told()  # as a dict
            if self._failure.shows(probe):
                return True, evidence
        return False, evidence

    def _probe_timeout_s(self, world: World) -> float:
        """Return how long to wait for a test write: briefly if the disk should hang, and otherwise generously."""
        timeouts = world.patience
        if self._failure.trouble is DiskFailure.HUNG:
            return timeouts.silent_s
        return timeouts.resume_s + self._failure.delay_s

    def _retry_period_s(self, world: World) -> float:
        """Return how long test writes are repeated. Only a full disk needs that, since its node may free some space."""
        is_disk_full = self._failure.trouble.fills
        return world.patience.resume_s if is_disk_full else 0.0

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the target's disk works again and its node answers, and the evidence.

        A node that another fault still affects need not answer. If the disk counts ENOSPC errors, the evidence also has
        their number since the injection.
        """
        is_repaired, probe = await self._await_repair(world, target.node)
        evidence = probe.told()  # the result of a test write, as a dict
        if (enospc_count := await self._refused_write_count(world, target.node)) is not None:
            evidence["refused_writes"] = enospc_count - self._refused_writes_before.get(target.node, enospc_count)
        if target.node in self._held_by_other_faults:
            return is_repaired, evidence
        port = await await_port(world, target.node, PortState.ANSWERS, world.patience.start_s)
        return is_repaired and port is PortState.ANSWERS, {**evidence, "port": port.value}

    async def _await_repair(self, world: World, node: str) -> tuple[bool, DiskProbe]:
        """Repeat a test write on a node's disk until this fault's failure is gone. Return (is gone, last test result).

        If other disk faults are still active on the node, the write must show one of their failures instead of success.
        """
        # The healing has removed this fault from the record of active faults (`ledger`), so only others are listed.
        longest_delay_s = max((other.delay_s for other in world.ledger.conditions(node, DiskBehaviour)), default=0.0)
        async for _ in RepeatUntilTimeout(world, world.patience.resume_s):  # a busy machine may be slow for a moment
            test_write = await _disk_control(world).look(node, world.patience.resume_s + longest_delay_s)
            other_failures = world.ledger.conditions(node, DiskBehaviour)
            if other_failures:
                is_repaired = any(failure.shows(test_write) for failure in other_failures)
            else:
                is_repaired = self._failure.is_over(test_write)
            if is_repaired:
                return True, test_write
        return False, test_write

    async def _refused_write_count(self, world: World, node: str) -> int | None:
        """Return the node's number of ENOSPC errors so far, which shows whether it has run into its full disk.

        Return None unless this fault is ``how=full-no-fuse`` and the disks count their errors.
        """
        disks: object = _disk_control(world)
        if self._failure.trouble is DiskFailure.FULL_NO_FUSE and isinstance(disks, CountingDisks):
            return (await disks.use(node)).no_space
        return None


def _disk_control(world: World) -> FailingDisks:
    """Return the interface that makes the nodes' disks fail. Raises UnsupportedError if the cluster has none."""
    if world.failing is None:
        raise UnsupportedError(
            "disk: the nodes store on the machine's own disk, which must not fail; a plan gives them others with "
            'cluster.disk = "ext4"'
        )
    return world.failing


def _parse_disk_behaviour(text: str, options: Mapping[str, str]) -> DiskBehaviour:
    """Return the disk failure for options such as ``how=slow,delay=1s``. Raises CatalogueError."""
    failure_name = options.get("how", DEFAULT_FAILURE.value)
    if failure_name not in TROUBLES:
        raise CatalogueError(f"{text}: how={failure_name}{render_nearest(failure_name, TROUBLES)}")
    failure = DiskFailure(failure_name)
    if "delay" not in options:
        return DiskBehaviour(failure)
    if failure is not DiskFailure.SLOW:
        raise CatalogueError(f"{text}: delay is that of a slow disk: how=slow")
    return DiskBehaviour(
        failure, parse_seconds(text, "delay", options["delay"]) or DEFAULT_FSYNC_DELAY_S
    )  # 0 means the default


def _parse_disk(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``disk:leader,how=full``."""
    behaviour = _parse_disk_behaviour(request.text, request.options)
    # `how` is always recorded, since earlier releases read a disk fault without it as the loss of the disk.
    recorded_options = {"how": behaviour.trouble.value, **request.options}
    if "delay" in request.options and not re.fullmatch(r"\d+m?s", request.options["delay"]):
        # The checks compare the recorded delay with the clients' timeout, and read only these two units.
        recorded_options["delay"] = f"{behaviour.delay_s:.9f}".rstrip("0").rstrip(".") + "s"
    return request.spec_on_targets(Disk, recorded_options, how=behaviour)


_DISK_NEEDS: Final = (Need.OWN_DISK, Need.FAILING_DISK, Need.RUNNING_TARGET)
_FILLING_NEEDS: Final = (Need.OWN_DISK, Need.DISK_WITHOUT_FUSE, Need.RUNNING_TARGET)
DISK: Final = Kind(
    word=Disk.kind,
    phrase="disk failure of {}",
    phrases_with={"how=slow": "slow disk of {}", "how=full": "full disk of {}", "how=full-no-fuse": "full disk of {}"},
    says="a host's disk fails temporarily, as the option how says; its data stays",
    healing="repairs the disk, and restarts a node that the fault has stopped",
    proven="a test file's write and fsync show this failure, and succeed after the healing",
    example="disk:leader,how=full",
    target="one",
    options=(
        Option(
            "how",
            f"{', '.join(TROUBLES)}; by default {DEFAULT_FAILURE.value}",
            "disk:leader,how=fail-syncs",
        ),
        Option("delay", "added to each fsync of a slow disk; by default 200ms", "disk:master,how=slow,delay=1s"),
    ),
    waits=True,
    effects=Effects.of(Effect.FAILS_DISK, *_DISK_NEEDS),
    effects_with={
        "how=slow": Effects.of(Effect.SLOWS_DISK, *_DISK_NEEDS),
        "how=full-no-fuse": Effects.of(Effect.FAILS_DISK, *_FILLING_NEEDS),
    },
    drawn=Drawn(6, "failing disks"),
    parse=_parse_disk,
)
