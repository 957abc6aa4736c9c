"""Simulates TCP as programs on Linux see it, with an asyncio event loop that offers these sockets.

What decides verdicts is modelled: order, retransmission with back-off, the stall of a connection whose acknowledgements
are lost, resets, and that the kernel goes on for a paused or killed process. Congestion control is not.
"""

import asyncio
import errno
import os
from collections import deque
from collections.abc import Callable, Iterable
from enum import Enum
from typing import Any, Final

from lab.simulation.network import SimulatedNetwork
from lab.simulation.scheduler import Handle, ProcessLoop

RETRANSMIT_MIN_S: Final = 0.2
RETRANSMIT_MAX_S: Final = 1.0
"""As on the lab's real hosts (tcp_rto_max_ms). Once the pause is this long, Linux gives up a socket that is closed."""
WINDOW_SEGMENTS: Final = 10
"""How many segments are sent without an acknowledgement."""
SOCKET_BYTES: Final = 2_500_000
"""How many unread bytes the kernels of both ends take; more stay in the buffer of the program that writes them."""
FIRST_PORT: Final = 32_768
PORTS: Final = 28_000

Address = tuple[str, int]


class Ending(Enum):
    """The segments that end a connection."""

    FIN = "fin"
    RESET = "reset"


class Tcp:
    """The listening ports of all hosts. `kernel` runs what the hosts do independently of any process."""

    def __init__(self, network: SimulatedNetwork, kernel: ProcessLoop) -> None:
        self.network = network
        self.kernel = kernel
        self.listeners: dict[tuple[str, int], Listener] = {}  # by host and port
        self.client_ends: dict[Connection, None] = {}  # of the connections that their clients have not closed
        self._ports_used = 0

    def free_port(self) -> int:
        """Return the next ephemeral port."""
        self._ports_used += 1
        return FIRST_PORT + self._ports_used % PORTS

    async def connect(self, loop: HostLoop, source: str, address: Address) -> Connection:
        """Open a connection from the host `source`. Waits for ever while packets are lost. Raises OSError."""
        network = self.network
        port = int(address[1])
        target = source if address[0] == "127.0.0.1" else network.host_at.get(address[0])
        if target is None:
            raise OSError(errno.EHOSTUNREACH, os.strerror(errno.EHOSTUNREACH))
        while True:
            there_s = network.transit_s((source, target))
            back_s = network.transit_s((target, source))
            if there_s is not None and back_s is not None:
                break
            await asyncio.sleep(RETRANSMIT_MAX_S)
        await asyncio.sleep(there_s + back_s)
        listener = self.listeners.get((target, port))
        if listener is None:
            raise ConnectionRefusedError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))
        near_address = (network.address_of[source], self.free_port())
        far_address = (network.address_of[target], port)
        near = Connection(loop, (source, target), near_address, far_address)
        far = Connection(listener.loop, (target, source), far_address, near_address)
        near.peer, far.peer = far, near
        self.client_ends[near] = None
        listener.loop.call_later(there_s, lambda: far.begin(listener.protocol_factory()))
        return near


class Listener:
    """A listening port, with the methods of asyncio's servers and their sockets that nodes use."""

    def __init__(self, loop: HostLoop, protocol_factory: Callable[[], Any], port: int) -> None:
        self.loop = loop
        self.protocol_factory = protocol_factory
        self.sockets = (self,)
        self._place = (loop.host, port)
        if loop.tcp.listeners.setdefault(self._place, self) is not self:
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))

    def getsockname(self) -> Address:
        """Return the address and the port."""
        return self.loop.tcp.network.address_of[self._place[0]], self._place[1]

    def close(self) -> None:
        """Refuse new connections."""
        if self.loop.tcp.listeners.get(self._place) is self:
            del self.loop.tcp.listeners[self._place]

    async def wait_closed(self) -> None:
        """Return at once."""


class Socket:
    """A socket of the lab's own process in one of the hosts, until it has become a transport."""

    def __init__(self, host: str) -> None:
        self.host = host
        self.connection: Connection | None = None

    def setblocking(self, flag: bool) -> None:
        """Do nothing: no call blocks."""

    def close(self) -> None:
        """Close the connection, if there is one."""
        if self.connection is not None:
            self.connection.abort()


class HostLoop(ProcessLoop):
    """The event loop of a process on a simulated host."""

    def __init__(self, tcp: Tcp, host: str, report: Callable[[dict[str, Any]], None]) -> None:
        super().__init__(tcp.network.scheduler, report)
        self.tcp = tcp
        self.host = host
        self.connections: dict[Connection, None] = {}
        self.on_send: Callable[[Connection, bytes], None] | None = None
        """Is called with all bytes that the process sends, at the moment at which its kernel gets them."""
        self._listeners: list[Listener] = []

    def kill(self) -> None:
        """End the process; its kernel closes its sockets."""
        super().kill()
        for listener in self._listeners:
            listener.close()
        for connection in list(self.connections):
            connection.close_socket()

    async def create_server(  # type: ignore[override]
        self, protocol_factory: Callable[[], Any], host: object = None, port: int = 0, **options: object
    ) -> Listener:
        """Listen on a port of this host."""
        self._listeners.append(Listener(self, protocol_factory, int(port) or self.tcp.free_port()))
        return self._listeners[-1]

    async def sock_connect(self, sock: Socket, address: Address) -> None:  # type: ignore[override]
        """Connect from the host of the socket."""
        sock.connection = await self.tcp.connect(self, sock.host, address)

    async def create_connection(  # type: ignore[override]
        self, protocol_factory: Callable[[], Any], host: str = "", port: int = 0, *, sock: Socket | None = None
    ) -> tuple[Connection, Any]:
        """Connect from this host, or take over a connected socket."""
        connection = (sock and sock.connection) or await self.tcp.connect(self, self.host, (host, port))
        protocol = protocol_factory()
        connection.begin(protocol)
        return connection, protocol


class Connection:
    """One end of a connection: the transport of its program, and the socket in its kernel.

    It has the methods of `asyncio.Transport` that nodes use; a subclass of that could not be compiled.
    """

    peer: Connection

    def __init__(self, loop: HostLoop, pair: tuple[str, str], own: Address, other: Address) -> None:
        self._addresses = {"sockname": own, "peername": other}
        self._loop = loop
        self._network = loop.tcp.network
        self._scheduler = loop.scheduler
        self._pair = pair
        self._back = (pair[1], pair[0])
        self.holds: set[str] = set()  # the faults that drop the packets of this end
        self._was_held = False  # its kernel does not give it up when it is closed
        self._protocol: Any = None
        self._closing = False  # the program has closed the transport, or was told of its end
        self._closed = False  # the socket has no owner any more
        self._unsent: deque[bytes | Ending] = deque()  # begins with a segment that was lost
        self._pause_s = 0.0  # before the next retransmission
        self._unacknowledged: list[float] = []  # when segments were sent whose acknowledgements are lost
        self._inbox: deque[tuple[float, bytes | Ending]] = deque()  # with the time of arrival
        self._last_arrival_s = 0.0
        self._unread_bytes = 0  # of those that this end has written
        self._high_water = 65_536
        self._writing_paused = False
        loop.connections[self] = None

    # --- the transport

    def begin(self, protocol: Any) -> None:
        """Hand the connection to its protocol."""
        self._protocol = protocol
        protocol.connection_made(self)
        if self._inbox:
            self._loop.call_soon(self._deliver)

    def get_extra_info(self, name: str) -> Address | None:
        """Return the address `sockname` or `peername`."""
        return self._addresses.get(name)

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send bytes."""
        if self._closing or not data:
            return
        self._unread_bytes += len(data)
        if self._loop.stopped_by:  # the callback waits for a disk, so the program has not really come this far yet
            self._loop.held.append(Handle(self._loop, self._hand_over, (bytes(data),), None))
        else:
            self._hand_over(bytes(data))
        if self._unread_bytes - SOCKET_BYTES > self._high_water and not self._writing_paused:
            self._writing_paused = True
            self._protocol.pause_writing()

    def writelines(self, list_of_data: Iterable[bytes | bytearray | memoryview]) -> None:
        """Send several pieces as one."""
        self.write(b"".join(list_of_data))

    def close(self) -> None:
        """Close the connection; the kernel still sends what was written."""
        self._end(None)

    def abort(self) -> None:
        """Do the same as `close`."""
        self._end(None)

    def is_closing(self) -> bool:
        """Return whether the connection has ended for its program."""
        return self._closing

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Set from how many waiting bytes on the protocol is asked to pause."""
        self._high_water = self._high_water if high is None else high

    def get_write_buffer_size(self) -> int:
        """Return how many written bytes the kernel has not taken yet."""
        return max(0, self._unread_bytes - SOCKET_BYTES)

    def _hand_over(self, data: bytes) -> None:
        if self._loop.on_send is not None:
            self._loop.on_send(self, data)
        self._send(data)

    def _end(self, error: Exception | None) -> None:
        if not self._closing:
            self._closing = True
            self._loop.call_soon(self._tell_end, error)

    def _tell_end(self, error: Exception | None) -> None:
        self.close_socket()
        protocol = self._protocol
        self._protocol = None
        if protocol is not None:
            protocol.connection_lost(error)

    def _deliver(self) -> None:
        """Pass everything that has arrived to the protocol."""
        inbox = self._inbox
        now = self._scheduler.now
        if self._closing or self._protocol is None:
            return
        pieces: list[bytes] = []
        ending = None
        while inbox and inbox[0][0] <= now:
            segment = inbox.popleft()[1]
            if isinstance(segment, Ending):
                ending = segment
                break
            pieces.append(segment)
        if pieces:
            data = pieces[0] if len(pieces) == 1 else b"".join(pieces)
            peer = self.peer
            peer._unread_bytes -= len(data)
            if peer._writing_paused:
                peer._loop.call_soon(peer._resume_writing)
            try:
                self._protocol.data_received(data)
            except Exception as error:
                self._loop.call_exception_handler({"message": "data_received() failed", "exception": error})
                self._end(error)
        if ending is not None:
            self._end(
                None if ending is Ending.FIN else ConnectionResetError(errno.ECONNRESET, "Connection reset by peer")
            )

    def _resume_writing(self) -> None:
        if self._writing_paused and not self._closing and self.get_write_buffer_size() <= self._high_water // 4:
            self._writing_paused = False
            self._protocol.resume_writing()

    # --- the kernel

    @property
    def pair(self) -> tuple[str, str]:
        """The host of this end, and that of the other."""
        return self._pair

    @property
    def is_abandoned(self) -> bool:
        """Whether the socket is closed, and has bytes that are not delivered."""
        return self._closed and any(isinstance(segment, bytes) for segment in self._unsent)

    def hold(self, fault_id: str) -> None:
        """Lose all packets of this end until the fault is taken out of `holds`."""
        self.holds.add(fault_id)
        self._was_held = True

    def close_socket(self) -> None:
        """Close the socket as Linux does: by a reset if received bytes are unread, else after all written bytes."""
        if self._closed:
            return
        self._closed = self._closing = True
        del self._loop.connections[self]
        self._loop.tcp.client_ends.pop(self, None)
        has_unread = any(isinstance(segment, bytes) for _, segment in self._inbox)
        self._inbox.clear()
        if has_unread:
            self._unsent.clear()
            self._transmit(Ending.RESET)
        elif not self.peer._closed:
            self._send(Ending.FIN)

    def _send(self, segment: bytes | Ending) -> None:
        if self._unsent:
            self._unsent.append(segment)
            if self._pair not in self._network.lost_pairs and self._pause_s < 2 * RETRANSMIT_MIN_S:
                self._flush(self._network.round_trip_s(self._pair))  # a later segment reveals a single loss early
        elif not self._transmit(segment):
            self._unsent.append(segment)
            self._pause_s = RETRANSMIT_MIN_S + self._network.round_trip_s(self._pair)
            self._loop.tcp.kernel.call_later(self._pause_s, self._retransmit, self._unsent)

    def _retransmit(self, unsent: deque[bytes | Ending]) -> None:
        if unsent is not self._unsent or not unsent:
            return
        if self._closed and self._pause_s >= RETRANSMIT_MAX_S and not self._was_held:
            unsent.clear()
            return
        self._flush(0.0)
        if self._unsent:
            self._pause_s = min(2 * self._pause_s, max(RETRANSMIT_MAX_S, self._pause_s))
            self._loop.tcp.kernel.call_later(self._pause_s, self._retransmit, unsent)

    def _flush(self, after_s: float) -> None:
        """Send the lost segment again; if it arrives, all that waited behind it follow."""
        if not self._transmit(self._unsent[0], after_s):
            return
        _, *waiting = self._unsent
        self._unsent = deque()
        for segment in waiting:
            self._send(segment)

    def _transmit(self, segment: bytes | Ending, after_s: float = 0.0) -> bool:
        """Put a segment on the network; return whether it arrives."""
        network = self._network
        peer = self.peer
        now = self._scheduler.now
        if self.holds:
            return False
        if self._back in network.lost_pairs and segment is not Ending.RESET:
            sent = self._unacknowledged
            if peer._closed or len(sent) >= WINDOW_SEGMENTS or (sent and now - sent[0] > RETRANSMIT_MIN_S):
                return False
            if self._pair not in network.lost_pairs:
                sent.append(now)
        elif self._unacknowledged:
            self._unacknowledged = []
        transit_s = network.transit_s(self._pair, len(segment) if isinstance(segment, bytes) else 0)
        if transit_s is None:
            return False
        if not peer._closed:
            peer._receive(segment, now + after_s + transit_s)
        elif not self._closed:
            self._receive(Ending.RESET, now + after_s + network.round_trip_s(self._pair))
        return True

    def _receive(self, segment: bytes | Ending, at_s: float) -> None:
        if at_s > self._last_arrival_s:
            self._last_arrival_s = self._loop.call_at(at_s, self._deliver).at_s
        self._inbox.append((self._last_arrival_s, segment))
