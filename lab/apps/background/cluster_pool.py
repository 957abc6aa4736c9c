"""The clusters of one pytest session. An idle cluster is emptied and used again for the next test that asks for the
same plan."""

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Final, NoReturn

from checkers.results.result_warnings import ResultWarning
from lab.apps.background.cluster import Cluster
from lab.apps.background.cluster_arguments import mode_of, tables_of_arguments
from lab.apps.background.differences import warn_of
from lab.apps.background.startup import with_spare_hosts
from lab.apps.programs.addresses import Addresses, parse_addresses
from lab.apps.programs.messages import Lost
from lab.errors import PlanError, SetupError
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import DLEDGER
from lab.stages.checking.checked_plan import check_tables
from lab.systems.rocketmq.driver import MASTER_SLAVE_KEYS

IDLE_MAX: Final = 2
"""Idle clusters that are kept running; each takes some hundred megabytes."""


class LentCluster:
    """A context manager that yields the cluster. Any attribute of a cluster that is used on this object instead gives
    an error that explains the `with` statement."""

    def __init__(self, context: contextlib.AbstractContextManager[Cluster]) -> None:
        self._made = context

    def __enter__(self) -> Cluster:
        return self._made.__enter__()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> bool | None:
        return self._made.__exit__(kind, error, at)

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):
            raise AttributeError(name)
        raise PlanError(
            f"{name} needs a running cluster: write `with brokerlab.cluster(…) as cluster:`, and in "
            "a fixture `yield cluster` inside"
        )


class ClusterPool:
    """What the pytest fixture gives to tests. ``settings`` and ``options`` come from the command line, and overrule
    those of every test."""

    def __init__(
        self,
        out: Path,
        settings: Mapping[str, Any] | None = None,
        options: Mapping[str, Any] | None = None,
        on_setup_error: Callable[[SetupError], None] | None = None,
    ) -> None:
        self._out = out
        self._settings = dict(settings or {})
        self._options = dict(options or {})
        self._on_setup_error = on_setup_error
        self._applied_settings: set[str] | None = (
            None  # settings that some cluster has used; None before the first cluster
        )
        self._idle: list[tuple[Mapping[str, Any], tuple[str, ...], Cluster]] = []
        self._lent: list[Cluster] = []
        self._losses: list[Lost] = []
        self._remarks: list[ResultWarning] = []
        self.stories: list[str] = []
        self.pages: list[Path] = []  # the HTML reports of the clusters in `stories`
        """The reports of clusters whose test has failed, until the pytest plugin takes them."""

    def cluster(
        self,
        plan: str | Path | None = None,
        *,
        mode: str | None = None,
        topics: Sequence[str] = (),
        settings: Mapping[str, Any] | None = None,
        fresh: bool = False,
        reach: int | Iterable[int] = (),
        aliases: str | Iterable[str] = (),
        **options: Any,
    ) -> LentCluster:
        """Like `brokerlab.cluster`. After the test the cluster is emptied and kept for the next one, or stopped if the
        test failed.

        With ``fresh``, its nodes are newly started for this test.
        """
        return LentCluster(
            self._lend(plan, mode, topics, settings, options, parse_addresses(reach, aliases), fresh=fresh)
        )

    def without_effect(self) -> list[str]:
        """Return the settings from the command line that none of the clusters could use."""
        return (
            []
            if self._applied_settings is None
            else [key for key in self._settings if key not in self._applied_settings]
        )

    def test_failed(self) -> None:
        """Collect the reports of all clusters that fixtures keep open. The failure of a test does not end the `with` of
        a fixture."""
        for cluster in self._lent:
            cluster.failed = True
            self._collect_report(cluster)

    def _collect_report(self, cluster: Cluster) -> None:
        self.stories.append(cluster.story())
        if cluster.report is not None:
            self.pages.append(cluster.report)

    def explain_failure(self, error: AssertionError) -> None:
        """Add the verdicts of the clusters that fixtures keep open to the error of a test."""
        for cluster in self._lent:
            cluster.explain_failure(error)

    def refuse_unnoticed(self) -> None:
        """Raise ProgramError if a program failed in a cluster that a fixture keeps open, and the test has not asked how
        it ended."""
        for cluster in self._lent:
            cluster.refuse_unnoticed()

    def warn_of_differences(self) -> None:
        """Issue the warnings of the clusters that fixtures keep open, so that they belong to the test that has just
        ended."""
        for cluster in self._lent:
            warn_of(cluster.new_differences())

    def lost(self) -> list[Lost]:
        """Return the losses that tests have found since the last call."""
        losses = [*self._losses, *(loss for cluster in self._lent for loss in cluster.losses)]
        for cluster in self._lent:
            cluster.losses.clear()
        self._losses.clear()
        return losses

    def take_warnings(self) -> list[ResultWarning]:
        """Return the warnings of the clusters that are open, or were given back since the last call."""
        warnings, self._remarks = self._remarks, []
        return [*warnings, *(warning for cluster in self._lent for warning in cluster.reporter.remarks)]

    @contextlib.contextmanager
    def _lend(
        self,
        plan: str | Path | None,
        mode: str | None,
        topics: Sequence[str],
        settings: Mapping[str, Any] | None,
        options: dict[str, Any],
        addresses: Addresses,
        *,
        fresh: bool,
    ) -> Iterator[Cluster]:
        options |= self._options
        mode = options.pop("mode", None) or mode_of(plan, mode, settings or {}, options.get("system"))
        may_have_slaves = mode != DLEDGER and (mode is not None or plan is not None)
        suite_settings = {
            key: value for key, value in self._settings.items() if may_have_slaves or key not in MASTER_SLAVE_KEYS
        }
        tables, source = tables_of_arguments(plan, mode, topics, {**(settings or {}), **suite_settings}, options)
        self._applied_settings = (self._applied_settings or set()) | set(suite_settings)
        idle = None if fresh else self._take(tables, tuple(topics), addresses)
        cluster = idle or self._start(tables, source, topics, addresses)
        self._lent.append(cluster)
        try:
            yield cluster
            cluster.refuse_unnoticed()
        except BaseException as error:
            cluster.failed = True
            cluster.explain_failure(error)
            raise
        finally:
            self._lent.remove(cluster)
            self._remarks += cluster.reporter.remarks
            self._losses += cluster.losses
            cluster.losses.clear()
            if cluster.failed:
                self._collect_report(cluster)
                cluster.close()
            elif cluster.is_under_load:  # its clients would go on during the next tests
                cluster.close()
            else:
                cluster.end_programs()
                self._idle.append((tables, tuple(topics), cluster))
                self._shrink(IDLE_MAX)
            warn_of(cluster.new_differences())

    def close(self) -> None:
        """Stop all idle clusters."""
        self._shrink(0)

    def _start(
        self, tables: Mapping[str, Any], source: ParsedToml, topics: Sequence[str], addresses: Addresses
    ) -> Cluster:
        try:
            checked = check_tables(tables, source, with_spare_hosts)
            self._shrink(IDLE_MAX - 1)
            return Cluster(checked, topics, self._out, addresses)
        except SetupError as error:
            if self._on_setup_error is not None:
                self._on_setup_error(error)
            raise

    def _take(self, tables: Mapping[str, Any], topics: tuple[str, ...], addresses: Addresses) -> Cluster | None:
        for number, (idle_tables, idle_topics, cluster) in enumerate(self._idle):
            if (idle_tables, idle_topics, cluster.addresses) == (tables, topics, addresses):
                del self._idle[number]
                cluster.reset()
                return cluster
        return None

    def _shrink(self, idle_max: int) -> None:
        while len(self._idle) > idle_max:
            self._idle.pop(0)[2].close()
