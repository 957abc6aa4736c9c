"""Rejects a test plan whose workload needs a feature, such as transactions, that the broker's client does not have."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import Load, Plan
from lab.plan.workload_catalogue import ClientNeed

WORKLOAD: Final[Place] = ("load", "workload")
_CHOICE_OF_CLIENT: Final[tuple[Place, ...]] = (("cluster", "system"), ("load", "client"), ("load", "consume"))
NEED_BY_KEY: Final = {
    "send_batch": ClientNeed.BATCHES,
    "compress": ClientNeed.COMPRESSION,
    "burst_every": ClientNeed.BURSTS,
    "poison_share": ClientNeed.POISON,
    "undecided_share": ClientNeed.UNDECIDED,
}
MAX_BATCH_BYTES: Final = 1_000_000


def refuse_without_messages(plan: Plan, subject: str) -> None:
    """Raise PlanError if the plan's workload sends no messages. ``subject`` needs them, such as "an assessment"."""
    if not plan.load.sends_messages:
        name = Path(plan.load.workload).name
        raise PlanError(f"{subject} is about messages, and workload {name} sends none; use `lab run` or `lab search`")


def need_mistakes(plan: Plan, unmet_needs: Mapping[ClientNeed, str]) -> Iterator[Mistake]:
    """Yield a mistake for the first client feature that the plan's workload needs and its client lacks, or else for
    each key of [load] that cannot work.

    `unmet_needs` maps each lacking feature to the reason.
    """
    for need in plan.load.declared.needs:
        if need in unmet_needs:
            text = f"workload {plan.load.workload} {need.value}, and {unmet_needs[need]}"
            yield Mistake(text, WORKLOAD, _CHOICE_OF_CLIENT)
            return
    load = plan.load
    for key, reason in unavailable_load_keys(plan, unmet_needs).items():
        if getattr(load, key) != getattr(Load(), key):
            text = f"load.{key} {NEED_BY_KEY[key].value}, and {reason}"
            yield Mistake(text, ("load", key), (WORKLOAD, *_CHOICE_OF_CLIENT))
    if load.send_batch > 1 and (size := load.send_batch * load.message_bytes) > MAX_BATCH_BYTES:
        text = f"load.send_batch = {load.send_batch} makes batches of {size:,} bytes; the limit is {MAX_BATCH_BYTES:,}"
        yield Mistake(text, ("load", "send_batch"), (("load", "message_bytes"),))


def unavailable_load_keys(plan: Plan, unmet_needs: Mapping[ClientNeed, str]) -> dict[str, str]:
    """Return those keys of `NEED_BY_KEY` that the plan's workload or its clients rule out, each with the reason."""
    reasons = {**unmet_needs, **_ruled_out_by_workload(plan.load)}
    return {key: reasons[need] for key, need in NEED_BY_KEY.items() if need in reasons}


def _ruled_out_by_workload(load: Load) -> dict[ClientNeed, str]:
    workload = f"workload {Path(load.workload).name}"
    if not load.sends_messages:
        return dict.fromkeys(NEED_BY_KEY.values(), f"{workload} sends no messages")
    reasons = {}
    if not (load.declared.is_plain or load.traits.is_ordered):
        reasons[ClientNeed.BATCHES] = f"{workload} sends single messages"
    if load.traits.in_transactions:
        reasons[ClientNeed.BURSTS] = f"{workload} sends at the pace of its transactions"
    else:
        reasons[ClientNeed.UNDECIDED] = f"{workload} has none"
    if not load.consumes:
        reasons[ClientNeed.POISON] = "the plan has no consumers"
    elif load.traits.is_ordered:
        reasons[ClientNeed.POISON] = f"in {workload} one of them would block its queue"
    return reasons
