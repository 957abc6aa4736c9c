"""What a run downloads by itself, with scripts in the place of the tools; and users' own servers."""

import hashlib
import os
import threading
import xml.etree.ElementTree as ET
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.cli.options import as_root
from lab.cli.options.plan_with_options import tables_of, tables_to_replay
from lab.errors import PlanError, SetupError
from lab.plan.planfile import build_plan
from lab.show import Silent
from lab.stages.checking.options import RunOptions, apply_options, version_named
from lab.systems.downloads.downloading import ToolFailed, cache_root, only_download, reporting_to
from lab.systems.fetching import OFFLINE, fetch_missing, fetching, obtain_server, published_releases
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_of
from lab.systems.rocketmq.apache.jvm_programs import java_program
from lab.systems.rocketmq.apache.release import release_of
from lab.systems.servers import server_folder
from lab.systems.toolchains import conda, jdk, maven

BUILDS = '/bin/mkdir "$GOBIN"; : > "$GOBIN/nats-server"'


def script(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


@pytest.fixture(autouse=True)
def programs(tmp_path, monkeypatch):
    """The only folder on PATH of a machine with an empty cache, whose conda has no packages."""
    monkeypatch.setenv("PATH", str(script(tmp_path / "bin/conda", "echo nothing provides it; exit 1").parent))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv(OFFLINE, "0")
    monkeypatch.delenv("JAVA_HOME", raising=False)
    monkeypatch.chdir(tmp_path)
    return tmp_path / "bin"


def cached():
    return sorted(folder.name for folder in cache_root().glob("nats/*"))


@pytest.mark.parametrize("command", ["run", "assess"])
@pytest.mark.parametrize(
    ("options", "expected"), [([], ["2.10.22", "2.12.1"]), (["--offline"], []), (["--dry-run"], [])]
)
def test_a_command_fetches_both_versions_of_an_upgrade_before_sudo(programs, monkeypatch, command, options, expected):
    script(programs / "go", BUILDS)
    monkeypatch.setattr(as_root, "is_machine_root", lambda: False)
    versions = ["--system", "nats", "--version", "2.10.22", "--upgrade-to", "2.12.1"]
    assert "needs sudo" in CliRunner().invoke(main, [command, "--sudo", *versions, *options]).stderr
    assert cached() == expected


@pytest.mark.parametrize("has_old_go", [True, False])
def test_a_missing_or_old_go_comes_from_conda_forge(programs, tmp_path, has_old_go):
    script(tmp_path / "package/bin/go", BUILDS)
    script(programs / "conda", f'/bin/cp -r {tmp_path}/package "$4"')
    if has_old_go:
        script(programs / "go", "echo requires go '>=' 1.24.0; exit 1")
    assert not obtain_server("nats", "2.12.1"), "only a block of fetching allows a download"
    with fetching(Silent()):
        assert obtain_server("nats", "2.12.1")
    assert cached() == ["2.12.1"]


def test_a_failed_download_is_tried_once_and_tells_its_reason(programs):
    with fetching(Silent()):
        assert not obtain_server("nats", "2.12.1")
        script(programs / "go", BUILDS)
        with pytest.raises(SetupError, match="nothing provides it"):
            fetch_missing(build_plan({"cluster": {"system": "nats", "version": "2.12.1"}}, "plan"))


def test_a_second_download_waits_for_the_first():
    waits = threading.Event()
    order = []

    def second():
        with reporting_to(Mock(line=lambda text: waits.set())), only_download():
            order.append("second")

    thread = threading.Thread(target=second)
    with only_download():
        thread.start()
        assert waits.wait(30)
        order.append("first")
    thread.join()
    assert order == ["first", "second"]


@pytest.mark.parametrize(("release", "is_used"), [("1.8.0_392", False), ("11.0.2", False), ("21.0.1", True)])
def test_the_machines_jdk_is_used_if_it_is_new_enough(programs, release, is_used):
    own = script(programs / "java")
    _ = script(programs / "javac")
    (programs.parent / "release").write_text(f'JAVA_VERSION="{release}"\n')
    assert (jdk.has_java(8), jdk.has_java(17)) == (True, is_used)
    fetched = script(conda.tool_folder(jdk.TOOL) / jdk.HOME / "bin/java")
    assert jdk.java_program() == str(own if is_used else fetched)


@pytest.mark.parametrize(("release", "is_used"), [("17.0.9", True), ("25.0.3", False)])
def test_a_plan_gets_exactly_its_java(programs, tmp_path, release, is_used):
    own = script(programs / "java")
    (programs.parent / "release").write_text(f'JAVA_VERSION="{release}"\n')
    script(tmp_path / "package/bin/java")
    script(programs / "conda", f'case "$*" in *openjdk=17*) /bin/cp -r {tmp_path}/package "$4";; esac')
    for part in ("client", "server"):
        (cache_root() / "rocketmq/5.5.1" / part).mkdir(parents=True)
    plan = build_plan({"cluster": {"system": "rocketmq", "version": "5.5.1", "java": 17}}, "plan")
    if not is_used:
        with pytest.raises(SetupError, match="set JAVA_HOME"):
            driver_of(plan).with_versions(plan)
    with fetching(Silent()):
        fetch_missing(plan)
    fetched = conda.tool_folder("openjdk-17") / "bin/java"
    assert java_program(release_of(plan), "broker", tmp_path).argv[0] == str(own if is_used else fetched)
    assert (fetched.exists(), jdk.java_program()) == (not is_used, str(own))


@pytest.mark.parametrize("system", ["python", "kafka"])
def test_other_servers_refuse_a_java(system):
    result = CliRunner().invoke(main, ["run", "--system", system, "--set", "cluster.java=17", "--dry-run"])
    assert (result.exit_code, "cluster.java" in result.stderr) == (2, True)


@pytest.mark.parametrize(
    "settings",
    [
        {"channel_alias": "https://mirror.test/"},
        {"custom_channels": {"conda-forge": "https://mirror.test"}},
        {"channels": ["defaults", "https://mirror.test/conda-forge"]},
        {"mirrored_channels": {"conda-forge": ["https://mirror.test/conda-forge"]}},
    ],
)
def test_condas_mirror_is_used(settings):
    assert conda.channel_of(settings) == "https://mirror.test/conda-forge"


def test_condas_certificates_are_used_and_verification_stays_on(tmp_path):
    bundle = str(script(tmp_path / "authority.pem"))
    assert conda.network_variables({"ssl_verify": bundle}) == {"SSL_CERT_FILE": bundle}
    assert conda.network_variables({"ssl_verify": False}) == conda.network_variables({})


def test_maven_gets_the_proxy_of_the_environment(monkeypatch):
    monkeypatch.setenv("https_proxy", "http://me:a%3Cb@proxy.test:3128")
    monkeypatch.setenv("no_proxy", ".corp")
    values = [field.text for field in ET.fromstring(maven.proxy_settings()).find("proxies/proxy")]
    assert values == ["http", "proxy.test", "3128", "me", "a<b", "corp|*.corp"]


def test_mavens_reason_has_its_cause_and_no_login():
    output = "[ERROR] Not resolved:\n[ERROR] \thttps://me:secret@mirror.test: PKIX -> [Help 1]\n[ERROR] Run with -X\n"
    assert ToolFailed(output).reason == "Not resolved: https://mirror.test: PKIX"


KAFKA_LIBRARIES = ("kafka-clients-3.8.1.jar", "scala-library-2.13.14.jar")


def test_kafkas_jar_without_its_libraries_is_refused(tmp_path):
    jar = script(tmp_path / "core/build/libs/kafka_2.13-4.5.0-SNAPSHOT.jar")
    with pytest.raises(PlanError, match=r"kafka-clients.*releaseTarGz"):
        version_named("kafka", str(jar.parent))


def test_no_jar_of_a_users_kafka_is_overwritten(tmp_path):
    for name in ("kafka_2.13-3.8.1.jar", "logging.jar", *KAFKA_LIBRARIES):
        (tmp_path / name).write_bytes(b"own")
    version_named("kafka", str(tmp_path))
    assert (tmp_path / "logging.jar").read_bytes() == b"own"


@pytest.mark.parametrize(
    ("system", "file", "answer", "release", "linked"),
    [
        ("nats", "nats-server", "nats-server: v2.11.4-dev", "2.11.4", "nats-server"),
        ("valkey", "src/valkey-server", "Valkey server v=8.1.1 sha=0", "8.1.1", "bin/valkey-server"),
        ("valkey", "bin/redis-server", "Redis server v=6.2.7 sha=0", "redis-6.2.7", "bin/redis-server"),
        ("kafka", "libs/kafka_2.13-3.8.1.jar", "", "3.8.1", "kafka_2.13-3.8.1.jar"),
        ("rabbitmq", "plugins/rabbit-4.0.5", "", "4.0.5", "lib/rabbitmq/plugins/rabbit-4.0.5"),
    ],
)
def test_a_path_names_the_users_own_server(programs, tmp_path, system, file, answer, release, linked):
    script(programs / "erl")
    with pytest.raises(PlanError):
        version_named(system, str(programs))
    own = script(tmp_path / "build 7" / file, f"echo {answer}")
    for library in KAFKA_LIBRARIES if system == "kafka" else ():
        own.with_name(library).touch()
    version = apply_options({}, RunOptions(system=system, version="./build 7"))["cluster"]["version"]
    assert version.startswith(f"{release}+own-")
    assert version_numbers(version) == version_numbers(release)
    folder = server_folder("redis" if "redis" in release else system, version.removeprefix("redis-"))
    assert (folder / linked).samefile(own)


def test_a_plan_may_have_a_path_as_its_version_unless_it_comes_from_a_stored_run(tmp_path):
    program = str(script(tmp_path / "server", "echo nats-server: v2.12.1"))
    plan = tmp_path / "plan.toml"
    plan.write_text(f'[cluster]\nsystem = "nats"\nversion = "{program}"\n')
    assert tables_of(plan, RunOptions())[0]["cluster"]["version"].startswith("2.12.1+own-")
    assert tables_of(plan, RunOptions(version="2.14.0"))[0]["cluster"]["version"] == "2.14.0"
    assert tables_of(plan, RunOptions(), is_trusted=False)[0]["cluster"]["version"] == program
    assert tables_to_replay(plan)[0]["cluster"]["version"] == program


def test_a_rebuilt_program_is_another_version(tmp_path):
    program = str(script(tmp_path / "server", "echo nats-server: v2.12.1"))
    first = version_named("nats", program)
    assert version_named("nats", program) == first
    os.utime(program, (1, 1))
    assert version_named("nats", program) == first, "only the content counts"
    script(tmp_path / "server", "echo nats-server: v2.12.1 # with a fix")
    assert version_named("nats", program) != first
    assert version_named("mine.py", program) == program, "a user's system file gives paths its own meaning"


def versions_of(system, version):
    plan = build_plan({"cluster": {"system": system, "version": version}}, "plan")
    return driver_of(plan).with_versions(plan).versions


def test_a_result_has_the_checksum_of_the_program_that_ran(tmp_path):
    program, copy = (script(tmp_path / name, "echo nats-server: v2.12.1") for name in ("server", "copy"))
    version = version_named("nats", str(program))
    checksum = hashlib.sha256(program.read_bytes()).hexdigest()
    assert versions_of("nats", version)["build"] == f"sha256:{checksum}"
    assert "build" not in versions_of("nats", "2.12.1")
    script(program, "echo nats-server: v2.12.1 # with a fix")
    with pytest.raises(PlanError, match="have been changed"):
        versions_of("nats", version)
    assert version_named("nats", str(copy)) == version
    assert versions_of("nats", version)["build"] == f"sha256:{checksum}"


def test_an_unpacked_rocketmq_is_identified_by_its_jars(programs, tmp_path):
    script(programs / "java")
    jars = [script(tmp_path / "fix/lib" / f"rocketmq-{name}-5.5.1.jar", name) for name in ("broker", "store")]
    lines = "".join(f"{hashlib.sha256(jar.read_bytes()).hexdigest()}  {jar.name}\n" for jar in jars)
    before = versions_of("rocketmq", "./fix")
    assert before["build"] == f"sha256:{hashlib.sha256(lines.encode()).hexdigest()}"
    assert before["rocketmq"].startswith("5.5.1+own-")
    script(jars[1], "with a fix")
    after = versions_of("rocketmq", "./fix")
    assert {key for key in after if after[key] != before[key]} == {"rocketmq", "build"}


MAVEN_LISTS = """for word; do case $word in -Dmaven.repo.local=*) folder=${{word#*=}}/{path};; esac; done
/bin/mkdir -p $folder; cd $folder
echo '<version>2.10.0</version><version>2.11.0-RC1</version><version>2.9.1</version>' > maven-metadata-mirror.xml
exit 1"""
CONDA_LISTS = """echo '{"x": [{"version": "2.10.0"}, {"version": "2.9.1"}, {"version": "3.0rc1"}]}'"""


@pytest.mark.parametrize(
    ("system", "prefix", "tool", "answer"),
    [
        ("rocketmq", "", "mvn", MAVEN_LISTS.format(path="org/apache/rocketmq/rocketmq-broker")),
        ("kafka", "", "mvn", MAVEN_LISTS.format(path="org/apache/kafka/kafka_2.13")),
        ("nats", "", "go", "echo github.com/nats-io/nats-server/v2 v2.9.1 v2.10.0 v2.11.0-RC.1"),
        ("rabbitmq", "", "conda", CONDA_LISTS),
        ("valkey", "", "conda", CONDA_LISTS),
        ("valkey", "redis-", "conda", f'[ "$6" = redis-server ] && {CONDA_LISTS}'),
    ],
)
def test_every_system_lists_its_releases_in_their_order(programs, system, prefix, tool, answer):
    script(programs / "java")
    script(programs / tool, "echo no route; exit 1")
    like = f"{prefix}2.10.0"
    expected = [f"{prefix}2.9.1", f"{prefix}2.10.0"]
    with fetching(Silent()), pytest.raises(SetupError, match="no route"):
        published_releases(system, like)
    with pytest.raises(SetupError, match="downloads are off"):
        published_releases(system, like)
    script(programs / tool, answer)
    with fetching(Silent()):
        assert published_releases(system, like) == expected
    assert published_releases(system, like) == expected, "without downloads, the last answer serves"
