"""The plan key cluster.node_values, which says which nodes get equal ids or passwords.

`lab assess` writes it, so that the test cluster repeats such a mistake in a user's files without using their values.
"""

from collections.abc import Mapping, Sequence
from typing import Annotated, Final

from msgspec import Meta

from lab.plan.key_doc import key_doc

ID: Final = "id"
NO_FAILOVER: Final = "no-failover"
"""It is among the kinds if the other values rule out a failover, so that an assessment need not wait for a late one."""
NodeValues = Annotated[
    dict[str, tuple[Annotated[int, Meta(ge=0, le=999)], ...]],
    key_doc(
        "`lab assess` writes it for files with a mistake in ids or passwords: for each kind of value a number for each "
        "node, where equal numbers get equal values and 0 is the lab's usual one",
        {ID: [1, 1, 0]},
    ),
]


def number_of(values: Mapping[str, Sequence[int]], kind: str, index: int) -> int:
    """Return the number of the node with this index in its role. A node beyond the list has an id of its own, and is
    otherwise like the last one."""
    numbers = values.get(kind) or (0,)
    return numbers[index] if index < len(numbers) else 0 if kind == ID else numbers[-1]


def first_with_same_id(values: Mapping[str, Sequence[int]], index: int) -> int:
    """Return the index of the first node that has the id of the node with this index."""
    number = number_of(values, ID, index)
    return [*values[ID]].index(number) if number else index
