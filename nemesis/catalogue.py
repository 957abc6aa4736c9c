"""Parses a fault's text, such as ``kill:leader,when=elected``, into a checked `FaultSpec`. Pure.

A spec is ``kind:what`` with options behind commas:

    kill:master   kill:namesrvs   destroy:broker-a/master   destroy:slave,rejoin=yes   promote:slave   pause:one
    partition:halves              partition:isolate-master,clients=split     partition:replication
    partition:one-way-in:master   partition:namesrvs                         partition:[[client-1],[leader]]

In groups that elect their leader also

    kill:leader   kill:majority   kill:leader-minority   partition:isolate-leader-minority,clients=split
    transfer:follower             add   add:broker-a     remove:follower   remove:leader,back=yes

and at the worst moment of an election, for which the fault waits

    kill:voter    kill:elected,after=200ms      partition:isolate-elected    partition:halves,when=voter
    remove:follower,by=elected                  asks the new leader before it has committed anything

Any fault can wait for a state of a node, and ``that-node`` means this node:

    power:that-node,when=catching-up            kill:leader,when=log:snapshot*done,of=broker-a-2,within=60s

``kill`` and ``power`` can also wait for a file operation, and then hit its node unless they name a target:

    kill,when=file:rename:meta.sum              power:all,when=file:sync:commitlog/#,nth=100

``blackhole:leader`` is a partition around its target under a name of its own: all packets from and to it are lost.
The options of ``line`` say how the links of a host are impaired: ``line:leader,delay=40ms,loss=5%``.
"""

import dataclasses
import functools
import re
from collections.abc import Callable, Mapping

from nemesis import vocabulary
from nemesis.effects import Effect, Need
from nemesis.fault import Fault
from nemesis.injectors.consumer_deployments import DEPLOY, ConsumerChange
from nemesis.injectors.custom_injectors import Command
from nemesis.parsing.option_values import CatalogueError as CatalogueError
from nemesis.parsing.option_values import awaits_election, parse_after, parse_seconds, render_nearest, unknown_word
from nemesis.parsing.request import FaultSpec as FaultSpec
from nemesis.parsing.request import Request, names_in
from nemesis.parsing.shape_parsing import TARGETED_SHAPES
from nemesis.parsing.suggest import synonym
from nemesis.targets import CONSUMER, MOMENT_WORDS, THAT_NODE, WORDS
from nemesis.timing.file_moments import FILE, FileMoment
from nemesis.timing.log_pattern import IN_SPEC, LOG, LogPattern
from nemesis.timing.log_pattern import without_pattern as without_pattern
from nemesis.timing.moments import AtMoment, Trigger
from nemesis.vocabulary import all_kinds, declared_kind
from nemesis.vocabulary import effects_of as effects_of
from nemesis.vocabulary import kind_of as kind_of
from nemesis.world import Lag, Moment

KINDS = tuple(vocabulary.MODULES)
"""All kinds of faults."""
_TRIGGER_OPTIONS = tuple(option.word for option in vocabulary.EVERY_KIND)
"""Options of every kind: at which moment, and how long after it."""
_BLANK_OR_EQUALS = re.compile(r"\s*[\s=]\s*")
_LEADERSHIP_KEYWORD = re.compile(r"leader|follower|master|slave|elected|voter")
"""Finds the targets that depend on who leads."""


def parse(
    text: str, mask: Callable[[Mapping[str, str]], Mapping[str, str]] = dict, command: Command | None = None
) -> FaultSpec:
    """Return the checked `FaultSpec` for a text such as ``kill:leader,when=elected``. Raises CatalogueError.

    The option ``when`` is a trigger: an event that the fault waits for. Two arguments serve one kind of fault each:
    `mask` hides secrets in the settings of a rolling restart; the default, `dict`, only copies them.
    `command` is the program of a ``command`` step.
    """
    request, trigger_options = _split_text(text)
    request = dataclasses.replace(request, mask=mask, command=command)
    if "when" in trigger_options:
        return _parse_triggered(request, trigger_options)
    _reject_trigger_only_syntax(text, trigger_options)
    return _run_parser_of_kind(request)


def _split_text(text: str) -> tuple[Request, dict[str, str]]:
    """Split a fault's text into a `Request` and its trigger options (when, of, within, after and nth).

    ``kill:leader,signal=TERM,when=elected`` gives a request with the option ``signal``, and ``{"when": "elected"}``.
    The request keeps the trigger options as text for the history (`after_text`), and the delay in seconds (`after_s`).
    """
    kind, target_and_options = _split_kind(text)
    target, options = _parse_options(text, kind, target_and_options)
    _reject_misspelt_deploy(text, kind, target, options)  # such as roll:consumers for deploy:roll
    trigger_options = {key: options.pop(key) for key in _TRIGGER_OPTIONS if key in options}
    trigger_text = ",".join(f"{key}={value}" for key, value in trigger_options.items())
    request = Request(  # `parse_after` gets the target, since a target such as "elected" is a trigger, too
        text, kind, target, options, after_s=parse_after(text, target, trigger_options), after_text=trigger_text
    )
    return request, trigger_options


def _reject_misspelt_deploy(text: str, kind: str, target: str, options: Mapping[str, str]) -> None:
    """Raise CatalogueError for a fault such as ``roll:consumers``, which must be written as ``deploy:roll``."""
    targets_consumers = target.removesuffix("s") == CONSUMER
    suggestion = _suggested_deploy_step(kind, options)
    if targets_consumers and suggestion:
        raise CatalogueError(f"{text}: the step that does this to consumers is {suggestion}", suggestion)


def _split_kind(text: str) -> tuple[str, str]:
    """Split ``kill:leader`` into ``kill`` and ``leader``. Raises CatalogueError if the kind is not known."""
    kind = kind_of(text)
    rest = text.strip()[len(kind) :].removeprefix(":")
    if kind in WORDS:  # a target, such as "leader", in place of the kind
        raise CatalogueError(f"{text}: {kind} says who is hit; say what happens, too, for example pause:{kind}")
    if not vocabulary.is_declared(kind):
        if corrected_text := _guess_separators(text, kind, rest):
            raise CatalogueError(f"{text}: did you mean {corrected_text}?", corrected_text)
        raise unknown_word(text, "fault", kind, KINDS)
    return kind, rest


def _reject_trigger_only_syntax(text: str, trigger_options: Mapping[str, str]) -> None:
    """Raise CatalogueError if the fault `text`, which has no trigger (``when=``), uses an option or target that needs
    one."""
    for option in ("of", "within", "nth"):
        if option in trigger_options:
            raise CatalogueError(f"{text}: {option} belongs to a moment; add one, such as when=elected")
    if THAT_NODE in text:
        raise CatalogueError(f"{text}: {THAT_NODE} is the node of a moment; add one, such as when=catching-up")


def _parse_triggered(request: Request, trigger_options: Mapping[str, str]) -> FaultSpec:
    """Return the spec of a fault that waits for an event, such as ``kill:leader,when=catching-up,of=broker-a``.

    `request.options` no longer has the `trigger_options`, so it gives an immediate fault, which is then wrapped to
    wait. The option ``of`` names the nodes to watch for the event.
    """
    _check_can_have_trigger(request)
    target = _target_of_triggered(request)
    immediate_spec = _run_parser_of_kind(Request(request.text, request.kind, target, request.options))
    trigger = _parse_trigger(request.text, trigger_options, request.after_s)
    waiting_spec = _with_trigger(immediate_spec, trigger, request, target)
    watched_nodes = names_in(request.text, trigger_options["of"]) if "of" in trigger_options else ()
    return dataclasses.replace(waiting_spec, watched=watched_nodes)


def _with_trigger(spec: FaultSpec, trigger: Trigger, request: Request, target: str) -> FaultSpec:
    """Return a copy of `spec` whose fault waits for `trigger` before it is injected. `AtMoment` does the waiting."""
    description = ",".join(filter(None, (spec.asked, request.after_text)))  # such as "leader,when=elected"
    needs_roles = _depends_on_leader(spec, target)
    build_for_node = functools.partial(_fault_on_node, request, target)

    def make() -> Fault:
        placeholder = spec.make()  # the real fault is built when the trigger's node is known
        return AtMoment(placeholder, build_for_node, trigger, description, needs_roles=needs_roles)

    return dataclasses.replace(spec, asked=description, make=make)


def _depends_on_leader(spec: FaultSpec, target: str) -> bool:
    """Return whether a fault must know the current leaders in order to choose its nodes."""
    # Leadership transfers, membership changes and promotions.
    if declared_kind(spec.kind).elected or spec.effects.has(Effect.PROMOTES):
        return True
    if target in TARGETED_SHAPES:  # a partition such as "one-way-in" that names no node hits the leader
        return True
    target_and_options = spec.asked  # such as "client-1,to=follower"
    return bool(_LEADERSHIP_KEYWORD.search(target_and_options))


def _check_can_have_trigger(request: Request) -> None:
    """Raise CatalogueError if the fault does not support its trigger: the event ("moment") in its option ``when=``.

    Rolling restarts and ``add:that-node`` support no trigger. Only crashes can be triggered by a file operation.
    """
    text = request.text
    effects = effects_of(text)
    is_rolling_restart = effects.has(Effect.RESTARTS_PROCESS)
    if is_rolling_restart:  # it has its own start condition: a healthy cluster
        raise CatalogueError(
            f"{text}: {request.kind} waits for a healthy cluster; let a fault during it wait for a moment"
        )
    # The target "that-node" is the node at which the event occurs, but `add` needs the name of a group.
    if request.kind == "add" and THAT_NODE in request.stated_target:
        raise CatalogueError(f"{text}: add takes a broker group")
    if effects.has(Need.WATCHED_FILES):  # the event is a file operation, as in when=file:sync:*
        _check_can_await_file_operation(text, request.options)


def _target_of_triggered(request: Request) -> str:
    """Return the fault's target. If a file operation triggers it, the default is the node of that operation."""
    awaits_file_operation = effects_of(request.text).has(Need.WATCHED_FILES)
    default = THAT_NODE if awaits_file_operation else ""
    return request.stated_target or default


def _fault_on_node(request: Request, written_target: str, node: str) -> Fault:
    """Build a triggered fault once its node is known: ``kill:that-node`` becomes ``kill:broker-1``."""
    target = written_target.replace(f"isolate-{THAT_NODE}", f"isolate:{node}").replace(THAT_NODE, node)
    options = {key: value.replace(THAT_NODE, node) for key, value in request.options.items()}
    resolved_request = Request(request.text, request.kind, target, options, command=request.command)
    return _run_parser_of_kind(resolved_request).fault()


def _suggested_deploy_step(kind: str, options: Mapping[str, str]) -> str:
    """Return the ``deploy:`` step that does to consumers what this fault does to nodes; "" if there is none.

    The kind "roll" gives "deploy:roll"; likewise "add" and "remove". The option ``signal=TERM`` gives "deploy:stop".
    """
    # `ConsumerChange` is a string enum, so its members compare equal to names such as "roll".
    change_name = ConsumerChange.STOP if options.get("signal", "").upper().endswith("TERM") else kind
    return f"{DEPLOY}:{change_name}" if change_name in tuple(ConsumerChange) else ""


def _check_can_await_file_operation(text: str, options: Mapping[str, str]) -> None:
    """Raise CatalogueError unless a file operation (``when=file:``) may trigger the fault `text`.

    The fault must end the process and keep its data directory, as a kill and a power cut do.
    """
    effects = effects_of(text)
    if effects.has(Effect.LOSES_STORE) or not effects.has(Effect.ENDS_PROCESS):  # anything but kill and power
        raise CatalogueError(f"{text}: only kill and power can wait for a file operation")
    # The option window= observes sends before the crash, but the node is blocked ("held") at its file operation.
    if "window" in options:
        raise CatalogueError(f"{text}: a node that is held takes no sends; leave out window")


def _parse_trigger(text: str, options: Mapping[str, str], after_s: float) -> Trigger:
    """Parse options such as ``when=log:snapshot*done,of=leader,within=60s`` into the event that a fault waits for.

    ``when`` is ``file:…``, ``log:…`` or a node state such as ``elected`` or ``behind``. `after_s` is the delay from the
    event to the fault. Raises CatalogueError, which quotes `text`, the whole fault.
    """
    event_type, _, pattern = options["when"].partition(":")
    # `Moment` has the election events, and `Lag` the states of a lagging replica.
    node_states: dict[str, Moment | Lag] = {state.value: state for state in (*Moment, *Lag)}
    if event_type not in (LOG, FILE) and options["when"] not in node_states:
        raise CatalogueError(f"{text}: when={options['when']}{render_nearest(event_type, list(vocabulary.MOMENTS))}")
    watched_nodes = _parse_watched_nodes(text, options)
    within_s = _parse_within(text, options)
    if "nth" in options and event_type != FILE:
        raise CatalogueError(f"{text}: nth counts file operations, as in when={FILE}:rename:*.json")
    try:
        if event_type == FILE:
            return Trigger(FileMoment.parse(pattern, options.get("nth", "1")), watched_nodes, within_s, after_s)
        if event_type == LOG:
            return Trigger(LogPattern.parse(pattern), watched_nodes, within_s, after_s)
        return Trigger(node_states[event_type], watched_nodes, within_s, after_s)
    except ValueError as error:  # a malformed pattern or nth
        raise CatalogueError(f"{text}: {error}") from None


def _parse_watched_nodes(text: str, options: Mapping[str, str]) -> str:
    """Return the option ``of``, such as ``broker-a/leader+broker-b``: the nodes whose events trigger a fault.

    Raises CatalogueError for a word such as ``elected``, whose node is not known before the event.
    """
    watched = options.get("of", "")
    for part in watched.split("+"):
        _group, _, name = part.strip().rpartition("/")
        if name in (*MOMENT_WORDS, THAT_NODE):
            raise CatalogueError(f"{text}: of={watched} names no nodes before the moment; write names, groups or roles")
    return watched


def _parse_within(text: str, options: Mapping[str, str]) -> float | None:
    """Return the option ``within``, the longest wait for a fault's trigger, in seconds; None if it is not given."""
    if "within" not in options:
        return None
    within_s = parse_seconds(text, "within", options["within"])
    if within_s == 0:
        raise CatalogueError(f"{text}: within={options['within']} leaves no time for the moment")
    return within_s


def _run_parser_of_kind(request: Request) -> FaultSpec:
    """Check a request's target, and return the spec that the parser of its kind builds. Raises CatalogueError."""
    if _targets_nodes(request.kind):  # a mistake in the target is reported before one in the options
        _check_target(request.text, request.kind, request.target_selector)
    parse_request = declared_kind(request.kind).parse
    if parse_request is None:
        raise CatalogueError(
            f"{request.text}: the Kind of {request.kind} has no function `parse` that builds the fault"
        )
    spec: FaultSpec = parse_request(request)
    return spec


def _targets_nodes(kind: str) -> bool:
    """Return whether nodes follow the colon, as in ``kill:leader``, and no subcommand, as in ``deploy:stop``."""
    declaration = declared_kind(kind)
    has_default_target = bool(declaration.target)
    has_subcommands = bool(declaration.effects_by_word)
    return has_default_target and not has_subcommands


def _check_target(text: str, kind: str, target: str) -> None:
    """Raise CatalogueError if the target of the fault `text` is malformed or does not suit its kind.

    The targets "elected" and "voter" wait for the next election, which only some kinds of faults support.
    """
    names_in(text, target)  # raises for a malformed target
    if awaits_election(target) and not declared_kind(kind).waits:
        waiting_kinds = ", ".join(other.word for other in all_kinds() if other.waits)
        raise CatalogueError(
            f"{text}: {kind} cannot wait for an election; {target} is a target of {waiting_kinds} only"
        )


def _guess_separators(text: str, kind: str, after_kind: str) -> str:
    """Return ``kill:leader`` for ``kill leader``: the valid spec with the same words, or "" if there is none."""
    target = synonym(after_kind, WORDS) or after_kind
    candidates = (
        _BLANK_OR_EQUALS.sub(":", text.strip()),  # for "kill leader"
        f"partition:{kind}-{target}",  # for "isolate:leader"
        f"partition:{text}",  # for "halves"
    )
    for candidate in candidates:
        if kind_of(candidate) in KINDS:
            try:
                return parse(candidate).text
            except CatalogueError:
                continue
    return ""


def _parse_options(text: str, kind: str, after_kind: str) -> tuple[str, dict[str, str]]:
    """Split ``leader,signal=TERM`` into the target ``leader`` and the options ``{"signal": "TERM"}``.

    Commas inside brackets, as in ``[[a],[b]]``, belong to the target. Raises CatalogueError for an unknown option.
    """
    target, option_texts = _split_off_target(after_kind)
    known_keys = (*(option.word for option in declared_kind(kind).options), *_TRIGGER_OPTIONS)
    options: dict[str, str] = {}
    for option_text in option_texts:
        key, equals, value = option_text.strip().partition("=")
        follows_pattern = options.get("when", "").startswith((f"{LOG}:", f"{FILE}:"))
        if follows_pattern and not equals:  # as for the "b" in when=log:a,b
            raise CatalogueError(f"{text}: a comma ends the pattern; write * in its place")
        if key not in known_keys or not equals:
            raise unknown_word(text, "option", key, known_keys, f" of {kind}")
        options[key] = value
    return target, options


def _split_off_target(text: str) -> tuple[str, list[str]]:
    """Split ``leader,x=1`` into the target "leader" and the options ["x=1"].

    Commas inside brackets belong to the target, as in ``[[a],[b]],x=1``.
    """
    # Ignore all from ``when=log:`` or ``when=file:`` on (`IN_SPEC`), since their patterns may have brackets, too.
    before_pattern = IN_SPEC.split(text)[0]
    brackets_end = before_pattern.rfind("]") + 1  # 0 without brackets
    rest_of_target, *option_texts = text[brackets_end:].split(",")
    return (text[:brackets_end] + rest_of_target).strip(), option_texts
