"""The types of a test plan's TOML tables [[fault]] (one scheduled fault each) and [nemesis] (random faults)."""

from typing import Annotated, Any, Final

from msgspec import Meta, Struct, field

from lab.plan.duration import Duration
from lab.plan.key_doc import Setting, key_doc
from nemesis.command_step import TARGET_HOST
from nemesis.effects import Effect, Need
from nemesis.injectors.custom_injectors import DEFAULT_TIMEOUT_S, Command, Removal
from nemesis.vocabulary import effects_of

ANY_EXIT_CODE: Final = "any"
FAILOVER: Final = "failover"
SERVICE: Final = "service"
DISK_USE: Final = "disk-use"
NO_SPACE: Final = "no-space"
OF_DISKS: Final = (DISK_USE, NO_SPACE)
ELECTION: Final = "election"
SENDS: Final = "sends"
STEADY: Final = "steady"
OVERTAKEN: Final = "overtaken"
USUAL_SENDS: Final = 10
REACTIONS: Final = (FAILOVER, SERVICE, ELECTION, SENDS, OVERTAKEN, STEADY, *OF_DISKS)
"""What a fault can last until, apart from the beginning of another fault."""
LONGEST_HEALING: Final = Duration.seconds(20)
"""A fault waits at most so long for a healing that it outlasts: a node may not start while another is away."""
LONGEST_GATE_WAIT: Final = Duration.seconds(180)
"""The limit of each wait for what a gate needs."""
DISK_IN_USE: Final = Duration.seconds(10)
SERVING: Final = Duration.seconds(3)
"""A cluster serves when every group has acknowledged sends for so long."""
EVERY: Final = ",every="
USUAL_INTERVAL: Final = Duration.seconds(15)
SHORTEST_INTERVAL: Final = Duration.seconds(2)


class FaultStep(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One fault: its kind, its target, and when and for how long it is active."""

    kind: Annotated[
        str, key_doc("what happens: a word of `lab faults` or FILE.py; the target may follow a colon", "kill")
    ]
    at: Annotated[
        Duration, key_doc("when, counted from the start of the load, or from after or during; before time_limit", "5s")
    ]
    target: Annotated[
        str,
        key_doc(
            "what it hits: a word of `lab faults`, or a node's name",
            "leader",
            without="as `lab faults` says of the kind",
        ),
    ] = ""
    id: Annotated[str, key_doc("its name in the report", "first-cut", without="f1, f2, … in the order of the file")] = (
        ""
    )
    lasting: Annotated[Duration | None, key_doc("how long it lasts", "4s", without="until all load is over")] = field(
        default=None, name="for"
    )
    options: Annotated[
        dict[str, Setting], key_doc("options of the kind, as `lab faults` has them", {"clients": "split"})
    ] = {}
    every: Annotated[
        Duration | None,
        key_doc(
            "repeats the fault with this period (1s at least) until for is over; each lasts 60 % of the period",
            "3s",
            without="once",
        ),
    ] = None
    after: Annotated[
        str, key_doc("the id of an earlier fault: at counts from its healing, and may be left out", "f1")
    ] = ""
    during: Annotated[
        str, key_doc("the id of an earlier fault: at counts from its beginning, and may be left out", "f1")
    ] = ""
    until: Annotated[
        str,
        key_doc(
            f"ends it before for has passed: {SERVICE} (every group has acknowledged for {SERVING}, and consumers get "
            f"messages), {FAILOVER} (the same, after other nodes have taken over what its targets led), {ELECTION} "
            f"(as soon as they have), {SENDS} (they have, and then some sends were acknowledged), {OVERTAKEN} "
            "(the same, once their logs are longer than those of its targets, and a leader's timer for silent "
            f"followers has run out), {STEADY} (sends have paused or a leader has changed, and then for 10 to 20 s no "
            f"send has failed), {DISK_USE} "
            f"({DISK_IN_USE} after its targets have used their failing disks), {NO_SPACE} (they have needed space on "
            "their full disks, and the cluster has had time to react), or the id of a later fault that begins during "
            "this one, or after such a fault",
            FAILOVER,
        ),
    ] = ""
    sends: Annotated[
        Annotated[int, Meta(ge=1, le=10**9)] | None,
        key_doc(f"with until = {SENDS}: how many", 100, without=str(USUAL_SENDS)),
    ] = None
    outlasts: Annotated[
        tuple[str, ...],
        key_doc(
            f"the ids of faults that are healed before it, which may take {LONGEST_HEALING} each; for and until count "
            "from then",
            ["f2"],
        ),
    ] = ()
    episode_leader: Annotated[
        str,
        key_doc(
            "a node's name: if another node leads when this fault is due, the two swap names in it and in the faults "
            "that follow; from here on, during counts from a fault's proof, and no fault begins after an "
            "await_recovery that has failed",
            "broker-a-1",
        ),
    ] = ""
    await_service: Annotated[
        Duration | None,
        key_doc(
            f"when due, it waits at most this long until every group has acknowledged for {SERVING}; with this key "
            "or until, the load goes on until the cluster serves again after the last fault",
            "60s",
            without="it does not wait",
        ),
    ] = None
    await_recovery: Annotated[
        bool,
        key_doc("when it is due, it first waits until no send fails any more and all replicas have caught up", True),
    ] = False
    run: Annotated[
        tuple[str, ...] | None,
        key_doc(
            "kind command: the program and its arguments, in which ${NAME} stands for a "
            "[variable](../fault-injection.md#an-operators-command)",
            ["valkey-cli", "-h", "${TARGET_HOST}", "BGSAVE"],
            without="a command needs it",
        ),
    ] = None
    host: Annotated[
        str | None,
        key_doc(
            f"kind command: the host on which it runs; {TARGET_HOST} is that of the target node",
            "client-2",
            without="the first client host",
        ),
    ] = None
    exit_code: Annotated[
        int | str | None,
        key_doc(
            f"kind command: the expected exit code, or {ANY_EXIT_CODE}; another makes the run unknown", 1, without="0"
        ),
    ] = None
    timeout: Annotated[
        Duration | None,
        key_doc(
            "kind command: it is killed after this time, which makes the run unknown",
            "2m",
            without=f"{DEFAULT_TIMEOUT_S:g}s",
        ),
    ] = None
    may_remove: Annotated[
        str | None,
        key_doc(
            f"kind command: the messages whose loss it excuses: {Removal.CONSUMED} (handled when it ends) or "
            f"{Removal.ALL} (sent until it ends)",
            Removal.CONSUMED.value,
            without=Removal.NOTHING.value,
        ),
    ] = None


class Nemesis(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Random faults, drawn from a list with the plan's seed: spread over the time limit, or adaptive."""

    faults: Annotated[
        tuple[str, ...], key_doc("the faults to draw from, in words of `lab faults`", ["kill:leader", "pause:one"])
    ] = ()
    count: Annotated[
        int,
        Meta(ge=0, le=1000),
        key_doc("how many are drawn; time_limit must have room for them", 3, without="as interval says"),
    ] = 0
    interval: Annotated[
        Duration | None,
        key_doc(
            "the mean time from the beginning of one fault to that of the next; a short run still gets as many as are "
            "listed, and two at least",
            "30s",
            least=SHORTEST_INTERVAL,
            without=f"{USUAL_INTERVAL}, if all faults [can recur](../experiments.md#random-faults)",
        ),
    ] = None
    lasting: Annotated[
        Duration | None,
        key_doc("how long each lasts", "4s", without="60 % of the time between two faults, or until a failover"),
    ] = None
    overlap: Annotated[bool, key_doc("whether a fault may begin before the last one is healed", True)] = False
    adaptive: Annotated[
        bool,
        key_doc(
            "draw each fault from the cluster's present state, within what the system promises to survive; faults "
            "narrows the choice and may name bare kinds, lasting is their typical time, and the run writes "
            "schedule.toml",
            True,
        ),
    ] = False
    situations: Annotated[
        tuple[str, ...],
        key_doc(
            "with adaptive: the run brings about these [situations](faults.md#situations-of-a-search) in place of "
            "random faults, however long that takes",
            ["stale-returns-first", "leader-cut-off"],
        ),
    ] = ()
    restarted_leads: Annotated[
        bool,
        key_doc(
            "adaptive faults end with transfer:restarted, if the system promises to survive that, so that the drain "
            "reads from a node that has recovered its store",
            True,
        ),
    ] = False
    skip_missed: Annotated[
        bool,
        key_doc(
            "a fault that finds no target, or whose moment never comes, is counted as skipped, and does not make the "
            "run unknown",
            True,
        ),
    ] = False
    crashed_at: Annotated[
        tuple[str, ...],
        key_doc(
            "kinds of file operation, as file-operations.json of a run names them, that nth=new does not wait for",
            ["broker rename:/config/topics.json"],
        ),
    ] = ()
    first_leader: Annotated[
        str,
        key_doc(
            "a node's name: if another node leads when the load begins, the two swap names in all faults", "broker-a-1"
        ),
    ] = ""


def waits_for_cluster(steps: tuple[FaultStep, ...], nemesis: Nemesis) -> bool:
    """Return whether one of these faults begins or ends when the cluster has reached a state, as a roll does."""
    texts = (*(step.kind for step in steps), *(() if nemesis.adaptive else nemesis.faults))
    takes_long = any(effects_of(text).has(Effect.RESTARTS_PROCESS, Need.BROKER_GROUPS) for text in texts)
    return takes_long or any(map(_waits, steps))


def changes_consumers(steps: tuple[FaultStep, ...], nemesis: Nemesis) -> bool:
    """Return whether one of these steps is a deployment, which lasts until the consumers have left or joined."""
    texts = (*(step.kind for step in steps), *nemesis.faults)
    return any(effects_of(text).has(Effect.CHANGES_CONSUMERS) for text in texts)


def _waits(step: FaultStep) -> bool:
    waits_to_begin = step.await_recovery or step.await_service is not None or step.episode_leader
    return bool(waits_to_begin or step.until or step.outlasts)


def spec_of(step: FaultStep) -> str:
    """Return a fault of a plan in the form that the catalogue reads: kind, target, options."""
    subject = f"{step.kind}:{step.target}" if step.target else step.kind
    options = [f"{key}={_option_text(value)}" for key, value in sorted(step.options.items())]
    return ",".join([subject, *options])


def _option_text(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return str(value)


# --- Converts between a `Command` and the keys of a [[fault]] table that describe it.


def parse_command(step: FaultStep) -> Command | None:
    """Return the command of a step; None if it has no program. Words that the plan's checks refuse have no effect."""
    if step.run is None:
        return None
    return Command(
        argv=step.run,
        host=step.host or "",
        exit_code=None if isinstance(step.exit_code, str) else step.exit_code or 0,
        timeout_s=DEFAULT_TIMEOUT_S if step.timeout is None else step.timeout.s,
        may_remove=next((removal for removal in Removal if removal == step.may_remove), Removal.NOTHING),
    )


def command_keys(command: Command | None) -> dict[str, Any]:
    """Return the arguments of `FaultStep` that describe a command, without defaults; none for None."""
    if command is None:
        return {}
    return {
        "run": command.argv,
        "host": command.host or None,
        "exit_code": ANY_EXIT_CODE if command.exit_code is None else command.exit_code or None,
        "timeout": None if command.timeout_s == DEFAULT_TIMEOUT_S else Duration.seconds(command.timeout_s),
        "may_remove": None if command.may_remove is Removal.NOTHING else command.may_remove.value,
    }
