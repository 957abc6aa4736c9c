"""Replays a linearization order to confirm it, and extends a partial one, for the HTML view of a checked history.

The page draws nothing that has not passed this replay.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from time import monotonic
from typing import Final, NamedTuple

from checkers.linearizability.encoding import is_pending, return_time
from checkers.linearizability.operations import NEVER, Operation
from checkers.report.history_page.states import State

STEPS_BACK: Final = 48
"""From how many steps before its end other continuations of a partial order are tried."""

TRIES: Final = 10_000
"""How many operations are tried in the search for other continuations."""

BRANCHES_MAX: Final = 24
CANDIDATES_MAX: Final = 200
DEPTH_MAX: Final = 300

Placed = tuple[int, Operation]
"""The place of an operation among those of its object, and what it does in one step. A drain takes several steps."""


class Step(NamedTuple):
    """A step of an order: its number from 1, the place of its operation, and the state before and after it."""

    number: int
    place: int
    before: str
    after: str


@dataclass(slots=True)
class Order:
    """A legal order of some or all operations of an object. It begins with `shared` steps of the object's main order.

    `steps` holds the further steps of the operations that the page shows, and `length` counts all. `refused` says for
    the operations that real time allows next why the model does not.
    """

    steps: list[Step] = field(default_factory=list)
    length: int = 0
    shared: int = 0
    refused: dict[int, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Replay:
    """The operations of one object in the order of their invocations, and what an order of them has to respect.

    `required` tells by place whether an order is incomplete without the operation. Without `real_time`, an order need
    not agree with the times of the operations. States are described in `text_size` characters, for the places `shown`.
    """

    operations: Sequence[Operation]
    required: Sequence[bool]
    first: State
    shown: Collection[int]
    text_size: int
    real_time: bool = True

    def legal_part(self, proposed: Sequence[Placed]) -> int:
        """Return how many steps from the beginning of a proposed order are legal, by the model and by real time."""
        operations = self.operations
        state = self.first.copy()
        due = sorted((return_time(op), place) for place, op in enumerate(operations) if self.required[place])
        due.append((NEVER, -1))
        placed: set[int] = set()
        first_due = 0
        latest_call = -NEVER
        for count, (place, action) in enumerate(proposed):
            while due[first_due][1] in placed:
                first_due += 1
            latest_call = max(latest_call, action.invoked)
            is_in_time = latest_call <= min(due[first_due][0], return_time(action))
            if (self.real_time and not is_in_time) or action.outcome == "fail" or state.refusal(action) is not None:
                return count
            state.apply(action)
            placed.add(place)
        return len(proposed)

    def described(self, steps: Sequence[Placed], state: State, shared: int = 0) -> Order:
        """Return the order of legal steps that begin in `state`, which they change."""
        order = Order(length=shared + len(steps), shared=shared)
        for number, (place, action) in enumerate(steps, shared + 1):
            if place in self.shown:
                before = state.text(action, self.text_size)
                state.apply(action)
                order.steps.append(Step(number, place, before, state.text(action, self.text_size)))
            else:
                state.apply(action)
        return order


class _Path(NamedTuple):
    """Steps that follow the fixed beginning of a partial order; `reach` is greater for a path that gets further."""

    reach: tuple[int, int]
    steps: tuple[Placed, ...]


class PartialOrders:
    """Searches the continuations of a legal partial order, and of its last beginnings, for a limited time.

    `is_pure` tells which operations never change a state. One that is legal is taken at once.
    """

    def __init__(self, replay: Replay, legal: Sequence[Placed], is_pure: Callable[[Operation], bool]) -> None:
        self.replay = replay
        self.is_pure = is_pure
        self.fixed = legal[:-STEPS_BACK]
        self.seed = tuple(legal[-STEPS_BACK:])
        self.state = replay.first.copy()
        self.beginning = replay.described(self.fixed, self.state)
        placed = {place for place, _ in self.fixed}
        self.open = [
            place
            for place, op in enumerate(replay.operations)
            if place not in placed
            and (replay.required[place] or (is_pending(op) and not is_pure(op) and op.f != "drain"))
        ]
        self.tries_left = 0
        self.deadline = 0.0
        self.seen: set[tuple[frozenset[int], object]] = set()
        self.best = _Path((-NEVER, 0), ())
        self.best_with: dict[int, _Path] = {}

    def orders(self, tries: int, seconds: float) -> list[Order]:
        """Search for legal orders of the operations, until `tries` operations were tried or `seconds` are over.

        The first order of the result is the one that gets furthest. The others are alternatives: for an operation that
        the first order lacks, the best order that contains it. There are at most `BRANCHES_MAX` of them.
        """
        states = [self.state.copy()]
        for _, action in self.seed:
            states.append(states[-1].copy())
            states[-1].apply(action)
        self.tries_left = tries
        self.deadline = monotonic() + seconds
        for length in range(len(self.seed), -1, -1):
            self._search(self.seed[:length], states[length])
        main = self._order(self.best.steps, 0)
        main.steps[:0] = self.beginning.steps
        main.shared = 0
        in_main = {place for place, _ in self.best.steps}
        others = {id(path): path for place, path in sorted(self.best_with.items()) if place not in in_main}
        branches = []
        for path in list(others.values())[:BRANCHES_MAX]:
            pairs = zip(path.steps, self.best.steps, strict=False)
            shared = next((at for at, (own, main_step) in enumerate(pairs) if own[0] != main_step[0]), None)
            branches.append(self._order(path.steps, len(self.best.steps) if shared is None else shared))
        return [main, *branches]

    def _order(self, steps: Sequence[Placed], shared: int) -> Order:
        state = self.state.copy()
        for _, action in steps[:shared]:
            state.apply(action)
        order = self.replay.described(steps[shared:], state, len(self.fixed) + shared)
        for place in self._candidates({place for place, _ in steps})[0]:
            if (reason := state.refusal(self.replay.operations[place])) is not None:
                order.refused[place] = reason
        return order

    def _candidates(self, placed: Collection[int]) -> tuple[list[int], int]:
        """Return the operations that real time allows next, the most urgent first, and the time of the next return."""
        operations = self.replay.operations
        required = self.replay.required
        candidates = []
        due = NEVER
        for place in self.open:
            if operations[place].invoked > due:
                break
            if place not in placed:
                candidates.append(place)
                due = min(due, return_time(operations[place])) if required[place] else due
        candidates.sort(key=lambda place: return_time(operations[place]))
        return candidates[:CANDIDATES_MAX], due

    def _search(self, steps: tuple[Placed, ...], state: State) -> None:
        placed = frozenset(place for place, _ in steps)
        if (key := (placed, state.fingerprint())) in self.seen:
            return
        self.seen.add(key)
        candidates, due = self._candidates(placed)
        required = [place for place in placed if self.replay.required[place]]
        path = _Path((due, len(required)), steps)
        if path.reach > self.best.reach:
            self.best = path
        for place in required:
            if place not in self.best_with or path.reach[1] > self.best_with[place].reach[1]:
                self.best_with[place] = path
        for place, after in self._successors(candidates if len(steps) < DEPTH_MAX else (), state):
            self._search((*steps, (place, self.replay.operations[place])), after)

    def _successors(self, candidates: Sequence[int], state: State) -> Iterator[tuple[int, State]]:
        """Yield the legal candidates with their next states. One that is not required has to change the state."""
        operations = self.replay.operations
        for place in candidates:
            if self.is_pure(operations[place]) and state.refusal(operations[place]) is None:
                yield place, state
                return
        for place in candidates:
            self.tries_left -= 1
            if self.tries_left < 0 or monotonic() > self.deadline:
                return
            op = operations[place]
            if state.refusal(op) is None:
                after = state.copy()
                after.apply(op)
                if self.replay.required[place] or after.fingerprint() != state.fingerprint():
                    yield place, after
