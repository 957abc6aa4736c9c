"""Compares the log of a producer with the log of a consumer and finds lost messages; it needs neither a lab nor a run.

`audit` runs the steps: `log_text` unpacks and decodes a file, `log_format` finds its header and its columns,
`timestamps` detects how its times are written, `log_tables` loads both logs into a database, `similar_ids` recognises
two spellings of one id, `comparison` decides what became of each message, and `answer_text` renders the result.
"""
