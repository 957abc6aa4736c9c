"""Runs commands in the language of nft(8) through libnftables, for the rules that mark or redirect packets.

Only slow links, the published ports of containers and the usual addresses of programs need that system library.
"""

import ctypes
import threading

from lab.hosts.kernel.netns import inside
from lab.hosts.privileges import remedies
from nemesis.network.nft_socket import NftError


def load_library() -> ctypes.CDLL:
    """Return libnftables. Raises NftError with the command that installs it."""
    try:
        return ctypes.CDLL("libnftables.so.1")
    except OSError:
        users = "the fault line, latencies between zones, published ports and addresses on localhost"
        raise NftError(f"{users} need libnftables.so.1; {remedies.install('libnftables1')}") from None


class Nft:
    """A libnftables context, bound permanently to the network namespace in which it was made. One call is one
    transaction."""

    def __init__(self, netns_fd: int) -> None:
        self._library = load_library()
        self._library.nft_ctx_new.restype = ctypes.c_void_p
        self._library.nft_ctx_get_error_buffer.restype = ctypes.c_char_p
        self._library.nft_ctx_get_output_buffer.restype = ctypes.c_char_p
        with inside(netns_fd):
            self._context: ctypes.c_void_p | None = ctypes.c_void_p(self._library.nft_ctx_new(0))
        self._library.nft_ctx_buffer_error(self._context)
        self._library.nft_ctx_buffer_output(self._context)
        self._lock = threading.Lock()  # libnftables crashes if two threads use one context

    def run(self, commands: str) -> str:
        """Run the commands as one transaction and return what they print. Raises NftError; then nothing changed."""
        with self._lock:
            if self._context is None:
                raise NftError("closed")
            failed = self._library.nft_run_cmd_from_buffer(self._context, commands.encode())
            output = self._library.nft_ctx_get_output_buffer(self._context).decode()
            error = self._library.nft_ctx_get_error_buffer(self._context).decode()
        if failed:
            raise NftError(f"nft: {error.strip() or commands[:200]}")
        return str(output)

    def close(self) -> None:
        """Free the context; the rules stay as long as their namespace exists."""
        with self._lock:
            if self._context is not None:
                self._library.nft_ctx_free(self._context)
                self._context = None
