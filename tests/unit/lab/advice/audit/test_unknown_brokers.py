"""A broker that the lab does not know is named, and changes the exit code only where it may be the cluster itself."""

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from tests.unit.lab.advice.audit.changes import Project, compared, example, written
from tests.unit.lab.advice.audit.clusters import SYSTEMS, audited

KAFKA = example("kafka")
WITHOUT_SERVERS = Project({name: KAFKA.files[name] for name in ("topics.txt", "producer.properties")})


@pytest.fixture
def top(tmp_path_factory):
    return tmp_path_factory.mktemp("c")


def beside(project, image):
    return project.with_files({"compose.yaml": f"services:\n  other:\n    image: {image}\n"})


def brokers_named(result):
    return [one["weight"] for one in result["not_judged"] if one["id"] == "unknown-broker"]


@pytest.mark.slow
@pytest.mark.parametrize("system", SYSTEMS)
@pytest.mark.parametrize("image", ["emqx/emqx:5.8", "redpandadata/redpanda"])
def test_beside_a_judged_cluster_it_keeps_the_exit_code(system, image, top):
    alone, _ = audited(written(top / "a", example(system)))
    code, result = audited(written(top / "b", beside(example(system), image)))
    assert (code, brokers_named(result)) == (alone, ["minor"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("image", "code", "relevance"), [("emqx", 0, "minor"), ("redpandadata/redpanda", 3, "deciding")]
)
def test_beside_topics_without_servers_it_decides_if_it_can_hold_them(image, code, relevance, top):
    new = beside(WITHOUT_SERVERS, image)
    found, result = audited(written(top, new), "--accept", "leader-only,single-copy")
    assert (found, brokers_named(result)) == (code, [relevance])
    assert compared(top, WITHOUT_SERVERS, new, "folder")[0] == code


@pytest.mark.parametrize("options", [[], ["--system", "kafka"]])
def test_alone_it_is_not_judged(options, top):
    result = CliRunner().invoke(main, ["audit", str(written(top, beside(Project({}), "emqx"))), *options])
    assert (result.exit_code, "EMQX" in result.output) == (3, True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"),
    [
        (KAFKA, beside(KAFKA, "emqx")),
        (beside(KAFKA, "emqx:5"), beside(KAFKA, "emqx:6")),
        (beside(KAFKA, "emqx"), KAFKA),
    ],
    ids=["added", "changed", "removed"],
)
def test_its_change_promises_no_less(old, new, top):
    code, result = compared(top, old, new, "folder")
    assert (code, result["not_compared"]) == (0, [])


@pytest.mark.slow
def test_in_the_place_of_a_cluster_it_is_not_compared(top):
    both = KAFKA.with_files({f"bus/{name}": text for name, text in example("nats").files.items()})
    code, result = compared(top / "a", both, beside(KAFKA, "apachepulsar/pulsar"), "folder")
    assert (code, [one["id"] for one in result["not_compared"]]) == (3, ["unknown-broker"])
    assert compared(top / "b", beside(both, "emqx"), beside(KAFKA, "emqx"), "folder")[0] == 0
