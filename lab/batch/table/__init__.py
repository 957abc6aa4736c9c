"""The result table of commands with many test runs, such as `lab run --vary`, `lab suite` and `lab ci`.

A *cell* is one test plan in one configuration, with its runs.

A command builds a `result.BatchResult` from its cells. `layout` chooses the table, `answer` the sentences, and
`documents` writes both for a terminal, as Markdown and as a page. `data` and `junit` write the result for programs.
"""
