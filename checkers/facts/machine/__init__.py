"""All facts about the machine of a run: its stalls, its lack of CPU time and of memory, and an overload.

`older_pauses` infers the pauses that earlier releases did not record, when the facts of a history are gathered.
"""
