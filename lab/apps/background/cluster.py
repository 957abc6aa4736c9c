r"""`brokerlab.cluster()`: the Python API that starts a cluster for a test. The cluster ends with the calling process.

with cluster(topics=["orders"]) as c:
    app = c.spawn("./order-service", acknowledged=r"placed (\S+)")
    with c.fault("kill:leader"):
        app.wait_for("200 orders placed")
    assert c.messages("orders").lost(app.acknowledged) == []
"""

import contextlib
import itertools
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self

from msgspec.structs import replace

from checkers.programs.observations import ConsumerStop, MissingKeys, Moment, Observation
from checkers.programs.standstill import RESUME_MIN_S
from lab.apps.background.background_process import BackgroundProcess
from lab.apps.background.blocking_clients import BlockingConsumer, BlockingProducer
from lab.apps.background.clients_of_test import ClientsOfTest
from lab.apps.background.cluster_arguments import tables_of_arguments, tables_with_workload
from lab.apps.background.differences import warn_of
from lab.apps.background.driven_load import Load
from lab.apps.background.experiment import Experiment
from lab.apps.background.faults_of_test import FaultsOfTest
from lab.apps.background.node_logs import WAIT_S, ExpectedLine, Node, node_roles
from lab.apps.background.single_fault import ArmedFault
from lab.apps.background.single_fault import Fault as Fault
from lab.apps.background.spawning import Launch, Spawner
from lab.apps.background.startup import with_spare_hosts
from lab.apps.background.system_clients import SystemConsumer, SystemProducer
from lab.apps.control.cluster_requests import GetStatus
from lab.apps.control.program_requests import BeginRecording, OfferAddresses
from lab.apps.control.request import Request
from lab.apps.control.topic_requests import EmptyTopics, ExamineStores, FollowTopic
from lab.apps.program_faults.consumer_stops import hold_for_stop
from lab.apps.program_faults.fault_play import AimedFault, FaultPlay
from lab.apps.program_faults.program_targets import checked_action
from lab.apps.programs.addresses import Addresses, parse_addresses
from lab.apps.programs.application_report import ApplicationRecording
from lab.apps.programs.database import KeySource
from lab.apps.programs.handling import standstill_text
from lab.apps.programs.messages import Lost, Messages
from lab.apps.programs.program import Program, Supervision
from lab.apps.programs.program_command import words_of
from lab.apps.programs.progress import Progress
from lab.apps.programs.reporter import Reporter
from lab.apps.programs.unhandled_keys import await_keys_of_test, handling_advice
from lab.errors import LabError, PlanError, ProgramError
from lab.hosts.networking.machine_ports import relay_for
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.show import Plain
from lab.stages.checking.checked_plan import CheckedPlan, check_plan, check_tables
from lab.stages.results.trusted_code import code_of_plan
from lab.systems.registry import driver_of
from nodes.terminal import visible
lazy from checkers.results.verdict import Verdict
lazy from lab.apps.background.default_faults import play_default_faults

RUNS: Final = Path("runs")
NO_ADDRESSES: Final = Addresses()
HANDLED_S: Final = 60.0
ONLY_FOR_COMMANDS: Final = "target, exit_code and may_remove are for an operator's command: see help(cluster.spawn)"


def cluster(
    plan: str | Path | None = None,
    *,
    mode: str | None = None,
    topics: Sequence[str] = (),
    settings: Mapping[str, Any] | None = None,
    out: str | Path = RUNS,
    reach: int | Iterable[int] = (),
    aliases: str | Iterable[str] = (),
    **options: Any,
) -> Cluster:
    """Start a cluster and return when it serves requests. Raises PlanError, SetupError.

    Without a ``mode`` it is one group of three brokers that elects its leader, or a master and a slave if ``settings``
    (RocketMQ's properties) has a brokerRole. ``options`` are the other keys of a plan's table [cluster]: ``replicas``,
    ``groups``, ``namesrvs``, ``system="rocketmq"``, ``version``, ``roles``, … ``partitions`` is the number of
    partitions or queues of each topic, and ``workload`` is as for `Cluster.load`. A ``plan`` can set all of these, too.
    Brokerlab's own nodes get one proxy for gRPC clients if the extra `grpc` is installed, unless ``proxies`` says
    otherwise.

    Programs find the cluster at localhost with the vendor's default port, and at the ``aliases``, such as "kafka:9092".
    They also reach those ports of this machine's localhost that ``reach`` names, such as a database's.
    """
    addresses = parse_addresses(reach, aliases)
    tables_and_source = tables_of_arguments(plan, mode, topics, settings or {}, options)
    return Cluster(check_tables(*tables_and_source, with_spare_hosts), topics, Path(out), addresses)


class Cluster:
    """A running cluster. Only programs that `spawn` has started can reach its addresses; sockets of the test itself
    cannot."""

    def __init__(
        self, plan: Plan | CheckedPlan, topics: Sequence[str], out: Path, addresses: Addresses = NO_ADDRESSES
    ) -> None:
        self.addresses = addresses
        """What its programs reach beside the nodes."""
        self._relay()  # a mistake is refused before any node starts
        self._checked = plan if isinstance(plan, CheckedPlan) else check_plan(with_spare_hosts(plan))
        self.plan = self._checked.plan
        self.topics = tuple(dict.fromkeys([*topics, *self.plan.cluster.topics, *self.plan.cluster.topic_types]))
        self.failed = False
        """Whether messages were lost or the test failed. The folder with the nodes' logs is then kept."""
        self.keeps_folder = False  # even if nothing has failed
        self.losses: list[Lost] = []
        self._out = out
        self._numbers = itertools.count(1)  # for the names of programs
        for sentence in self._checked.about_services:
            Plain().line(sentence)
        self._open()

    def _open(self, checked: CheckedPlan | None = None) -> None:
        """Start the nodes, for another plan than the cluster's own only until the next `reset`."""
        checked = checked or self._checked
        self.plan = checked.plan
        self._process = BackgroundProcess(checked, self.topics, self._out)
        self._has_had_messages = False  # whether earlier tests may have sent any to these nodes
        location = self._process.location
        self.namesrv = ";".join(location.name_servers)
        self.brokers = ",".join(location.brokers)
        self.clients = tuple(location.clients)
        self.environment = location.environment
        self._own_clients = ClientsOfTest(self._process, self._ask, self._note_sent)
        self._begin_recording()

    def _relay(self) -> str:
        return relay_for(self.addresses.reached) if self.addresses.reached else ""

    def _begin_recording(self) -> None:
        self._ask(OfferAddresses(self.addresses, self._relay()))
        start = self._ask(BeginRecording())
        self.began_ns = start.start_ns  # times in `story` and on the report page are counted from here
        self.recording = ApplicationRecording(start, self._ask, has_topics=bool(self.topics))
        self.recording.gates = self.plan.judge.gates
        self.reporter = Reporter(
            self._process.folder, self.recording, self.habits, next(iter(self.topics), self.plan.load.topic)
        )
        self._experiment = Experiment(self._process.folder, self._ask, self._process.location, self.reporter)
        self._faults = FaultsOfTest(self._process, self.recording, self._experiment)
        self._spawner = Spawner(self._process, self.recording, self._experiment, self._numbers)
        self.resume_s = max(RESUME_MIN_S, self.recording.recovery_s)  # for a program to go on after a healing
        self.redelivery_s = self.recording.redelivery_s  # for which the messages of a dead consumer may wait
        self.last_play: FaultPlay | None = None
        self._followed = ""  # the topic of `follow`
        self._key_patterns: dict[str, str | None] = {}  # by topic, as the test has given them to `messages`

    # --- for tests

    @property
    def folder(self) -> Path:
        """The folder with the configuration, the logs and the stores of all nodes, and with the output of programs."""
        return self._process.folder.path

    @property
    def report(self) -> Path | None:
        """The page with the verdict, once it is written."""
        return self.reporter.report

    @property
    def is_under_load(self) -> bool:
        """Whether `load` has started the lab's clients, and `judge` has not ended them."""
        return self._experiment.is_under_load

    @property
    def endpoints(self) -> str:
        """The addresses of the proxies, as gRPC clients take them. Raises PlanError if the cluster has no proxy."""
        if not self._process.location.endpoints:
            raise PlanError(f"the cluster has no proxy: {driver_of(self.plan).proxy_advice()}")
        return self._process.location.endpoints

    def spawn(
        self,
        program: str | Path | Callable[..., Any],
        *arguments: object,
        acknowledged: KeySource | None = None,
        handled: KeySource | None = None,
        topic: str | None = None,
        host: str | None = None,
        env: Mapping[str, str] | None = None,
        cwd: str | Path | None = None,
        supervision: Supervision = Supervision.NONE,
        target: str | Node | None = None,
        exit_code: int | None = 0,
        may_remove: str = "nothing",
        group: str | None = None,
        request: str | Sequence[str] | None = None,
    ) -> Program:
        """Start a program on a host of the cluster. It gets the variables of `environment`: BROKERS has the brokers'
        addresses, with commas between them, and each other role has its own, such as NAMESRV_ADDR or SENTINELS.
        Further ones have the names that client libraries read.

        ``program`` may be a Python function, also an asynchronous one. A new process calls it with copies of the
        ``arguments``, and has those variables in ``os.environ``.

        ``acknowledged`` is a regular expression. Its first group matches, in the program's output, the key of each
        message that the program regards as safely stored. ``handled`` does the same for the messages that it has
        handled as a consumer. Each may also be a function that returns all such keys from the application's database;
        the lab calls it repeatedly, in other threads of the test.

        ``request`` is a command that makes a service send, such as ``curl -fsS localhost:8000/orders -d id={key}``. The
        lab repeats it with a new ``{key}``, and exit code 0 acknowledges that key. A pattern ``acknowledged`` then
        finds the keys in the command's output.

        ``topic`` tells `judge` where those messages are, if several topics may have them.
        ``group`` names the program's consumer group, where the lab cannot learn it.

        The program runs on ``client-1`` unless ``host`` names another of `clients`. It can reach the cluster, the
        programs that run there, and the ports of ``cluster(reach=…)``, and nothing else.

        It is an operator's command if it has a ``target`` node, or if it starts under `load` without a pattern. That is
        a step of the run, for which ``host``, ``exit_code`` and ``may_remove`` mean what they do in a plan.
        Raises PlanError.
        """
        has_pattern = acknowledged is not None or handled is not None or request is not None
        launch = Launch(program, arguments, host or self.clients[0], self.environment, env or {}, cwd, supervision)
        if target is not None or (self.is_under_load and not has_pattern):
            if has_pattern:
                raise PlanError(ONLY_FOR_COMMANDS)
            return self._spawner.start_command(launch, target, exit_code, may_remove)
        if (exit_code, may_remove) != (0, "nothing"):
            raise PlanError(ONLY_FOR_COMMANDS)
        repeated = words_of(request, "request") if isinstance(request, str) else request
        started = self._spawner.start_program(launch, acknowledged, handled, topic, repeated)
        if group:
            self.recording.named_groups[started.name] = group
        return started

    def load(self, rate: int | None = None, *, idle: bool = False, workload: str | Path | None = None) -> Load:
        """Start the lab's own producers and consumers on the first topic, as a plan's table [load] describes them, or
        let them go on. Returns when enough sends are acknowledged for a first fault; with ``idle`` nothing is sent yet.

        ``rate`` is the number of sends a second. ``workload`` is a name or the path of a workload file; unless the
        cluster was started with it, new nodes replace the unused ones. Raises PlanError, and SetupError if the cluster
        refuses all sends.
        """
        if workload is not None:
            self._change_workload(str(workload))
        if self._has_had_messages and driver_of(self.plan).reuses_queue_offsets:
            self._replace_reused_nodes()
        return self._experiment.load(rate, idle=idle)

    def judge(self, *, key: str | None = None, resume_within: float | None = None) -> Verdict:
        """Heal all faults, end the load and the programs that have a pattern, read all messages back, and return the
        verdict of all checks.

        ``key`` is as for `messages`. ``resume_within`` is how many seconds the programs have to go on after a fault.
        The cluster's folder is kept, with `report`. A second call returns the same verdict. Raises PlanError if there
        was nothing to judge, and SetupError if the recording is incomplete.
        """
        if self._experiment.verdict is None:
            topics = [topic for topic in dict.fromkeys([*self.topics, self._followed, *self._key_patterns]) if topic]
            self._experiment.finish_programs(self, topics, {**self._key_patterns, "": key}, resume_within)
        self.keeps_folder = True
        verdict = self._experiment.judge(code_of_plan(self.plan), self._out)
        self._faults.note_all_healed()  # by the drain, even if the block of a fault has not ended yet
        return verdict

    def node(self, word: str) -> Node:
        """Return the node with this name, or the one that a target of faults means now: leader, follower,
        broker-b/master, … Raises PlanError if the word means no node, or several."""
        return self._experiment.node(word)

    def expect_log(
        self, text: str, *nodes: str | Node, timeout: float = WAIT_S
    ) -> contextlib.AbstractContextManager[ExpectedLine]:
        """Return a context manager that marks the ends of the logs, and at the end of its block waits for a later line
        that contains ``text``. It yields that line, with its ``node`` and its ``text``.

        In ``text``, ``*`` stands for any characters and ``|`` separates alternatives. Without ``nodes``, all count.
        The end of the block raises UnprovenError if there is no such line within ``timeout`` seconds.
        """
        return self._experiment.expect_log(text, nodes, timeout)

    def follow(self, topic: str) -> bool:
        """Let faults go by the leaders of a topic that a program creates itself, and that is therefore not among the
        ``topics``, from when it exists. Returns whether it exists now."""
        self._followed = self.reporter.topic = topic
        self._experiment.note_unplanned(f"its faults went by the leaders of the topic {topic}")
        return self._ask(FollowTopic(topic)).exists

    def fault(self, spec: str, *programs: Program) -> Fault:
        """Inject a fault now, in the notation of `lab faults`: kill:leader, partition:halves, destroy:master, …

        With ``programs`` the fault hits them: "kill", "kill,signal=TERM", "pause", or "partition", which cuts their
        hosts off. The healing of a kill starts them again. kill:client-1 and pause:client-1 hit all programs there.
        The kill of one consumer first holds its work on a message, unless another fault is open.

        Raises PlanError if the fault cannot work; the run then has no trace of it. Raises UnprovenError if it was
        attempted, and the cluster's state does not prove that it took effect.
        """
        is_one_program = len(programs) == 1 and programs[0] in self.recording.programs
        action = checked_action(spec) if is_one_program else ""
        stop = self._await_message_in_hand(programs[0], action) if action.startswith("kill") else None
        fault = self._faults.inject(spec, programs)
        if stop is not None:
            self.note(replace(stop, fault=fault.times.id))
        return fault

    def arm(self, spec: str) -> ArmedFault:
        """Let a fault wait for its moment, as ``kill:that-node,when=log:elected`` does, and return as soon as the lab
        watches for that moment. Raises PlanError if the notation is wrong."""
        return self._faults.arm(spec)

    def default_faults(self, producer: Program, *consumers: Program) -> list[str]:
        """Inject and heal the default faults of `lab try` while these programs run, and return when they have gone on.
        Each is stopped and started again. Then ask `lost` or `judge`. The result says what could not be tried.

        Raises UnprovenError if a program ends or stalls too early, or if the stops of a consumer have missed its
        work, and PlanError after another fault or with `load`.
        """
        self._experiment.refuse_after_verdict()
        if self._experiment.has_load:
            raise PlanError("the default faults are for programs alone; beside load(), inject faults with fault()")
        return play_default_faults(
            self, self._checked, producer, consumers, self.resume_s, has_database=bool(self.addresses.reached)
        )

    def play(self, faults: Sequence[AimedFault], producer: Program, consumers: Sequence[Program]) -> FaultPlay:
        """Begin to inject and heal the faults of a plan. The programs need a `Supervision`."""
        self.last_play = FaultPlay(self._ask, self.recording.faults, faults, producer, consumers)
        return self.last_play

    def heal(self) -> None:
        """Heal all open faults, the newest first. Raises UnprovenError if the cluster's state does not prove that they
        are healed."""
        self._faults.heal_all()

    def messages(self, topic: str, *, key: str | None = None) -> Messages:
        """Return the messages of a topic. ``key`` is a regular expression that finds the key in a message's body."""
        record = self.recording.readings.append
        self._key_patterns[topic] = key or self._key_patterns.get(topic)
        return Messages(
            topic,
            key,
            None,
            self._ask,
            self._explain,
            record,
            self.recording.taken_keys,
            self._standstill,
            self.habits,
            self._sent_texts,
        )

    def unhandled(
        self, keys: Iterable[object], *programs: Program, timeout_s: float = HANDLED_S, timeout: float | None = None
    ) -> Lost:
        """Return the keys that none of the programs has acknowledged, for programs that share the work as members of
        one consumer group.

        Returns as soon as every key is acknowledged, otherwise after the timeout or when all programs have ended.
        ``timeout`` is another name of ``timeout_s``. Raises UnprovenError without keys or programs, and if keys are
        missing while a fault still holds one of the programs.
        """
        missing, explanation = await_keys_of_test(
            self, keys, programs, timeout_s if timeout is None else timeout, self._key_patterns
        )
        return self._record_loss(missing, explanation) if missing else Lost()

    def producer(self, group: str = "brokerlab-test") -> BlockingProducer | SystemProducer:
        """Return a producer for the test's own code."""
        return self._own_clients.producer(group)

    def consumer(
        self, topic: str, group: str | None = None, expression: str = "*"
    ) -> BlockingConsumer | SystemConsumer:
        """Return a consumer for the test's own code, which begins with the first message. Further calls return the same
        consumer.

        Each topic has its own consumer group unless ``group`` names one. Only on RocketMQ do the brokers know that
        group, and filter by ``expression``. Raises PlanError if the group already consumes another topic or expression
        here.
        """
        return self._own_clients.consumer(topic, group or f"brokerlab-test-{topic}", expression)

    def nodes(
        self, *, role: str | None = None, partition: int | None = None, own_words: bool = False
    ) -> dict[str, str]:
        """Return the role of each running node (master, slave, namesrv, controller, …), and the state of any other
        (dead, paused, destroyed). Proxies are left out, so that the result does not depend on the extra `grpc`.

        ``role`` selects the nodes of one role, such as "broker". ``partition`` selects the replicas of one partition of
        the first topic; without it, a broker that leads any is a master. With ``own_words``, master and slave are
        called as the system calls them. Raises PlanError for a role or a partition that the cluster does not have.
        """
        status = self._ask(GetStatus())
        return node_roles(self._checked.topology, status, role, partition, own_words=own_words)

    def store_doubts(self) -> list[str]:
        """Return a sentence for each power cut or other fault of a store that may have missed the messages of the first
        topic, because the system keeps them elsewhere. This may end all nodes, so call it last."""
        return self._ask(ExamineStores()).doubts

    def new_differences(self) -> list[str]:
        """Return a sentence for each call since the last time that our nodes have served, and that Apache's would
        refuse, ignore or delay. Those that nobody has asked for become warnings at the end of the `with` block."""
        return self._process.new_differences()

    # --- for explanations

    def habits(self, *topics: str, programs: Sequence[Program] = ()) -> dict[str, list[str]]:
        """Return, by the kinds of `Habit`, what the connections of these programs, or of all, show about these topics,
        or about all of the test. Nothing if the cluster is gone."""
        topics = topics or (*self.topics, self._followed, *(reading.topic for reading in self.recording.readings))
        return self.recording.ask_behaviours(topics, programs)

    def handling_advice(self, programs: Sequence[Program], missing: Sequence[str], keys: Sequence[str]) -> list[str]:
        """Return sentences about why these consumers may have left some of the keys unhandled."""
        return handling_advice(self, programs, missing, keys)

    def note(self, observation: Observation) -> None:
        """Add an observation about the programs to the history."""
        self.recording.notes.append(observation)

    def explain_failure(self, error: BaseException | None) -> None:
        """Add the reasons of a verdict that is not valid to the error of a failed `assert`."""
        text = self.reporter.verdict_text
        verdict = self._experiment.verdict
        if isinstance(error, AssertionError) and text and not verdict and text not in getattr(error, "__notes__", ()):
            error.add_note(text)

    # --- between tests, and the end

    def reset(self) -> None:
        """Restore the state that the cluster had after its start: end all programs, heal all faults, empty the topics
        and delete the offsets of consumer groups.

        The nodes are restarted only if a fault cannot be healed, or if the running cluster cannot be emptied.
        They are also restarted after a warning about a difference from Apache's nodes, since they give each only once.
        """
        self._has_had_messages |= bool(self.recording.programs or self.recording.sent_ns)
        self.end_programs()
        self._own_clients.close_consumers()
        self._experiment.close()
        has_run = self._experiment.has_load or self._experiment.verdict is not None
        is_used_up = self._experiment.has_used_up_cluster or any(one.lasts for one in self.recording.faults)
        if is_used_up or self._process.has_differences() or not self._restore():
            self.close()
            self.keeps_folder = self.keeps_folder and not has_run  # that was for the judged run
            self._open()
        self._begin_recording()

    def refuse_unnoticed(self) -> None:
        """Raise ProgramError if a program has failed and the test has not asked how it ended. Otherwise a test would
        pass although its service has crashed."""
        for program in self.recording.programs:
            if not self.failed and (problem := program.unnoticed):
                self.failed = True
                raise ProgramError("\n".join([problem, *self.recording.ask_missed_addresses()]))

    def end_programs(self) -> None:
        """Kill every program that still runs. One that a fault has killed is not started again."""
        for program in self.recording.programs:
            program.end_requests()
            if program.running or program.killed or not program.ended:
                program.kill()

    def story(self, *, brief: bool = False) -> str:
        """Return a report for the reader of a failed test: the verdict if it has one, the faults with their times, the
        last output of each program, and the folder of the logs. With ``brief`` it has the faults only, and the report
        of a folder that is kept."""
        return self.reporter.text(self.topics, brief=brief, keeps_folder=self.keeps_folder)

    def close(self) -> None:
        """Stop the cluster and all programs. The folder is deleted unless something has `failed`. A second call does
        nothing."""
        if self._process.is_stopped:
            return
        self._own_clients.close()
        self._experiment.close()
        self._process.stop()
        for program in self.recording.programs:
            program.forget()
        if not (self.failed or self.keeps_folder):
            self._process.delete_folder()
        warn_of(self.new_differences())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.failed = self.failed or error is not None
        self.explain_failure(error)
        try:
            self.refuse_unnoticed()
        finally:
            self.close()

    # --- internal

    def _await_message_in_hand(self, victim: Program, action: str) -> ConsumerStop | None:
        """Prepare the kill of a consumer, if the keys of the test's producers can show what it has in hand. An idle
        one only gets a remark, since the test has chosen that time."""
        self._experiment.refuse_after_verdict()
        recording = self.recording
        topic = recording.named_topics.get(victim.name, self.reporter.topic)
        programs = [one for one in recording.programs if recording.named_topics.get(one.name, topic) == topic]
        producers = [one for one in programs if one.is_producer]
        consumers = [one for one in programs if one.is_consumer]
        is_only_producer = victim.is_producer and not victim.is_consumer
        if is_only_producer or not producers or any(not (one.lasts or one.healed_ns) for one in recording.faults):
            return None
        progress = Progress(self, topic, self._key_patterns.get(topic), producers, consumers)
        stop = hold_for_stop(progress, victim, action, self.resume_s)
        if not victim.is_consumer:
            if stop.moment is Moment.AT_WRITE:
                text = f"The lab does not know what {victim.name} had handled, so its stop may have missed its work."
            else:
                text = f"No work of {victim.name} was held, so its stop may have put nothing at risk."
            recording.remark(f"{text} Spawn a consumer with handled=, a pattern or a function that returns its keys.")
            return None
        if stop.moment is Moment.IDLE:
            recording.remark(f"{victim.name} had no message in hand when it was stopped, so that put nothing at risk.")
            return None
        return stop

    def _change_workload(self, workload: str) -> None:
        """Start new nodes for another workload, which may need other settings and another topic. Raises PlanError."""
        checked = check_tables(tables_with_workload(self._checked.plan, workload), ParsedToml("load(…)"))
        if checked.plan.load == self.plan.load:
            return
        if self._is_used():
            raise PlanError(
                f"another workload needs new nodes: call load() first, or ask for cluster(…, workload={workload!r})"
            )
        self.close()
        self._open(checked)

    def _is_used(self) -> bool:
        """Return whether this test has done something with the nodes."""
        experiment = self._experiment
        has_steps = self.recording.programs or self.recording.faults or experiment.has_used_up_cluster
        return bool(has_steps or self._followed or experiment.reads_logs or self._own_clients.are_in_use)

    def _replace_reused_nodes(self) -> None:
        """Start new nodes in place of those of an earlier test. Raises PlanError if this test has used them already."""
        if self._is_used():
            raise PlanError(
                "the load cannot be judged on these brokers, whose logs still have the messages of an earlier test: "
                "call load(idle=True) before anything else, or ask for cluster(…, fresh=True)"
            )
        self.close()
        self._open()

    def _restore(self) -> bool:
        """Heal and empty the running cluster; return whether that succeeded. A message left over from this test could
        otherwise be taken for a message of the next test that has the same key."""
        if not self._process.location.empties:
            return False
        topics = self.topics or (self.plan.load.topic,)
        try:
            self.heal()
            self._ask(EmptyTopics(list(dict.fromkeys([self.plan.load.topic, *topics]))))
            return not any(self.messages(topic).read() for topic in topics)
        except LabError as error:
            Plain().line(f"The cluster could not be emptied, so it gets new nodes: {error}")
            return False

    def _sent_texts(self, topic: str) -> Collection[str]:
        return self.recording.sent_by_topic.get(topic, ())

    def _standstill(self, name: str) -> str:
        return standstill_text(self.recording, name, self.resume_s)

    def _note_sent(self, topic: str, texts: Sequence[str]) -> None:
        self._experiment.note_unplanned("its own code sent messages")
        self.recording.note_sent(topic, texts)

    def _ask[AnswerT](self, request: Request[AnswerT]) -> AnswerT:
        """Send a request to the present background process, which `reset` may replace."""
        return self._process.ask(request)

    def _explain(self, topic: str, lost: Sequence[str], checked: Sequence[str]) -> Lost:
        self.note(MissingKeys(t_ns=time.monotonic_ns(), topic=topic, keys=tuple(lost), checked=len(checked)))
        return self._record_loss(lost, self.reporter.explain_loss(topic, lost, len(checked)))

    def _record_loss(self, lost: Sequence[str], explanation: str) -> Lost:
        self.failed = True
        explanation = visible(explanation)
        self.reporter.loss_text = explanation
        self.losses.append(Lost(lost, explanation))
        return self.losses[-1]
