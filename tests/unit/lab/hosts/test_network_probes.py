"""What the probes of reachability and of link quality report. The hosts are loopback addresses."""

import contextlib
import errno
import fcntl
import resource
import socket
from types import SimpleNamespace

import pytest

from lab.hosts.networking import link_probes, reachability
from nemesis.injectors.impairment import Impairment, render_deviations

AB = ("a", "b")
BA = ("b", "a")
AC = ("a", "c")


class Hosts:
    """Hosts whose datagrams pass through ``link(pair, payload)``, which returns the datagrams to deliver."""

    def __init__(self, link=lambda pair, payload: [payload]):
        self.link = link
        self.refused = set()  # the pairs whose new connections the local kernel refuses

    def names(self):
        return ["a", "b"]

    def address(self, name):
        return f"127.0.0.{'abc'.index(name) + 1}"

    def socket_in(self, name, kind):
        hosts = self

        def pair(address):
            return name, "abc"[int(address[0][-1]) - 1]

        class Socket(socket.socket):
            def sendto(self, payload, address):
                for datagram in hosts.link(pair(address), payload):
                    super().sendto(datagram, address)

            def connect_ex(self, address):
                return errno.ENETUNREACH if pair(address) in hosts.refused else super().connect_ex(address)

        new_socket = Socket(socket.AF_INET, kind)
        new_socket.setblocking(False)
        return new_socket


@pytest.fixture
def opened(monkeypatch):
    """Return a function that opens a prober. Established flows need CAP_NET_ADMIN, and only live tests have them."""
    with contextlib.ExitStack() as stack:
        reserved = stack.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        monkeypatch.setattr(reachability, "PROBE_PORT", reserved.getsockname()[1])
        monkeypatch.setattr(reachability, "TIMEOUT_S", 0.05)

        def opened(hosts):
            prober = reachability.ReachabilityProber(hosts)
            stack.callback(prober.close)
            prober.open()
            return prober

        yield opened


def test_a_cut_without_effect_shows_traffic(opened):
    matrix = opened(Hosts()).measure(frozenset({AB, BA}))
    assert matrix.datagrams == matrix.connects == {AB, BA}
    assert "a -> b new flow: passes" in matrix.mismatches(frozenset({AB, BA}))


def test_each_direction_and_each_kind_of_traffic_is_measured_separately(opened):
    hosts = Hosts(lambda pair, payload: [] if pair == AB else [payload])
    prober = opened(hosts)
    hosts.refused = {BA}
    matrix = prober.measure(frozenset({AB}))
    assert (matrix.datagrams, matrix.connects) == ({BA}, {AB})


def test_a_datagram_of_an_earlier_measurement_does_not_prove_a_healing(opened):
    held = []
    hosts = Hosts(lambda pair, payload: held.append(payload) or [])
    prober = opened(hosts)
    prober.measure(frozenset({AB}), [AB])
    hosts.link = lambda pair, payload: held
    assert prober.measure(frozenset(), [AB]).datagrams == set()


def test_a_probe_without_a_socket_is_an_error_and_no_cut(opened):
    def socket_in(name, kind):
        raise OSError(errno.EMFILE, "Too many open files")

    hosts = Hosts()
    prober = opened(hosts)
    hosts.socket_in = socket_in
    with pytest.raises(OSError, match="Too many"):
        prober.measure(frozenset({AB, BA}))


@pytest.mark.skipif(resource.getrlimit(resource.RLIMIT_NOFILE)[0] < 2048, reason="the limit of open files is too low")
def test_probes_open_in_a_process_with_more_than_1024_descriptors(opened):
    """The connections between 32 hosts alone take that many."""

    class ManyHosts(Hosts):
        def socket_in(self, name, kind):
            with super().socket_in(name, kind) as low:
                high = socket.socket(fileno=fcntl.fcntl(low, fcntl.F_DUPFD_CLOEXEC, 1024))
            high.setblocking(False)
            return high

    assert opened(ManyHosts()).measure(frozenset()).connects == {AB, BA}


@pytest.fixture
def few_probes(monkeypatch):
    """Each pair gets 20 probes."""
    monkeypatch.setattr(link_probes, "PROBES", 1)
    monkeypatch.setattr(link_probes, "EVENTS", 1)


def test_losses_and_duplicates_are_counted_for_their_own_pair(few_probes):
    copies = {AB: iter([1, 1, 1, 0] * 5), BA: iter([2, 1] * 10), AC: iter([0] * 20)}
    lines = {AB: Impairment(loss=0.25), BA: Impairment(duplicate=0.5), AC: Impairment()}
    results = link_probes.cross(Hosts(lambda pair, payload: [payload] * next(copies[pair])), lines, lines[AB])
    counts = {pair: (result.sent, len(result.delays_ms), result.again) for pair, result in results.items()}
    assert counts == {AB: (20, 15, 0), BA: (20, 20, 10), AC: (20, 0, 0)}


@pytest.mark.parametrize("meant", [Impairment(loss=0.3), Impairment(duplicate=0.3), Impairment(delay_s=60)], ids=str)
def test_an_impairment_without_effect_is_not_proven(meant, few_probes):
    assert render_deviations(meant, list(link_probes.cross(Hosts(), {AB: meant}, meant).values()))


class ScriptedRun(link_probes._ProbeRun):
    """A measurement whose probes arrive only when the test delivers them."""

    def __init__(self, stack, lines):
        self.under_way = []
        hosts = Hosts(lambda pair, payload: self.under_way.append((pair, payload)) or [])
        self.sender = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        ends = {b: stack.enter_context(link_probes._bound(hosts, b)) for _, b in lines}
        super().__init__(lines, {"a": stack.enter_context(hosts.socket_in("a", socket.SOCK_DGRAM))}, ends)

    def deliver(self, pair):
        for sent in [sent for sent in self.under_way if sent[0] == pair]:
            self.under_way.remove(sent)
            self.sender.sendto(sent[1], self._addresses[pair[1]])


def pause_at_each_look_at_the_clock(monkeypatch, meanwhile):
    """Let a minute pass whenever the measurement reads its clock."""
    now = [0.0]

    def perf_counter():
        meanwhile()
        now[0] += 60
        return now[0]

    monkeypatch.setattr(
        link_probes, "time", SimpleNamespace(perf_counter=perf_counter, time_ns=link_probes.time.time_ns)
    )


def test_probes_that_arrive_during_a_pause_of_the_lab_are_not_lost(monkeypatch):
    with contextlib.ExitStack() as stack:
        run = ScriptedRun(stack, {AB: Impairment(delay_s=0.01)})
        pause_at_each_look_at_the_clock(monkeypatch, lambda: run.deliver(AB))
        run.send(3)
        assert len(run.delays[0]) == 3
        assert run.bursts(1e6)[AB] > 1


def test_late_packets_of_one_burst_do_not_count_for_the_next_pair():
    """The burst from a to b arrives during that from a to c, of which nothing arrives."""
    with contextlib.ExitStack() as stack:
        run = ScriptedRun(stack, {AB: Impairment(), AC: Impairment()})
        send = run._send_probe

        def send_probe(pair, *arguments):
            send(pair, *arguments)
            if pair == AC:
                run.deliver(AB)

        run._send_probe = send_probe
        assert run.bursts(1e9) == {AB: 1.0, AC: 1.0}
