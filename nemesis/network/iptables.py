"""Partitions by iptables on the host that must not receive: ``iptables -A INPUT -s PEER -j DROP``, as people do by
hand.

This is slower than the nftables set in the switch and not atomic (one process for each host), but users know it. The
rules are in the hosts' own namespaces and disappear with them.
"""

import subprocess
from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from nemesis.world import InjectorError

TIMEOUT_S = 20.0
"""The time limit for one iptables process, which waits for the kernel's lock (option -w)."""


class Hosts(Protocol):
    """The hosts on which the rules are made."""

    def name_at(self, address: str) -> str | None:
        """Return the name of the host with this address, or None."""
        ...

    def run_inside(self, name: str) -> AbstractContextManager[None]:
        """Return a context in which this thread is inside the host's network namespace."""
        ...


class IptablesInjector:
    """Cuts ordered pairs of addresses by DROP rules in the chain INPUT of the destination host."""

    name = "iptables"

    def __init__(self, hosts: Hosts) -> None:
        self._hosts = hosts
        self._rules: list[tuple[str, str]] = []

    def apply(self, pairs: Sequence[tuple[str, str]]) -> str:
        """Cut exactly these pairs: add and delete only the rules that differ. Blocking. Raises InjectorError."""
        wanted = sorted(pairs)
        obsolete = [pair for pair in self._rules if pair not in wanted]
        missing = [pair for pair in wanted if pair not in self._rules]
        commands = [*self._commands("-D", obsolete), *self._commands("-A", missing)]
        running = [(command, self._start(command)) for command in commands]
        failures = []
        for command, popen in running:
            failure = _outcome(command, popen)
            if failure is not None:
                failures.append(failure)
            elif command.action == "-A":
                self._rules += command.pairs
            else:
                self._rules = [pair for pair in self._rules if pair not in command.pairs]
        if failures:
            raise InjectorError("; ".join(failures))
        return "; ".join(str(command) for command in commands) if commands else "no rule to change"

    def close(self) -> None:
        """There is nothing to free: the rules disappear with their namespaces."""

    def _commands(self, action: str, pairs: Sequence[tuple[str, str]]) -> list[_Command]:
        """Return one command for each destination; iptables makes one rule for each source in its list."""
        commands = []
        for destination in dict.fromkeys(pair[1] for pair in pairs):
            host = self._hosts.name_at(destination)
            if host is None:
                raise InjectorError(f"no host has the address {destination}")
            commands.append(_Command(action, host, tuple(pair for pair in pairs if pair[1] == destination)))
        return commands

    def _start(self, command: _Command) -> subprocess.Popen[str]:
        with self._hosts.run_inside(command.host):
            return subprocess.Popen(command.argv(), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)


@dataclass(frozen=True, slots=True)
class _Command:
    """One call of iptables on one host; all of its rules are added or deleted together."""

    action: str  # -A or -D
    host: str
    pairs: tuple[tuple[str, str], ...]  # (source, destination), all with the same destination

    def argv(self) -> list[str]:
        sources = ",".join(source for source, _ in self.pairs)
        return ["iptables", "-w", self.action, "INPUT", "-s", sources, "-j", "DROP"]

    def __str__(self) -> str:
        return f"{self.host}: {' '.join(self.argv())}"


def _outcome(command: _Command, popen: subprocess.Popen[str]) -> str | None:
    try:
        _, error = popen.communicate(timeout=TIMEOUT_S)
    except subprocess.TimeoutExpired:
        popen.kill()
        popen.communicate()
        return f"{command}: no end within {TIMEOUT_S:g} s"
    return f"{command}: {error.strip()}" if popen.returncode else None
