"""Generates the manual's reference of the Python API, and decides which names it has, in which order."""

import inspect
import pkgutil
from collections.abc import Iterator
from typing import Final

from tools.reference.table import Section, code, codes, table_markdown
lazy from tools.reference.python_entries import class_entry, function_entry

SECTIONS: Final = {
    "Runs and assessments": """
        brokerlab:run brokerlab:Verdict brokerlab:assess brokerlab:Assessment
    """,
    "Clusters and faults": """
        brokerlab:cluster brokerlab:Cluster brokerlab:Fault lab.apps.background.single_fault:ArmedFault
        lab.apps.background.driven_load:Load lab.apps.background.node_logs:Node lab.apps.background.node_logs:NodeLog
        lab.apps.background.node_logs:ExpectedLine
    """,
    "Programs and their messages": """
        brokerlab:Program brokerlab:Messages brokerlab:Lost
        lab.apps.background.blocking_clients:BlockingProducer lab.apps.background.blocking_clients:BlockingConsumer
        lab.apps.background.system_clients:SystemProducer lab.apps.background.system_clients:SystemConsumer
    """,
    "Histories": """
        brokerlab:check brokerlab:History brokerlab:Model checkers:MODELS checkers:Operation checkers:Budget
        checkers:Decision checkers:minimal checkers:Minimal checkers:witness_operations checkers:picture_of
        checkers:write_report
    """,
    "Errors and warnings": """
        brokerlab:LabError brokerlab:PlanError brokerlab:SetupError brokerlab:UnprovenError brokerlab:ProgramError
        brokerlab:CompatibilityWarning checkers:FormatError checkers:HistoryError
    """,
}
"""The entries of each section as MODULE:NAME. A test compares them with `__all__` of the public modules."""
CLIENT_ENTRIES: Final = """
    brokerlab:Client brokerlab:ClientConfig brokerlab:Message brokerlab:Producer brokerlab:SendResult
    brokerlab:SendStatus brokerlab:SendFailed brokerlab:PullConsumer brokerlab:PushConsumer brokerlab:PushConfig
    brokerlab:ConsumeResult brokerlab:StartFrom brokerlab:AdminClient
"""
"""The entries of the asyncio client for RocketMQ, which has a page of its own."""
PUBLIC_MODULES: Final = ("brokerlab", "checkers")
_CREATED_BY_USERS: Final = (
    "Operation", "Budget", "Client", "ClientConfig", "Message", "Producer", "PullConsumer", "PushConsumer",
    "PushConfig", "AdminClient",
)  # fmt: skip
_INTERNAL_MEMBERS: Final = {
    "Cluster": """
        losses play store_doubts new_differences habits handling_advice note explain_failure
        refuse_unnoticed addresses
    """,
    "Program": """
        is_consumer is_producer times acknowledged_ns handled_ns handled_times last_key_seen_ns
        has_handled_rows has_handled_since_start has_unawaited_keys unnoticed forget note_kill note_healing observations
        acknowledged_lines may_return order_writes set_paused refresh_handled handled_texts last_request_text
        failure_at_start
    """,
    "Messages": """
        is_never_complete missing_and_checked last_seen last_reading counting_reading has_any last_stored
        were_passed are_shared read_into other_topics keys_in_other_topics
    """,
    "Lost": "looked_at",
    "Fault": "times",
    "History": "for_engine decide most_permissive",
    "Client": "add_consumer add_producer remove_consumer remove_producer heartbeat_soon note_unreachable spawn",
}
"""By class, the members without an underscore that only brokerlab itself uses."""
_INTRODUCTION: Final = """\
Import each name from the package in its heading. A class without a package is only returned by other calls.
[Experiments](../experiments.md#in-python) and [histories](../linearizability.md) have examples. The pytest fixture
`brokerlab` has a method `cluster` that works like [`brokerlab.cluster`](#brokerlabcluster);
[application tests](../your-tests.md) describes the fixture, and `pytest --help` lists its options.

[`brokerlab.system`](system-files.md), [`brokerlab.workload`](workload-tables.md) and
[the asyncio client for RocketMQ](../../nodes/reference/node-client.md) have their own pages.
[A recipe](../../lab/extending.md#a-fault) shows how to add a fault with the package `nemesis`."""


def sections() -> Iterator[Section]:
    """Yield an overview, and then a section for each subject."""
    rows = []
    for title, paths in SECTIONS.items():
        link = f"[{title}](#{title.lower().replace(' ', '-')})"
        rows.append((link, codes(path.partition(":")[2] for path in paths.split())))
    yield Section("Overview", f"{_INTRODUCTION}\n\n{table_markdown(('section', 'names'), rows)}")
    for title, paths in SECTIONS.items():
        yield Section(title, "\n\n".join(map(_entry_markdown, paths.split())))


def client_sections() -> Iterator[Section]:
    """Yield the classes of the asyncio client for RocketMQ."""
    yield Section("Classes", "\n\n".join(map(_entry_markdown, CLIENT_ENTRIES.split())))


def _entry_markdown(path: str) -> str:
    """Return the Markdown for the class, function or collection of names at MODULE:NAME."""
    module, _, name = path.partition(":")
    heading = f"{module}.{name}" if module in PUBLIC_MODULES else name
    value = pkgutil.resolve_name(path)
    if inspect.isclass(value):
        internal = _INTERNAL_MEMBERS.get(name, "").split()
        return class_entry(heading, value, internal=internal, has_constructor=name in _CREATED_BY_USERS)
    if callable(value):
        return function_entry(heading, value)
    return f"### {code(heading)}\n\nContains {codes(value)}."
