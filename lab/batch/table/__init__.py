"""The result of many runs, and its outputs. Every command that runs plans over some axes ends here.

A command builds a `result.BatchResult` from its cells. `layout` chooses the table, `answer` the sentences, and
`documents` writes both for a terminal, as Markdown and as a page. `data` and `junit` write the result for programs.
"""
