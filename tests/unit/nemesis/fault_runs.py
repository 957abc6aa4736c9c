"""Injects and heals one fault in a `FakeWorld`."""

import asyncio

from nemesis.catalogue import parse
from nemesis.fault import FaultRun, Record
from nemesis.flaws import InjectorFlaw, with_flawed_injectors
from tests.unit.nemesis.fake_world import FakeWorld


def fault_run(fake: FakeWorld, spec: str, fault_id: str = "f1", flaws: tuple[InjectorFlaw, ...] = ()) -> FaultRun:
    return FaultRun(fault_id, parse(spec).fault(), with_flawed_injectors(fake.world, flaws))


def run(fake: FakeWorld, spec: str, flaws: tuple[InjectorFlaw, ...] = ()) -> tuple[Record, Record]:
    async def both() -> tuple[Record, Record]:
        one = fault_run(fake, spec, flaws=flaws)
        return await one.inject(), await one.heal()

    return asyncio.run(both())
