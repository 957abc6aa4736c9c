"""Interprets the operations of a history file for a model such as a register or queue, and lists the ambiguities."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from checkers.linearizability.findings import FileAnomaly
from checkers.linearizability.formats import (
    batches,
    final_reads,
    go_structs,
    kafka,
    keys,
    left_out,
    queue_calls,
    refused_calls,
    transactions,
)
from checkers.linearizability.formats.ambiguities import (
    FAILED_CAS_NOTE,
    FINAL_READS_AMBIGUITY,
    READS_AMBIGUITIES,
    Ambiguity,
    Interpretation,
    MissingOperation,
    Resolution,
    assumable,
    delivery_ambiguity,
    failed_cas_ambiguity,
    order_ambiguity,
)
from checkers.linearizability.formats.calls import NOT_COMPLETED, UNSET, Call, Problems, RawHistory
from checkers.linearizability.formats.events import has_disordered_times
from checkers.linearizability.formats.fields import normalized
from checkers.linearizability.formats.recording import FAIL, INFO, OK, Shape, ShapeError
from checkers.linearizability.formats.shapes import STORING, SYNONYMS, functions, operation_synonyms, shape_of
from checkers.linearizability.models import NAMES, TRANSACTIONS
from checkers.linearizability.operations import Operation
from checkers.linearizability.subhistory import hashable

ACKNOWLEDGEMENTS: Final = frozenset({"ok", "okay", "success", "stored", "done", "ack"})
"""Words by which a store only confirms a write. Maelstrom's nodes answer with the operation's name and `_ok`."""

UNINVOKED_SKIPPED: Final = Resolution("skipped", "--assume uninvoked=skipped", "such completions are not operations")

KEYS_TRIED: Final = 3
"""How many members that may name objects are tried."""


@dataclass(slots=True)
class Semantics:
    """The calls of a history file interpreted for one model.

    `stated` are the user's resolutions, by name of the ambiguity.
    """

    raw_history: RawHistory
    model: str | None
    format: str
    stated: dict[str, Any]
    calls: list[Call] = field(default_factory=list)
    findings: list[FileAnomaly] = field(default_factory=list)
    unseen: list[Call] = field(default_factory=list)
    """Additional reads that find messages missing which nobody polled."""
    ambiguities: list[Ambiguity] = field(default_factory=list)
    file_resolutions: dict[str, Any] = field(default_factory=dict)
    """The resolutions that the file itself implies, by name of the ambiguity."""
    doubts: tuple[str, ...] = ()
    """Where the last interpretation allows more than the file does. With a doubt a history is never valid."""
    real_time_doubt: str = ""
    """Why the file does not tell when some transactions began; empty if it does."""

    @property
    def missing_operations(self) -> Sequence[MissingOperation]:
        """Return what was left out and may have changed the object."""
        return self.raw_history.missing_operations

    def prepare(self, names: Mapping[str, str], skipped: Collection[str]) -> list[Operation]:
        """Do what no ambiguity influences, and return the operations under the usual interpretation.

        `names` are the model's names for operations of the file, `skipped` the operations to leave out. Raises
        `FormatError` with all mistakes.
        """
        skipped = {*skipped, *(their_name for their_name, our_name in names.items() if not our_name)}
        calls, orphans = (
            [replace(call, f=names[call.f]) if names.get(call.f) else call for call in given]
            for given in (self.raw_history.calls, self.raw_history.orphan_completions)
        )
        self.calls = [call for call in calls if call.f not in skipped]
        self._note_skipped([call for call in (*calls, *orphans) if call.f in skipped])
        self._take_orphans([call for call in orphans if call.f not in skipped])
        if self.model is not None:
            only_steps = functions(self.model) == ("txn",)
            self.calls = [transactions.with_read_values(c) if only_steps or c.f == "txn" else c for c in self.calls]
        if self.model in keys.QUEUES:
            self._take_keys_of_queues()
        if self.raw_history.go_members is None:  # in Go's structs, `false` may be the zero value of an unused field
            self._take_refusals()
        if self.model == "kv" and transactions.spans_steps(self.calls):
            self.model = "multi-register"
            self.calls = transactions.from_gets_and_puts(self.calls, SYNONYMS["kv"])
            self.raw_history.notes.append("some transactions have several steps, so the keys are judged together")
        model = self.model
        if model == "append-log" and kafka.is_kafka(self.calls):
            known = [
                call for call in self.calls if call.f in kafka.ASSIGNMENTS or not left_out.is_harmless(call.f, model)
            ]
            self.calls, self.findings, self.unseen = kafka.as_log_calls(
                self.raw_history, known, self.stated.get("unseen")
            )
        elif model is not None:
            if model == "fifo-queue":
                self.calls = queue_calls.drains_as_dequeues(self.raw_history, self.calls)
            self.calls = self._known_calls(self.calls)
            if self.raw_history.go_members is not None:
                self.calls = go_structs.interpreted(self.raw_history, self.calls)
                self._take_refusals()
        if model == "cas-register":
            self.calls = keys.with_nested_swaps(self.calls)
        if model in keys.QUEUES:
            self.calls = queue_calls.single_value_calls(self.raw_history, self.calls, lenient=self._may_promise_less())
        self.findings += self.raw_history.findings
        self._find_ambiguities()
        self.raw_history.raise_problems()
        return self.operations({ambiguity.name: ambiguity.usual_value for ambiguity in self.ambiguities})

    def _note_skipped(self, skipped: Sequence[Call]) -> None:
        """Tell what `--skip` left out. It is meant for operations that change nothing, and others count as missing."""
        for f, count in Counter(call.f for call in skipped).items():
            self.raw_history.notes.append(f"{count} × {f} left out by --skip")
        stated_harmless = self.stated.get("skipped") == left_out.SKIPPED_HARMLESS.value
        self.raw_history.missing_operations += left_out.missing_operations(
            skipped, self.model, stated_harmless=stated_harmless
        )

    def _take_orphans(self, orphans: list[Call]) -> None:
        """Resolve the completions that have no invocation. Such a completion means that lines of the history are
        missing, unless the user has declared that these completions are not operations.

        The completion of a transaction contains the whole transaction; only the time of its beginning is unknown.
        """
        raw_history = self.raw_history
        if self.model in TRANSACTIONS:
            completed = [transactions.invoked_for(call) for call in orphans]
            orphans = [call for call, transaction in zip(orphans, completed, strict=True) if transaction is None]
            if added := [transaction for transaction in completed if transaction is not None]:
                self.calls = [*added, *self.calls]
                self.real_time_doubt = f"nothing tells when the transaction of line {added[0].line} was invoked"
        if not orphans:
            return
        if not self.calls:
            text = "which nothing invoked, and so do all others: a history needs the invocations too"
            raw_history.problems.add(orphans[0].line, f"completes {orphans[0].f}, {text}")
            return
        raw_history.notes.append(f"{len(orphans)} × a completion that nothing invoked, left out")
        known = {*(call.f for call in self.calls), *(functions(self.model) if self.model else ())}
        for call in orphans if self.stated.get("uninvoked") != UNINVOKED_SKIPPED.value else ():
            is_operation = (call.kind == OK or call.f in known) and not (
                self.model and left_out.is_harmless(call.f, self.model)
            )
            if is_operation and call.kind != FAIL:
                text = f"line {call.line} completes {call.f} of process {call.process}, which nothing invoked"
                raw_history.missing_operations.append(MissingOperation(f"{text}: a line is missing", UNINVOKED_SKIPPED))
                return

    def _take_refusals(self) -> None:
        """Take the changes that were answered with `false` as failed. A user's own model gets the answer instead."""
        if self.model is not None:
            self.calls = refused_calls.mark_refused_calls(
                self.raw_history, self.calls, self.model, operation_synonyms(self.model)
            )

    def _take_keys_of_queues(self) -> None:
        """Move the keys out of `[key, value]` before batches are looked for, which are lists too."""
        synonyms = SYNONYMS["queue"]
        renamed = [replace(call, f=synonyms.get(normalized(call.f), normalized(call.f))) for call in self.calls]
        if self.stated.get("keyed", keys.has_tuples(renamed, "total-queue")):
            if "keyed" not in self.stated:
                self.raw_history.notes.append(keys.KEYED)
            self.calls = keys.split_tuples(self.raw_history, self.calls)
            self.stated["keyed"] = False

    def _known_calls(self, calls: list[Call]) -> list[Call]:
        """Return the calls that the model knows, under its names.

        Any other call is a problem, unless it changes nothing.
        """
        assert self.model is not None
        known = functions(self.model)
        if known == ("txn",):
            return transactions.named(self.raw_history, calls, self.model)
        calls = transactions.single(calls, self.model)
        if self.model == "counter":
            calls = [_as_addition(call) for call in calls]
        if all(call.f in known for call in calls):
            return calls
        synonyms = operation_synonyms(self.model)
        known_calls: list[Call] = []
        harmless: Counter[str] = Counter()
        renamed: dict[str, str] = {}
        for call in calls:
            if call.f in known:
                known_calls.append(call)
            elif (our_name := synonyms.get(normalized(call.f), normalized(call.f))) in known:
                renamed[call.f] = our_name
                known_calls.append(replace(call, f=our_name))
            elif left_out.is_harmless(call.f, self.model):
                harmless[call.f] += 1
            else:
                self.raw_history.problems.add(call.line, unknown_operation_text(call, self.model, known))
        notes = self.raw_history.notes
        notes += [f"{their_name} is taken as {our_name}" for their_name, our_name in renamed.items()]
        notes += [f"{count} × {name} left out: no operation of {self.model}" for name, count in harmless.items()]
        return known_calls

    def _find_ambiguities(self) -> None:
        """Find the ambiguities of the file."""
        calls = self.calls
        model = self.model
        raw_history = self.raw_history
        if model is None or not calls:
            return
        ambiguities: list[Ambiguity] = []
        if not raw_history.indexed and not raw_history.timed and has_disordered_times(calls):
            ambiguities.append(order_ambiguity())
        if not any(call.key is not None for call in calls):
            ambiguities += self._key_ambiguities()
        failed = [call for call in calls if call.kind == FAIL]
        if failed and raw_history.failure:
            ambiguities.append(
                assumable(
                    "failed",
                    f"operations that ended with {raw_history.failure!r} may have taken effect nevertheless",
                    "they never took effect",
                    "some of them may have taken effect",
                )
            )
        if any(call.f == "cas" and call.error is None for call in failed) and model == "cas-register":
            if raw_history.failed_cas != "dropped":
                ambiguities.append(failed_cas_ambiguity("strict" if raw_history.failed_cas == "observed" else "loose"))
            elif "failed-cas" not in self.stated:
                raw_history.notes.append(FAILED_CAS_NOTE)
        if model in keys.QUEUES:
            ambiguities += self._queue_ambiguities(failed)
        ambiguities += go_structs.ambiguities(calls)
        if model == "counter" and any(map(final_reads.is_marked, calls)):
            ambiguities.append(FINAL_READS_AMBIGUITY)
        elif model in READS_AMBIGUITIES and raw_history.from_jepsen and any(call.f == "read" for call in calls):
            ambiguities.append(READS_AMBIGUITIES[model])
        if self.unseen:
            ambiguities.append(
                assumable(
                    "unseen",
                    "the last messages that were acknowledged were never polled",
                    "they are lost",
                    "no consumer read that far",
                    usual="loose",
                )
            )
        self.ambiguities = [ambiguity for ambiguity in ambiguities if ambiguity.name not in self.stated]

    def _key_ambiguities(self) -> list[Ambiguity]:
        if "keyed" in self.stated:
            return []
        assert self.model is not None
        are_tuples = keys.has_tuples(self.calls, self.model)
        if are_tuples:
            self.file_resolutions["keyed"] = True
            self.raw_history.notes.append(keys.KEYED)
        if are_tuples is None:
            single_object = Resolution(False, "--no-keyed", "there is one object, and each pair is a value of it")
            return [
                Ambiguity(
                    "keyed",
                    "each value is a pair, which may be a key and a value",
                    single_object,
                    Resolution(True, "--keyed", "the first item of each pair is the key of an object"),
                    False,
                )
            ]
        if are_tuples or self.model in keys.KEYED_MODELS or "key" in self.stated:
            return []
        names = keys.key_candidates(self.calls)[:KEYS_TRIED]
        if self.model == "mutex" and keys.has_lock_names(self.calls):
            names.insert(0, "value")
        if not names:
            return []
        first_member, *further = (
            Resolution(name, f"--fields key={name}", f"operations with the same {name} are about the same object")
            for name in names
        )
        single_object_of_all = Resolution("", "--fields key=", "all operations are about the same object")
        description = f"{' or '.join(names)} may name the object that an operation is about"
        return [Ambiguity("key", description, single_object_of_all, first_member, ordered=False, more=tuple(further))]

    def _may_promise_less(self) -> bool:
        """Tell whether Jepsen has a checker of the same name that promises less."""
        return self.model == "total-queue" and self.raw_history.from_jepsen

    def _queue_ambiguities(self, failed: Sequence[Call]) -> list[Ambiguity]:
        may_promise_less = self._may_promise_less()
        ambiguities = []
        if any(call.f == "dequeue" and (call.error is None or queue_calls.says_empty(call.error)) for call in failed):
            ambiguities.append(
                assumable(
                    "failed-dequeue",
                    "a dequeue failed, which may mean that the queue was empty",
                    "the queue was empty",
                    "the failure says nothing about the queue",
                    usual="loose",
                )
            )
        if may_promise_less and any(call.f == "enqueue" and not call.refused for call in failed):
            ambiguities.append(
                assumable(
                    "failed-enqueue",
                    "the enqueue of a value failed; for Jepsen's total-queue the value may be delivered nevertheless",
                    "an enqueue that failed never took effect",
                    "an enqueue that failed may have taken effect",
                )
            )
        if may_promise_less and "delivery" not in self.stated:
            ambiguities.append(delivery_ambiguity())
        return ambiguities

    def operations(self, reading: Interpretation) -> list[Operation]:
        """Return the operations under an interpretation.

        Raises `FormatError` with every value that has the wrong shape.
        """
        resolutions = {**self.file_resolutions, **reading, **self.stated}
        model = self.model
        raw_history = replace(self.raw_history, problems=Problems(), doubts=list(self.raw_history.doubts))
        calls = self.calls
        if resolutions.get("order") == "time":
            calls = sorted(map(_ordered_by_time, calls), key=lambda call: call.invoked)
        if resolutions.get("failed") == "unknown":
            calls = [
                replace(call, kind=INFO, completed=NOT_COMPLETED, result=UNSET)
                if call.kind == FAIL and not call.refused
                else call
                for call in calls
            ]
        if resolutions.get("not-ok") == "unknown":
            calls = go_structs.with_unknown_outcomes(calls)
        if resolutions.get("unseen") == "lost":
            calls = [*calls, *self.unseen]
        if resolutions.get("keyed"):
            calls = keys.split_tuples(raw_history, calls)
        elif resolutions.get("key"):
            calls = keys.keyed_by_member(calls, resolutions["key"])
        if model is not None:
            calls = [_without_acknowledgement(call) for call in calls]
        if model in keys.QUEUES:
            calls = queue_calls.interpret_failures(
                calls, resolutions.get("failed-dequeue"), resolutions.get("failed-enqueue")
            )
        if model in keys.KEYED_MODELS or (model is None and self.format != "jsonl"):
            calls = keys.with_key_in_value(calls)
        elif model is not None:
            calls = keys.with_known_keys(raw_history, calls, model)
        if model == "fifo-queue":
            calls = batches.with_batch_order(raw_history, calls)
        if resolutions.get("set-reads") == "last":
            calls = _last_read(calls)
        if model == "counter" and resolutions.get("counter-reads") == FINAL_READS_AMBIGUITY.loose.value:
            calls = final_reads.with_final_reads_only(raw_history, calls)
        shape = shape_of(model, resolutions.get("failed-cas", "dropped"))
        operations = [op for call in calls if (op := _operation(raw_history, call, shape)) is not None]
        raw_history.raise_problems()
        self.doubts = tuple(raw_history.doubts)
        return operations


def _without_acknowledgement(call: Call) -> Call:
    """Return a write that answers "OK" or `[key, "OK"]` as one without a result."""
    result = call.result
    argument = call.argument
    if call.kind != OK or (call.f not in STORING and call.f != "txn"):
        return call
    if result.__class__ is list and len(result) == 2 and argument.__class__ is list and result[:1] == argument[:1]:
        result = result[1] if call.f in ("put", "append") and result[0] is not None else result
    if result != {} and not (
        isinstance(result, str) and (normalized(result) in ACKNOWLEDGEMENTS or result.endswith("_ok"))
    ):
        return call
    if call.f != "txn":
        return replace(call, result=None)
    only_writes = transactions.is_steps(argument) and all(transactions.writes([step]) for step in argument)
    return replace(call, result=argument) if only_writes else call


def _as_addition(call: Call) -> Call:
    """Return a counter's operation as an `add`: without an amount it adds 1, and a decrement adds a negative number."""
    name = normalized(call.f)
    is_decrement = name in ("decrement", "decr", "dec")
    if not is_decrement and SYNONYMS["counter"].get(name) != "add":
        return call
    amount = 1 if call.argument is None or call.argument is UNSET else call.argument
    return replace(
        call,
        f="add" if is_decrement else call.f,
        argument=-amount if is_decrement and amount.__class__ is int else amount,
    )


def unknown_operation_text(call: Call, model: str, known: Sequence[str]) -> str:
    """Return the message for an operation that the model does not have, with advice that loses no write."""
    listed = " and ".join(known) if len(known) < 3 else ", ".join(known)
    if transactions.is_steps(call.argument):
        advice = "multi-register, rw-register and list-append have transactions"
    elif models := [name for name in NAMES if call.f in STORING and call.f in functions(name)]:
        advice = f"{call.f} is an operation of {', '.join(models)}"
    else:
        advice = f'if it is one of these, a file for --fields says which: [operations] NAME = ["{call.f}"]'
        if not left_out.writes(call) and any(map(str.isalpha, call.f)):
            advice += f"; if it changes nothing, --skip {call.f} leaves it out"
    return f"{call.f!r} is not an operation of {model}, which has {listed}: another model, or another history; {advice}"


def _ordered_by_time(call: Call) -> Call:
    return replace(
        call,
        invoked=call.time or 0,
        completed=NOT_COMPLETED if call.completed == NOT_COMPLETED else call.completed_time or 0,
    )


def _last_read(calls: Sequence[Call]) -> list[Call]:
    """Return the calls without the reads but the last of each set."""
    reads = sorted((call for call in calls if call.f == "read" and call.kind == OK), key=lambda call: call.completed)
    last = {hashable(call.key): call for call in reads}
    return [call for call in calls if call.f != "read" or call is last.get(hashable(call.key))]


def _operation(raw_history: RawHistory, call: Call, shape: Shape) -> Operation | None:
    try:
        outcome, argument, result = shape(call.f, call.argument, call.kind, call.result, call.error is not None)
    except ShapeError as error:
        line = call.completed_line if error.completed and call.completed_line is not None else call.line
        raw_history.problems.add(line, str(error))
        return None
    except RecursionError:
        raw_history.problems.add(call.line, "a value is nested too deeply")
        return None
    if call.refused and outcome == "fail":
        result = False
    clock = raw_history.clock
    return Operation(
        f=call.f, process=call.process, invoked=call.invoked,
        returned=call.completed if call.completed != NOT_COMPLETED and outcome != "info" else None,
        outcome=outcome, argument=argument, result=result, key=call.key, invoked_line=call.line,  # type: ignore[arg-type]
        returned_line=call.completed_line, invoked_time=call.time if clock else None,
        returned_time=call.completed_time if clock else None, sparse=call.sparse, node=call.node,
    )  # fmt: skip
