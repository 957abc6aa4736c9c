"""Reads history files for `lab check`: JSON lines, Jepsen's EDN, Porcupine, etcd, OpenChaos, and brokerlab's own.

`read` is the entry point. An *event* is an invocation or a completion, and a *member* is one of its fields. A *call* is
an operation with its values as the file has them; `semantics` turns calls into the operations of a model, such as a
register or a queue.
"""
