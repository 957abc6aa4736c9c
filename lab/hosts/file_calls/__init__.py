"""Pauses an unmodified program just before a system call, so that a fault can crash it exactly there.

It uses seccomp's user notification, and "holds" a node before it changes a file, or a user's consumer before it writes
the result of a message. The "gate" is the helper process that answers the intercepted calls.

* `launcher` installs the filter of `system_calls` and becomes the node
* `gate_process` answers each call through a `listener`, and learns a node's file from `decoding`
* `program_writes` does that for a consumer as the lab orders, and learns from `destinations` where it writes
* `gate` is the lab's side of them

That process has a thread for each node, so that neither a busy lab nor another node's hung disk delays a call. If it
ends early, the nodes' calls fail, and the run ends without a verdict.
"""
