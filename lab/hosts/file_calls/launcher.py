"""A launcher that installs a seccomp filter, hands its listener to the lab's helper process, and executes the node.

It starts with the lab's environment, since that of a node may be wrong for Python, and it imports little, since every
start of a node waits for it. The modules json, signal and socket would double its CPU time.
"""

import _socket
import binascii
import ctypes
import errno
import marshal
import os
import struct
import sys

REQUEST = "BROKERLAB_FILTERED_NODE"
"""The variable that carries the filter, the node's description for the gate, and its environment: marshalled, in
Base64."""
IGNORED_BY_PYTHON = (13, 25)  # SIGPIPE and SIGXFSZ; the node would inherit that
SET_MODE_FILTER = 1
SPEC_ALLOW = 4  # or older kernels slow the node down with further guards against speculative execution
NEW_LISTENER = 8
WAIT_KILLABLE_RECV = 32  # or every signal, such as those of Go's scheduler, makes the node repeat a held call
PR_SET_NO_NEW_PRIVS = 38
INSTRUCTION_BYTES = 8
UNFILTERED = 4
"""A sendmsg(2) with this flag, MSG_DONTROUTE, passes the filter, since nobody listens before it has arrived."""


def install_filter(seccomp_number: int, program: bytes) -> int:
    """Install the filter for this process and all its descendants, and return its listener. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)
    instructions = ctypes.create_string_buffer(program)
    header = struct.pack("HP", len(program) // INSTRUCTION_BYTES, ctypes.addressof(instructions))
    numbers = (seccomp_number, SET_MODE_FILTER, SPEC_ALLOW | NEW_LISTENER | WAIT_KILLABLE_RECV)
    listener: int = libc.syscall(*map(ctypes.c_long, numbers), header)
    if listener < 0 and ctypes.get_errno() == errno.EACCES:  # only root may keep the right to run setuid programs
        libc.prctl(PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0)))
        listener = libc.syscall(*map(ctypes.c_long, numbers), header)
    if listener < 0:
        raise OSError(ctypes.get_errno(), f"seccomp: {os.strerror(ctypes.get_errno())}")
    return listener


def hand_over(listener: int, description: bytes, gate_descriptor: int) -> None:
    """Send the listener and the node's description to the gate's process, and close both descriptors."""
    gate = _socket.socket(fileno=gate_descriptor)
    try:
        gate.sendmsg([description], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, struct.pack("i", listener))], UNFILTERED)
    finally:
        os.close(listener)
        gate.close()


def main() -> None:
    """Run ``launcher DESCRIPTOR COMMAND...``; the descriptor is of a socket to the gate's process."""
    request = marshal.loads(binascii.a2b_base64(os.environ[REQUEST]))
    argv = sys.argv[2:]
    try:
        hand_over(install_filter(request["seccomp"], request["program"]), request["node"], int(sys.argv[1]))
        for number in IGNORED_BY_PYTHON:
            ctypes.CDLL(None).signal(number, None)  # SIG_DFL
        os.execvpe(argv[0], argv, request["env"])
    except OSError as error:
        sys.exit(f"{argv[0]} cannot be started with the filter for its system calls: {error}")


if __name__ == "__main__":
    main()
