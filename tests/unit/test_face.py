"""The package that programs import, and its pytest plugin, without any cluster."""

import importlib
import inspect
import os
import subprocess
import sys
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import SimpleNamespace

import pytest

import brokerlab
from brokerlab import Lost, pytest_plugin
from checkers.results.result_warnings import ResultWarning, WarningKind
from lab.apps.background import cluster_pool
from lab.errors import ProgramError

pytest_plugins = "pytester"
ROOT = Path(__file__).resolve().parents[2]


def test_every_name_is_handed_on():
    assert [name for name in brokerlab.__all__ if getattr(brokerlab, name, None) is None] == []
    with pytest.raises(AttributeError, match="no attribute 'clusters'"):
        _ = brokerlab.clusters


def test_a_folder_of_the_users_in_the_way_is_named(tmp_path):
    """Projects have folders called nodes or checkers; an import error deep inside would say nothing."""
    (tmp_path / "nodes").mkdir()
    (tmp_path / "nodes" / "__init__.py").touch()
    argv = [sys.executable, "-c", "import brokerlab; brokerlab.cluster"]
    env = {**os.environ, "PYTHONPATH": f"{tmp_path}{os.pathsep}{ROOT}"}
    done = subprocess.run(argv, cwd=tmp_path, env=env, capture_output=True, text=True)
    assert f"ImportError: {tmp_path}/nodes/__init__.py hides the package nodes of brokerlab: rename it" in done.stderr


def test_a_folder_in_the_way_is_named_without_our_source(pytester, monkeypatch):
    monkeypatch.setattr("brokerlab.neighbours.HOME", ROOT / "elsewhere")
    pytester.makepyfile("def test_orders(brokerlab): pass")
    found = pytester.runpytest_inprocess()
    found.assert_outcomes(errors=1)
    found.stdout.fnmatch_lines(["*hides the package * of brokerlab: rename it*"])
    found.stdout.no_fnmatch_line("*raise ImportError*")


@pytest.mark.slow
def test_the_commands_work_beside_an_application_on_the_import_path(tmp_path):
    for name in ("lab", "nodes"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").write_text("raise SystemExit('the application was imported')")
    argv = [sys.executable, "-c", "from brokerlab.commands import lab; lab()", "faults"]
    env = {**os.environ, "PYTHONPATH": f"{tmp_path}{os.pathsep}{ROOT}"}
    done = subprocess.run(argv, cwd=tmp_path, env=env, capture_output=True, text=True)
    assert (done.returncode, "kill" in done.stdout) == (0, True), done.stderr


@pytest.mark.slow
def test_an_installed_package_of_the_same_name_is_named_after_a_failed_import(pytester, monkeypatch):
    monkeypatch.setattr("importlib.metadata.packages_distributions", lambda: {"nodes": ["brokerlab", "shop"]})
    pytester.makepyfile("from nodes import checkout")
    pytester.runpytest_inprocess().stdout.fnmatch_lines(["*shop and brokerlab both install a package named nodes*"])


def test_pytest_imports_the_lab_as_it_is():
    """And does not first rewrite the assertions of hundreds of modules."""
    assert isinstance(importlib.import_module("lab.errors").__loader__, SourceFileLoader)
    assert not isinstance(importlib.import_module(__name__).__loader__, SourceFileLoader), "it would tell"


@pytest.mark.slow
def test_a_comparison_says_what_was_lost(pytester):
    pytester.makepyfile(
        """
        from brokerlab import Lost

        def test_orders():
            assert Lost(["7"], "1 of 2 keys is lost\\nf1 destroy:master") == []
        """
    )
    pytester.runpytest_inprocess().stdout.fnmatch_lines(["E*assert 1 of 2 keys is lost", "E*f1 destroy:master"])


class StandIn:
    """A cluster that only tells its story."""

    report = Path("report.html")
    failed = False
    is_under_load = False
    reporter = SimpleNamespace(remarks=(ResultWarning(WarningKind.CAVEAT, "x was ignored"),))

    def __init__(self, plan, topics, out, addresses):
        self.addresses = addresses
        self.topics = topics
        self.losses = []
        self.differences = []

    def lost(self):
        self.losses.append(Lost(["7"], "1 of 2 keys is lost"))
        return self.losses[-1]

    def new_differences(self):
        new = self.differences
        self.differences = []
        return new

    def reset(self):
        pass

    def story(self):
        return f"f1 kill:leader, while {self.topics[0]} were sent"

    def end_programs(self):
        pass

    def explain_failure(self, error):
        pass

    close = refuse_unnoticed = end_programs


def test_a_cluster_of_a_fixture_tells_its_story_when_a_test_fails(pytester, monkeypatch):
    """The failure does not end the fixture's `with`, and what passed has nothing to tell."""
    monkeypatch.setattr(cluster_pool, "Cluster", StandIn)
    pytester.makepyfile(
        """
        import pytest

        @pytest.fixture(scope="module")
        def cluster(brokerlab):
            with brokerlab.cluster(topics=["orders"]) as cluster:
                yield cluster

        def test_good(cluster):
            pass

        def test_bad(cluster):
            assert not cluster.topics
        """
    )
    found = pytester.runpytest_inprocess("--junit-xml=junit.xml")
    found.assert_outcomes(passed=1, failed=1)
    assert (pytester.path / "junit.xml").read_text().count('name="brokerlab report" value="report.html"') == 1
    assert str(found.stdout).count("f1 kill:leader, while orders were sent") == 1
    assert str(found.stdout).count("brokerlab: x was ignored") == 1
    assert (pytester.path / "junit.xml").read_text().count('name="brokerlab remark" value="x was ignored"') == 2


@pytest.mark.slow
@pytest.mark.parametrize(
    ("filters", "outcomes"),
    [
        ("default", {"passed": 3, "warnings": 2}),
        ("error", {"passed": 1, "failed": 2}),
        ("ignore::brokerlab.CompatibilityWarning", {"passed": 3, "warnings": 0}),
        ("error::brokerlab.CompatibilityWarning", {"passed": 1, "failed": 2}),
    ],
)
def test_a_difference_from_apaches_is_a_warning_of_its_test(pytester, monkeypatch, filters, outcomes):
    monkeypatch.setattr(cluster_pool, "Cluster", StandIn)
    pytester.makeini(f"[pytest]\nfilterwarnings =\n {filters}\n ignore::pytest.PytestAssertRewriteWarning")
    pytester.makepyfile(
        """
        import pytest

        @pytest.fixture(scope="module")
        def cluster(brokerlab):
            with brokerlab.cluster(topics=["orders"]) as cluster:
                yield cluster

        def test_of_a_fixture(cluster):
            cluster.differences.append("the property TTL is refused")

        def test_without_difference(cluster):
            pass

        def test_of_its_own(brokerlab):
            with brokerlab.cluster(topics=["bills"]) as cluster:
                cluster.differences.append("the property TTL is refused")
        """
    )
    found = pytester.runpytest_inprocess()
    found.assert_outcomes(**outcomes)
    assert ("CompatibilityWarning: the property TTL" in str(found.stdout)) != filters.startswith("ignore")
    assert "test_without_difference" not in str(found.stdout)


@pytest.mark.slow
def test_a_setting_that_no_cluster_had_is_no_success(pytester, monkeypatch):
    """Green with ASYNC_MASTER would mean that it is safe; groups that elect have no such setting."""
    monkeypatch.setattr(cluster_pool, "Cluster", StandIn)
    pytester.makepyfile(
        """
        import pytest

        @pytest.mark.parametrize("settings", [{}, {"brokerRole": "SYNC_MASTER"}])
        def test_good(brokerlab, settings):
            with brokerlab.cluster(topics=["orders"], settings=settings):
                pass
        """
    )
    option = "--brokerlab-set=brokerRole=ASYNC_MASTER"
    pytester.runpytest_inprocess(option).assert_outcomes(passed=2)
    found = pytester.runpytest_inprocess(option, "-k", "settings0")
    found.assert_outcomes(passed=1, errors=1)
    found.stdout.fnmatch_lines(["*brokerRole: these settings have an effect in mode master-slave only*"])


@pytest.mark.slow
def test_a_loss_that_no_assert_looks_at_is_no_success(pytester, monkeypatch):
    monkeypatch.setattr(cluster_pool, "Cluster", StandIn)
    pytester.makepyfile(
        """
        def test_forgotten(brokerlab):
            with brokerlab.cluster() as cluster:
                cluster.lost()

        def test_expected(brokerlab):
            with brokerlab.cluster() as cluster:
                lost = cluster.lost()
            assert lost
        """
    )
    found = pytester.runpytest_inprocess()
    found.assert_outcomes(passed=1, failed=1)
    found.stdout.fnmatch_lines(["*does not check what lost() returned*", "1 of 2 keys is lost"])


@pytest.mark.slow
def test_a_loss_is_explained_however_the_test_asks(pytester, monkeypatch):
    """And once: the story of its cluster goes on from there."""
    monkeypatch.setattr(cluster_pool, "Cluster", StandIn)
    monkeypatch.setattr(StandIn, "story", lambda self: "1 of 2 keys is lost\nservice-1 said last:")
    pytester.makepyfile(
        """
        def test_orders(brokerlab):
            with brokerlab.cluster(topics=["orders"]) as cluster:
                assert not cluster.lost()
        """
    )
    found = pytester.runpytest_inprocess().stdout
    found.fnmatch_lines(["E*1 of 2 keys is lost", "E*assert not [[]'7']", "service-1 said last:"])
    assert [line for line in found.lines if line.startswith("1 of 2")] == []


@pytest.mark.slow
def test_a_test_whose_service_is_dead_does_not_pass(pytester, monkeypatch):
    """Whoever holds the cluster: the test or a fixture."""

    def refuse(cluster):
        raise ProgramError("billing-1 ended by itself")

    monkeypatch.setattr(cluster_pool, "Cluster", StandIn)
    monkeypatch.setattr(StandIn, "refuse_unnoticed", refuse)
    pytester.makepyfile(
        """
        import pytest

        @pytest.fixture
        def held(brokerlab):
            with brokerlab.cluster(topics=["orders"]) as cluster:
                yield cluster

        def test_with_a_fixture(held):
            pass

        def test_alone(brokerlab):
            with brokerlab.cluster(topics=["orders"]):
                pass
        """
    )
    pytester.runpytest_inprocess("-k", "alone").assert_outcomes(failed=1, deselected=1)
    pytester.runpytest_inprocess("-k", "fixture").assert_outcomes(failed=1, errors=1, deselected=1)


def test_an_error_with_a_remedy_ends_at_the_line_of_the_test(pytester):
    """The first lines are its words, and not the lab's source."""
    pytester.makepyfile(
        """
        def test_a_text(brokerlab):
            with brokerlab.cluster(topics="orders"):
                pass
        """
    )
    found = str(pytester.runpytest_inprocess().stdout)
    assert "topics=['orders']" in found
    assert "asked_plan" not in found


@pytest.mark.slow
def test_usual_mistakes_are_told_with_the_remedy(pytester):
    pytester.makepyfile(
        """
        def test_no_with(brokerlab):
            brokerlab.cluster(topics=["orders"]).spawn("./order-service")

        def test_a_text(brokerlab):
            with brokerlab.cluster(topics="orders"):
                pass

        def test_a_topic(brokerlab):
            with brokerlab.cluster(topic=["bills"]):
                pass

        def test_a_property(brokerlab):
            with brokerlab.cluster(brokerRole="SYNC_MASTER"):
                pass
        """
    )
    found = pytester.runpytest_inprocess()
    found.stdout.fnmatch_lines(
        [
            "E*write `with brokerlab.cluster(…) as cluster:`*",
            "E*topics=[[]'orders']",
            "E*topics=[[]'bills']",
            "E*settings={'brokerRole': 'SYNC_MASTER'}",
        ]
    )


@pytest.mark.slow
def test_what_a_machine_lacks_fails_unless_skipping_is_asked_for(pytester, monkeypatch):
    monkeypatch.setattr(pytest_plugin, "_lacking", lambda config, names: f"{names[0]}: no right to it")
    pytester.makepyfile("import pytest\n@pytest.mark.needs_power\ndef test_power(): pass")
    pytester.runpytest_inprocess().assert_outcomes(errors=1)
    found = pytester.runpytest_inprocess("--brokerlab-skip")
    found.assert_outcomes(skipped=1)
    found.stdout.fnmatch_lines(["*1 skipped, nothing was tested: this machine lacks private-mounts: no right to it*"])
    pytester.runpytest_inprocess("--brokerlab-skip", "--brokerlab-no-skip").assert_outcomes(errors=1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("script", "outcome"),
    [
        ("print('')", {"passed": 1}),
        ("print('loop-ext4: no right to it')", {"skipped": 1}),
        ("import sys; print('lab: no namespaces', file=sys.stderr); sys.exit(4)", {"skipped": 1}),
        ("import no_such_module", {"errors": 1}),
    ],
)
def test_a_crash_is_nothing_that_a_machine_lacks(pytester, monkeypatch, script, outcome):
    """A broken installation would skip every test, and the suite would be green."""
    monkeypatch.setattr(pytest_plugin, "_LACKING", "asked")
    monkeypatch.setenv("PYTHONPATH", str(pytester.path))
    pytester.makepyfile(asked=script)
    pytester.makepyfile("import pytest\n@pytest.mark.needs_power\ndef test_power(): pass")
    pytester.runpytest_inprocess("--brokerlab-skip").assert_outcomes(**outcome)


def test_the_methods_of_a_cluster_have_signatures_at_run_time():
    """`mock.create_autospec` needs them, also where only mypy imports a name in them."""
    methods = dict(inspect.getmembers(brokerlab.Cluster, inspect.isfunction))
    signatures = {name: inspect.signature(method) for name, method in methods.items()}
    assert "self" in signatures["judge"].parameters


def test_a_name_whose_module_was_imported_before_the_package_is_found():
    program = "import lab.errors, brokerlab; assert brokerlab.LabError is lab.errors.LabError"
    subprocess.run([sys.executable, "-c", program], check=True)
