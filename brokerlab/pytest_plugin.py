"""The pytest plugin: clusters with injected faults, for your own tests.

It is installed with the package and needs no `conftest.py`.

    def test_my_orders_survive(brokerlab):
        with brokerlab.cluster(mode="dledger", topics=["orders"]) as cluster:
            ...

Pytest loads the plugin for every test of the environment. It therefore imports no module of the lab before a test uses
the fixture, and recognizes the lab's objects by their type and its modules by their path, never by name alone.
"""

from __future__ import annotations  # `inspect.signature` cannot evaluate names that only mypy imports

import os
import re
import subprocess
import sys
import warnings
from collections import Counter
from collections.abc import Iterator
from itertools import dropwhile
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, NoReturn, cast

import pytest

from brokerlab.neighbours import HOME, check_not_shadowed, clashes, hidden_modules, is_own_file, own_module

if TYPE_CHECKING:
    from lab.apps.background.cluster_pool import ClusterPool
    from lab.apps.programs.messages import Lost

NEEDS: Final = {
    "needs_power": (
        ("private-mounts", "loop-ext4"),
        "cuts the power of hosts: file systems that lose what was not synced",
    ),
    "needs_java": (("java",), "runs releases of Apache RocketMQ, or another program in Java"),
}
"""The markers, each with the abilities that it stands for, in the terms of `lab doctor`."""
LACKS: Final = "this machine lacks"
SKIP_REASON: Final = "brokerlab_skip_reason"  # an attribute of a test's report, which pytest-xdist passes on
WARNINGS: Final = "brokerlab_remarks"  # likewise; as JSON values
IMPORT_ERRORS: Final = ("ImportError", "ModuleNotFoundError", "AttributeError: module")
_LACKING: Final = "lab.cli.missing_abilities"
_SETUP_FAILED: Final = 4
USER_ERROR_MODULES: Final = ("lab.errors", "nodes.client.results")
"""The modules of errors whose messages are written for users."""
STANDARD_LIBRARY: Final = Path(subprocess.__file__).parent
_KEEPS_ASSERTIONS: Final = pytest.StashKey[bool]()
_CLUSTERS: Final = pytest.StashKey["ClusterPool"]()
_LACKS: Final = pytest.StashKey[dict[tuple[str, ...], str]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add options that run the same tests on another cluster."""
    group = parser.getgroup("brokerlab", "clusters with injected faults")
    group.addoption(
        "--brokerlab-set",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="a setting of every cluster, for example brokerRole=ASYNC_MASTER; may be repeated",
    )
    group.addoption("--brokerlab-mode", metavar="MODE", help="the topology, such as master-slave or zookeeper")
    group.addoption(
        "--brokerlab-system",
        metavar="NAME",
        help="the brokers: a name that `lab run --help` lists for --system, a system file or a compose file",
    )
    group.addoption("--brokerlab-version", metavar="VERSION", help="the release of the system")
    group.addoption(
        "--brokerlab-out", metavar="DIR", help="folder for the logs of failed tests (default: pytest's own)"
    )
    group.addoption(
        "--brokerlab-skip",
        action="store_true",
        help="skip tests for which the machine lacks something, instead of failing them",
    )
    group.addoption(
        "--brokerlab-no-skip",
        action="store_false",
        dest="brokerlab_skip",
        default=False,
        help="fail such tests (the default); overrides an earlier --brokerlab-skip, as from addopts",
    )


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> Any:
    """Act before the first conftest.py, which may import the lab. If its import fails, pytest ends without a summary,
    so clashes of names are explained here."""
    _keep_assertions(early_config)
    try:
        return (yield)
    except Exception as error:
        if isinstance(error.__cause__, ImportError | AttributeError):
            sys.stderr.writelines(f"{line}\n" for line in _clash_lines(early_config))
        raise


def _clash_lines(config: pytest.Config) -> list[str]:
    """Return a line for each package or module that has the name of one of brokerlab's."""
    return [f"brokerlab: {clash}" for clash in (*clashes(), *hidden_modules(config.rootpath))]


def pytest_configure(config: pytest.Config) -> None:
    """Register the markers."""
    _keep_assertions(config)
    for name, (_, purpose) in NEEDS.items():
        config.addinivalue_line("markers", f"{name}: {purpose}; fails where that is missing")
    config.stash[_LACKS] = {}


def _keep_assertions(config: pytest.Config) -> None:
    """Import the lab's modules without pytest's rewriting of assertions.

    Pytest rewrites them in all packages that are installed with a plugin. For the lab's hundreds of modules that takes
    seconds, and no test needs it. There is no public option against it. If these private attributes change, imports
    only become slower.
    """
    if _KEEPS_ASSERTIONS in config.stash:  # a conftest.py may since have asked for the rewriting of its own `checkers`
        return
    config.stash[_KEEPS_ASSERTIONS] = True
    hook = getattr(config.pluginmanager, "rewrite_hook", None)
    getattr(hook, "_must_rewrite", set()).difference_update(("lab", "nodes", "nemesis", "checkers"))
    getattr(hook, "_marked_for_rewrite_cache", {}).clear()


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Fail or skip a test if the machine lacks an ability that its marker names."""
    names = tuple(
        ability for marker, (abilities, _) in NEEDS.items() if _has_own_marker(item, marker) for ability in abilities
    )
    if names and (lacking := _lacking(item.config, names)):
        _skip_or_fail(item.config, lacking)


def _has_own_marker(item: pytest.Item, name: str) -> bool:
    """Return whether a test has this marker of the plugin. If the project declares a marker of the same name, it counts
    only for tests with the fixture."""
    if item.get_closest_marker(name) is None:
        return False
    declarations = [line for line in item.config.getini("markers") if re.match(rf"{name}\b", line)]
    return len(declarations) == 1 or _uses_fixture(item)


def _uses_fixture(item: pytest.Item) -> bool:
    return "brokerlab" in getattr(item, "fixturenames", ())


@pytest.fixture(scope="session")
def brokerlab(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClusterPool]:
    """Clusters for tests: `with brokerlab.cluster(topics=["orders"]) as cluster`."""
    try:
        check_not_shadowed()
    except ImportError as error:
        pytest.fail(str(error), pytrace=False)
    from lab.apps.background.cluster_pool import ClusterPool
    from lab.errors import SetupError

    config = request.config

    def refused(error: SetupError) -> None:
        if lacking := _lacking(config, ()):
            _skip_or_fail(config, lacking)

    settings = {}
    for text in config.getoption("--brokerlab-set"):
        key, equals, value = text.partition("=")
        if not equals:
            raise pytest.UsageError(f"--brokerlab-set {text}: write KEY=VALUE")
        settings[key.strip()] = value.strip()
    options = {name: config.getoption(f"--brokerlab-{name}") for name in ("mode", "system", "version")}
    out = config.getoption("--brokerlab-out")
    clusters = ClusterPool(
        Path(out) if out else tmp_path_factory.getbasetemp() / "brokerlab",
        settings,
        {name: value for name, value in options.items() if value is not None},
        refused,
    )
    config.stash[_CLUSTERS] = clusters
    yield clusters
    clusters.close()
    if keys := clusters.without_effect():
        message = (
            f"--brokerlab-set {', '.join(keys)}: these settings have an effect in mode master-slave only, "
            "and no cluster of these tests uses it, "
            "so nothing was tested with them; add --brokerlab-mode master-slave"
        )
        if hasattr(config, "workerinput"):  # another worker of pytest-xdist may have used the settings
            warnings.warn(message, stacklevel=1)
        else:
            pytest.fail(message, pytrace=False)


def pytest_assertrepr_compare(op: str, left: object, right: object) -> list[str] | None:
    """Explain lost messages in the failed comparison: which they are, when they were acknowledged, and which faults
    were active then."""
    messages = own_module("lab.apps.programs.messages")
    if op != "==" or messages is None:
        return None
    for side in (left, right):
        # isinstance() would read `__class__`, which makes a lazy proxy load its object.
        if issubclass(type(side), messages.Lost) and (explanation := cast("Lost", side).explained):
            return explanation.splitlines()
    return None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Any:
    """Fail a test that called `lost` and did not use the result, since it lacks an `assert`.

    If the test used the result and failed, the explanation of the loss is added to its error, and so are the
    reasons of a verdict. Calls that Apache's nodes would treat otherwise become warnings of the test.
    """

    def lost() -> list[Lost]:
        clusters = item.config.stash.get(_CLUSTERS, None)
        return [] if clusters is None else clusters.lost()

    try:
        result = yield
        if clusters := item.config.stash.get(_CLUSTERS, None):
            clusters.refuse_unnoticed()
    except AssertionError as error:
        for lost_keys in lost():
            if lost_keys.explained.partition("\n")[0] not in str(error):
                error.args = (f"{lost_keys.explained}\n{error}",)
        if clusters := item.config.stash.get(_CLUSTERS, None):
            clusters.explain_failure(error)
        raise
    except BaseException:
        lost()
        raise
    finally:
        if clusters := item.config.stash.get(_CLUSTERS, None):
            clusters.warn_of_differences()
    if overlooked := [lost_keys.explained for lost_keys in lost() if not lost_keys.looked_at]:
        explanations = "\n".join(overlooked)
        pytest.fail(
            f"the test does not check what lost() returned: write assert … == []\n{explanations}", pytrace=False
        )
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Any:
    """Add the warnings of a test's clusters, and their reports if it has failed."""
    if call.excinfo is not None and not item.config.getoption("fulltrace"):
        _cut_traceback_at_test(call.excinfo)
    report: pytest.TestReport = yield
    if call.excinfo is not None and isinstance(call.excinfo.value, _MachineLacks):
        setattr(report, SKIP_REASON, call.excinfo.value.msg)
    clusters = item.config.stash.get(_CLUSTERS, None)
    if clusters is not None and report.failed:
        clusters.test_failed()
    if clusters is not None and clusters.stories:
        if report.failed:
            report.sections += [
                ("cluster", _without_repeated_loss(story, report.longreprtext)) for story in clusters.stories
            ]
            item.user_properties += [("brokerlab report", str(page)) for page in clusters.pages]  # for --junit-xml
        clusters.stories.clear()
        clusters.pages.clear()
    if clusters is not None and (result_warnings := clusters.take_warnings()) and _uses_fixture(item):
        setattr(report, WARNINGS, [warning.to_json() for warning in result_warnings])
        properties = dict.fromkeys(("brokerlab remark", warning.text) for warning in result_warnings)
        item.user_properties += [pair for pair in properties if pair not in item.user_properties]
    return report


def _without_repeated_loss(story: str, failure_text: str) -> str:
    """Return the cluster's report without the explanation at its beginning, if the failure itself has that already."""
    return "\n".join(dropwhile(lambda line: line in failure_text, story.splitlines()))


def _cut_traceback_at_test(excinfo: pytest.ExceptionInfo[BaseException]) -> None:
    """Shorten the traceback of an error that is written for users: it ends at the line of the test, without the lab's
    source."""
    module = type(excinfo.value).__module__
    is_for_users = module in USER_ERROR_MODULES and own_module(module) is not None
    if not is_for_users and not isinstance(excinfo.value, TimeoutError):
        return
    entry: TracebackType | None = excinfo.tb
    caller = None
    has_called_lab = False
    while entry is not None:
        # The frames of compiled modules have relative file names.
        file = str(entry.tb_frame.f_globals.get("__file__") or entry.tb_frame.f_code.co_filename)
        if os.path.isabs(file) and is_own_file(file):
            has_called_lab = True
        elif not _is_in_standard_library(Path(file)):
            caller = entry
            has_called_lab = False
        entry = entry.tb_next
    if caller is not None and has_called_lab:
        caller.tb_next = None


def _is_in_standard_library(file: Path) -> bool:
    return file.is_relative_to(STANDARD_LIBRARY) and "site-packages" not in file.parts


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """List what limits the results, and what was skipped and why. Pytest itself only counts skipped tests, and exits
    with 0. After a failed import, name the packages whose names clash with brokerlab's."""
    reports = [report for reports in terminalreporter.stats.values() for report in reports if hasattr(report, WARNINGS)]
    for line in _warning_lines(reports):
        terminalreporter.write_line(f"brokerlab: {line}")
    failed = [*terminalreporter.stats.get("error", ()), *terminalreporter.stats.get("failed", ())]
    if any(error in str(report.longrepr) for report in failed for error in IMPORT_ERRORS):
        for line in _clash_lines(config):
            terminalreporter.write_line(line, yellow=True)
    reasons = Counter(
        reason for report in terminalreporter.stats.get("skipped", ()) if (reason := getattr(report, SKIP_REASON, None))
    )
    for reason, count in reasons.items():
        terminalreporter.write_line(f"brokerlab: {count} skipped, nothing was tested: {reason}", yellow=True)


def _warning_lines(reports: list[pytest.TestReport]) -> list[str]:
    """Return each warning of these tests once. Without any test, nothing of the lab is imported."""
    if not reports:
        return []
    import msgspec

    from checkers.results.result_warnings import ResultWarning, shared_warnings
    from checkers.text.escaping import visible_line

    tests = ((report.nodeid, msgspec.convert(getattr(report, WARNINGS), list[ResultWarning])) for report in reports)
    return [visible_line(warning.render()) for warning in shared_warnings(tests)]


def _lacking(config: pytest.Config, names: tuple[str, ...]) -> str:
    """Return what the machine lacks for a lab with these abilities, and the remedy. Empty if it lacks nothing."""
    lacking_by_ability = config.stash[_LACKS]
    if names not in lacking_by_ability:
        import runpy

        # by its path, since a project that uses the markers only may have its own package `lab`
        python_command = runpy.run_path(str(HOME / "lab" / "interpreter.py"))["python_command"]
        process = subprocess.run(
            python_command(_LACKING, *names),
            capture_output=True,
            text=True,
            check=False,
        )
        error_output = process.stderr.strip()[-500:]
        if process.returncode not in (
            0,
            _SETUP_FAILED,
        ):  # a defect of brokerlab is no reason to skip
            pytest.fail(f"it could not be determined whether this machine can run a lab: {error_output}", pytrace=False)
        lacking_by_ability[names] = error_output if process.returncode else process.stdout.strip()
    return lacking_by_ability[names]


class _MachineLacks(pytest.skip.Exception):  # type: ignore[misc,name-defined]
    """Skips a test that needs something which this machine lacks."""


def _skip_or_fail(config: pytest.Config, lacking: str) -> NoReturn:
    if config.getoption("--brokerlab-skip"):
        raise _MachineLacks(f"{LACKS} {lacking}")
    pytest.fail(f"{LACKS} {lacking}: nothing was tested (--brokerlab-skip skips such tests)", pytrace=False)
