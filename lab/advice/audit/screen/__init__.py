"""Formats the terminal output of `lab audit`; `lab.advice.audit.report` and the baseline's report join the parts.

* `entries`: one entry for each cause, and which findings are folded
* `source_lines`: the user's lines with their places; `quoting`: such a line without secrets, with its value marked
* `entry_text`, `forecast_text`: the lines for a terminal; `wrapping`: their width; `summary`: the sentences around them
"""
