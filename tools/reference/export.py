"""Generates the manual's tables of the columns of `lab export`, from the docstrings of its row types."""

from collections.abc import Iterator

from checkers.export.rows import MessageRow, OperationRow
from tools.reference.source_code import attribute_docstrings
from tools.reference.table import Table, code


def tables() -> Iterator[Table]:
    """Yield a table for each kind of row. Raises KeyError for a column without a docstring."""
    for title, row in (("Messages", MessageRow), ("Other workloads", OperationRow)):
        meanings = attribute_docstrings(row)
        yield Table(title, ("column", "content"), [(code(column), meanings[column]) for column in row._fields])
