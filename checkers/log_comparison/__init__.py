"""`lab audit-log`: finds lost messages by comparing a producer's log with a consumer's log, without any cluster.

`audit` runs the steps. `log_text` unpacks and decodes a file, `log_format` finds its header and its columns, and
`other_lines` the lines that are no messages. `log_tables` loads both logs into a database, with the help of
`timestamps`, `statuses` and `id_lists`. `comparison` decides what became of each message: `partitions` says where it
belongs, `coverage` whether the consumer's log would show it, and `similar_ids` whether it is there in another spelling.
`answer_text` renders the result.
"""
