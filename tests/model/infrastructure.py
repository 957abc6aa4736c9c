"""The hosts, network and disks of `lab.simulation`, with the model in place of the nodes."""

import asyncio

from lab.simulation.clocks import SimulatedClocks
from lab.simulation.disk_faults import SimulatedFailingDisks, SimulatedPower
from lab.simulation.infrastructure import SimulatedInfrastructure
from lab.simulation.processes import SimulatedProcesses
from lab.simulation.scheduler import BOOT_S
from nemesis.world import NodeState, PortState
from tests.model.broker import STEP_S, Broker
from tests.model.scenario import NO_START
from tests.model.transactions import TransactionalBroker


class ModelInfrastructure(SimulatedInfrastructure):
    """Tells the model of every injector that the lab pulls."""

    def __init__(self, scenario, checked, folder):
        super().__init__(checked.plan, checked.topology, folder, checked.seed)
        topology = checked.topology
        make_broker = TransactionalBroker if scenario.transactions else Broker
        self.broker = make_broker(scenario, topology.brokers, topology.clients, self)
        self.processes = ModelProcesses(self.hosts, checked.plan.simulation, self.broker)
        self.power = ModelPower(self.hosts, self.processes)
        self.failing_disks = ModelSlowDisks(self.hosts, self.processes)
        self.clocks = SimulatedClocks(self.hosts.clocks.__getitem__, self.processes.runs)
        self.network = ModelNetwork(self.network, self.broker)
        self.workers.processes = _ModelWorkers(self.broker)
        self._stores = {node: folder.node(node) / "store" for node in topology.nodes}

    def now(self):
        """Return the seconds since the run began."""
        return self.clock.now - BOOT_S

    def call_later(self, delay_s, function):
        self._lab.call_later(delay_s, function)

    def can_sync(self, node):
        """The model's producers give up before a slow fsync returns."""
        volume = self.hosts.volumes[node]
        return not volume.is_silent(sync=True) and not volume.delay_s

    def use_disk(self, node):
        volume = self.hosts.volumes[node]
        volume.check_write("log", needs_space=True)
        self.broker.record.slow_requests += volume.delay_s > 0

    def result_of(self, coroutine):
        """Let virtual time pass until a coroutine of the lab has ended."""
        return self.clock.run(self._lab, coroutine)

    def store_of(self, node):
        return self._stores[node]

    async def open(self, on_exit):
        await super().open(on_exit)
        self._step()

    def _step(self):
        self.broker.step()
        asyncio.get_running_loop().call_later(STEP_S, self._step)

    async def end_sampling(self):
        self.processes.is_over = True

    async def close(self):
        self.processes.stop()


class ModelProcesses(SimulatedProcesses):
    def __init__(self, hosts, settings, broker):
        super().__init__(hosts, settings)
        self.broker = broker
        self.without_power = set()
        self.is_over = False
        self.run_program = None  # takes the spec of a user's program, and the event that asks it to end
        self._loading = set()

    async def _serve(self, spec, process):
        if spec.name not in self.broker.nodes:
            self.broker.start(spec.host)
            await self.run_program(spec, process.stop)
            return
        spec.store.mkdir(exist_ok=True)
        if (NO_START, spec.name) in self.broker.record.damaged:
            await self._load_store(spec.name)
            raise OSError("the model cannot read its store")
        self.broker.start(spec.name)
        await process.stop.wait()
        self.broker.stop(spec.name)

    async def _load_store(self, node):
        if loading_s := self.broker.scenario.behaviour.loading_s:
            self._loading.add(node)
            await asyncio.sleep(loading_s)
            self._loading.remove(node)

    async def spawn(self, spec):
        spec.folder.mkdir(parents=True, exist_ok=True)
        return await super().spawn(spec)

    def running_pids(self):
        """Return ids that no process of this machine has, since the lab may look at their open files."""
        return {node: pid + 2**22 for node, pid in super().running_pids().items()}

    async def gone(self, pid):
        return pid not in super().running_pids().values()

    async def port(self, node, timeout_s):
        if self.state(node) is NodeState.PAUSED:
            await asyncio.sleep(timeout_s)
            return PortState.SILENT
        return PortState.ANSWERS if node in self.broker.running or node in self._loading else PortState.REFUSES

    def kill_now(self, node, fault_id):
        description = super().kill_now(node, fault_id)
        if not self.is_over:
            self.broker.kill(self.spec(node).host, "power" if node in self.without_power else "kill")
        return description

    def write_store(self, node):
        """Write the bodies of all messages into the store of a node, where the lab looks for them."""
        bodies = (entry.body for partition in self.broker.partitions for entry in partition.entries)
        (self.spec(node).store / "log").write_bytes(b" ".join(bodies))

    async def destroy(self, node, fault_id):
        self.write_store(node)
        if self.runs(node):
            await self.kill(node, fault_id)
        self.broker.destroy(node)
        self._destroyed[node] = fault_id
        return f"deleted the store of {node}"

    async def store_gone(self, node):
        return node in self._destroyed

    async def pause(self, node):
        description = await super().pause(node)
        self.broker.pause(self.spec(node).host)
        return description

    async def resume(self, node):
        description = await super().resume(node)
        self.broker.resume(self.spec(node).host)
        return description


class ModelPower(SimulatedPower):
    async def lose_power(self, node, *arguments, **options):
        processes = self._processes
        processes.write_store(node)
        processes.without_power.add(node)
        try:
            return await super().lose_power(node, *arguments, **options)
        finally:
            processes.without_power.discard(node)


class ModelSlowDisks(SimulatedFailingDisks):
    def __init__(self, hosts, processes):
        super().__init__(hosts)
        self._processes = processes
        self._broker = processes.broker
        self._hits = {}

    async def trouble(self, node, fault_id, trouble, delay_s):
        self._hits[node, fault_id] = self._broker.slow_disk(node)
        return await super().trouble(node, fault_id, trouble, delay_s)

    async def mend(self, node, fault_id):
        self._processes.write_store(node)
        description = await super().mend(node, fault_id)
        self._broker.restore(self._hits.pop((node, fault_id)))
        return description


class ModelNetwork:
    def __init__(self, network, broker):
        self._network = network
        self._broker = broker
        self._hits = {}
        self.holds = ModelHolds(network.holds, broker)
        self.ports = ModelPorts(broker)

    def __getattr__(self, name):
        return getattr(self._network, name)

    async def cut(self, fault_id, pairs):
        self._hits[fault_id] = self._broker.cut(pairs)
        return await self._network.cut(fault_id, pairs)

    async def restore(self, fault_id):
        if hit := self._hits.pop(fault_id, None):
            self._broker.restore(hit)
        return await self._network.restore(fault_id)


class ModelPorts:
    """Takes the place of the filter for ports. Only a block of the port for replication parts the nodes."""

    def __init__(self, broker):
        self._broker = broker
        self._blocked = {}
        self._hits = {}

    async def block(self, fault_id, pairs, port):
        self._blocked[fault_id] = {(*pair, port) for pair in pairs}
        if port == self._broker.scenario.behaviour.replication_port:
            self._hits[fault_id] = self._broker.cut(pairs)
        return "blocked"

    async def unblock(self, fault_id):
        self._blocked.pop(fault_id, None)
        if hit := self._hits.pop(fault_id, None):
            self._broker.restore(hit)
        return "unblocked"

    def listens(self, host, port):
        return host in self._broker.running

    async def is_answered(self, source, destination, port):
        return all((source, destination, port) not in blocked for blocked in self._blocked.values())


class ModelHolds:
    """Tells the model of each hold. The probes and their proofs are those of the simulation."""

    def __init__(self, holds, broker):
        self._holds = holds
        self._broker = broker
        self._hits = {}

    def __getattr__(self, name):
        return getattr(self._holds, name)

    async def hold(self, fault_id, pairs):
        count = await self._holds.hold(fault_id, pairs)
        self._hits[fault_id] = self._broker.hold()
        return count

    async def abandoned(self, fault_id):
        return len(self._broker.holds[self._hits[fault_id]])

    async def release(self, fault_id):
        description = await self._holds.release(fault_id)
        self._broker.release(self._hits.pop(fault_id))
        return description


class _ModelWorkers(dict):
    """The processes of the client workers by host. The pool ends them with `values`, which is no fault."""

    def __init__(self, broker):
        super().__init__()
        self._broker = broker

    def __setitem__(self, host, process):
        super().__setitem__(host, process)
        self._broker.start(host)

    def __getitem__(self, host):
        return _Worker(super().__getitem__(host), host, self._broker)


class _Worker:
    def __init__(self, process, host, broker):
        self._process = process
        self._host = host
        self._broker = broker

    def __getattr__(self, name):
        if name in ("kill", "pause", "resume"):
            return lambda: (getattr(self._process, name)(), getattr(self._broker, name)(self._host))
        return getattr(self._process, name)
