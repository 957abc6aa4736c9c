"""Reading a compose file, and the plans that name one. Compose reads the files; no container runs."""

import textwrap
from dataclasses import replace
from pathlib import Path

import pytest
from msgspec.structs import replace as replace_fields

from lab.cli.options.plan_with_options import tables_of
from lab.container_spec import HOST_GATEWAY, Image, MountKind
from lab.errors import PlanError, SetupError
from lab.hosts.containers.images import MissingImageError
from lab.plan.planfile import write_plan
from lab.stages.checking.checked_plan import check_plan, check_tables
from lab.stages.checking.options import RunOptions
from lab.stages.foreign_programs import render_before_batch
from lab.stages.preview import checked_preview
from lab.systems import driver_of
from lab.systems.compose import project as reading
from lab.systems.compose import system as running
from lab.systems.compose.drivers import shipped_compose_drivers
from lab.systems.compose.drivers.interface import Member, Survey
from lab.systems.compose.drivers.mounted_files import mounted_texts
from lab.systems.compose.findings import Findings, cached_findings, remember
from lab.systems.compose.needed_services import is_needed
from lab.systems.compose.passwords import masked, passwords_of, spellings
from lab.systems.compose.project import read_project
from lab.systems.compose.services import COMPLETED, HEALTHY, HealthCheck, Service
from lab.systems.system_files.system_file import system_file_of
from tests.compose_files import path_with_compose

pytestmark = pytest.mark.slow  # they run Docker Compose, and download it if the machine has none


@pytest.fixture(scope="module")
def path_variable():
    return path_with_compose()


@pytest.fixture
def write(path_variable, tmp_path, monkeypatch):
    """Returns a function that writes a file. All images exist, apart from those whose names begin with `absent`."""

    def load_image(name):
        if name.startswith("absent"):
            raise MissingImageError(f"the image {name} is missing")
        return Image(name, f"sha256:{'1' * 64}", tmp_path / "image", entrypoint=("start",), command=("serve",))

    def written(text, name="shop.yml"):
        (tmp_path / name).write_text(textwrap.dedent(text))
        return tmp_path / name

    (tmp_path / "image").mkdir()
    monkeypatch.setenv("PATH", path_variable)
    monkeypatch.delenv("SUDO_UID", raising=False)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(reading, "load_image", load_image)
    return written


def test_services_are_what_an_engine_would_run(write):
    write("TAG=7\nPRICE='5$ each'\n", ".env")
    write("services: {store: {hostname: vault}}", "compose.override.yml")
    text = """
        name: shop
        x-brokerlab: {user: ann}
        services:
          store:
            image: store:${TAG}
            command: sh -c 'echo $$HOME $$$$'
            environment: {PRICE: "${PRICE}", UNSET: null, A: "=", B: "no", C: "12:30", D: "1_000", E: 1}
            x-brokerlab: {port: 7000}
            networks: {inner: {ipv4_address: 172.20.0.5, aliases: [db]}}
            ports: ["17000:7000", "53:53/udp", "8000"]
            extra_hosts: ["host.docker.internal:host-gateway"]
            healthcheck: {test: probe $$PORT, interval: 1m30s, timeout: 500ms}
            volumes: ["./conf:/etc/store:ro", "fast:/cache", "data:/data"]
            configs: [banner]
            restart: unless-stopped
            depends_on: {prepare: {condition: service_completed_successfully}}
          prepare: {image: tools, networks: [inner]}
          web:
            image: web
            networks: [inner]
            deploy: {replicas: 2}
            ports: ["9001-9002:80"]
            depends_on: {store: {condition: service_healthy}}
          debug: {image: tools, profiles: [debug]}
        networks: {inner: {ipam: {config: [{subnet: 172.20.0.0/16}]}}}
        volumes: {data: {}, fast: {driver_opts: {type: tmpfs, device: tmpfs}}}
        configs: {banner: {content: hello}}
    """
    project = read_project(path := write(text, "compose.yml"))
    assert list(project.services) == ["prepare", "store", "web-1", "web-2"]
    store = project.services["store"]
    web = project.services["web-2"]
    assert (store.image, store.argv) == ("store:7", ("start", "sh", "-c", "echo $HOME $$"))
    assert store.environment == {"PRICE": "5$ each", "A": "=", "B": "no", "C": "12:30", "D": "1_000", "E": "1"}
    assert store.options == {"user": "ann", "port": "7000"}
    assert store.names == (
        "vault",
        "store",
        "shop-store-1",
        "db",
        *(f"{name}.shop_inner" for name in ("shop-store-1", "store", "db")),
    )
    assert (store.address, store.published, store.restart) == ("172.20.0.5", {17000: 7000}, "always")
    assert store.health_check == HealthCheck(("/bin/sh", "-c", "probe $PORT"), interval_s=90, timeout_s=0.5)
    assert (store.depends_on, web.depends_on) == ({"prepare": COMPLETED}, {"store": HEALTHY})
    assert (web.names[:3], web.published, web.argv) == (("web-2", "web", "shop-web-2"), {9002: 80}, ("start", "serve"))
    container = project.container("store")
    assert container.extra_hosts == {"host.docker.internal": HOST_GATEWAY}
    assert {mount.target: (mount.kind, mount.source) for mount in container.mounts} == {
        "/etc/store": (MountKind.BIND, str(path.parent / "conf")),
        "/cache": (MountKind.TMPFS, ""),
        "/data": (MountKind.VOLUME, "data"),
        "/banner": (MountKind.CONTENT, ""),
    }
    assert project.remarks == ("compose.override.yml is laid over it, as Compose does",)


@pytest.mark.parametrize(
    ("variables", "hostname"),
    [
        ("", "overridden"),
        ("COMPOSE_FILE=./docker-compose.yml:production.yml # ours\r\n", "production"),
        ("COMPOSE_FILE='docker-compose.yml'", "a"),
        ("COMPOSE_FILE: docker-compose.yml:production.yml", "production"),
        ("COMPOSE_PATH_SEPARATOR=,\nCOMPOSE_FILE=docker-compose.yml,production.yml", "production"),
        ("STAGE=production\nCOMPOSE_FILE=docker-compose.yml:${STAGE}.yml", "production"),
        ("COMPOSE_FILE=production.yml:docker-compose.yml", "production"),
    ],
)
def test_the_files_are_those_that_compose_would_lay_over_each_other(write, variables, hostname):
    write(variables, ".env")
    write("services: {a: {hostname: overridden}}", "compose.override.yaml")
    write("services: {a: {hostname: production}}", "production.yml")
    assert read_project(write("services: {a: {image: x}}", "docker-compose.yml")).services["a"].hostname == hostname


def test_secrets_and_configs_come_from_variables_too_and_drivers_can_read_them(write):
    write("WORD='s3$cret'", ".env")
    text = """
        services: {a: {image: x, secrets: [word], configs: [{source: own, target: /a.conf}]}}
        secrets: {word: {environment: WORD}}
        configs: {own: {content: port 1}}
    """
    project = read_project(write(text))
    assert dict(mounted_texts(project.services["a"])) == {"/a.conf": "port 1", "/run/secrets/word": "s3$cret"}
    assert (project.services["a"].text_of("a.conf"), masked("s3$cret", project.secrets)) == ("port 1", "***")
    write("", ".env")
    with pytest.raises(PlanError, match="word is neither a file nor a variable that is set"):
        read_project(write(text))


def test_the_user_is_told_of_keys_that_would_change_how_a_service_stops(write):
    text = "services: {a: {image: x, init: true, stop_grace_period: 1m}, b: {image: x, init: false}}"
    assert read_project(write(text)).remarks == (
        "the key init of a is not applied",
        "the key stop_grace_period of a is not applied",
    )


def test_keys_and_options_mean_what_they_mean_to_people_and_to_an_engine(write, monkeypatch):
    monkeypatch.delenv("PWD", raising=False)
    text = """
        x-brokerlab: {system: Redis, settings: {topic: {replicas: 3}}}
        services:
          a:
            image: x
            restart: on-failure:4
            tty: true
            tmpfs: /tmp
            domainname: example.test
            security_opt: ["no-new-privileges:true"]
            healthcheck: {test: probe, start_period: 1m, start_interval: 2s}
            volumes: ["${PWD}/a.conf:/a.conf:ro"]
            depends_on: {b: {condition: service_started, required: false}}
          b: {image: x, deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}}
          c: {image: x, x-brokerlab: {ignore: yes}}
    """
    project = read_project(write(text, "SHOP.YML"))
    a, b = project.services.values()
    container = project.container("a")
    assert project.options == {"system": "valkey", "settings": {"topic.replicas": "3"}}
    assert (a.restart, a.restarts_max, b.restarts_max) == ("on-failure", 4, 2)
    assert (a.optional, a.health_check.first_s) == ({"b"}, 2)
    assert (container.domain_name, container.no_new_privileges) == ("example.test", True)
    assert [(one.source, one.options) for one in container.mounts] == [(f"{Path.cwd()}/a.conf", ()), ("", ("noexec",))]
    assert project.remarks == ("left out, as x-brokerlab says: c", "the key tty of a is not applied")


@pytest.mark.thorough
def test_anchors_that_multiply_get_no_unlimited_memory(write):
    anchors = [f"x-{level}: &a{level} [{', '.join([f'*a{level - 1}'] * 9)}]" for level in range(1, 10)]
    with pytest.raises(PlanError, match="is too large"):
        read_project(write("\n".join(["x-0: &a0 [a]", *anchors, "services: {a: {image: x}}"])))


def test_the_user_is_told_of_unset_variables_and_of_volumes_that_are_not_shared(write):
    text = """
        services:
          a: {image: x, environment: {COPIES: $COPIES_WANTED, PASSWORD: se$cret}, volumes: ["both:/a", "own:/b"]}
          b: {image: x, volumes: ["both:/a"]}
        volumes: {both: {}, own: {}}
    """
    assert read_project(write(text)).remarks == (
        "a and b do not share the volume both; each has its own copy",
        "these variables are not set, and count as empty: COPIES_WANTED",
    )


def test_all_that_cannot_work_is_refused_by_name(write):
    text = """
        services:
          a: {image: x, network_mode: host, privileged: true}
          b: {image: x, devices: [/dev/fuse]}
          c: {image: x, volumes: ["remote:/data"]}
          client-1: {image: x}
          d: {image: x, depends_on: {e: {condition: service_healthy}}}
          e: {image: x}
          ignored: {image: x, pid: host, x-brokerlab: {ignore: true}}
        volumes: {remote: {driver_opts: {type: nfs, device: ":/export"}}}
    """
    with pytest.raises(PlanError) as refused:
        read_project(write(text))
    assert [line.strip().removeprefix("shop.yml: ") for line in str(refused.value).splitlines()[:-1]] == [
        "a has network_mode and privileged, which the lab cannot provide",
        "b has devices, which the lab cannot provide",
        "c cannot run: its volume remote lies on nfs",
        "client-1 cannot run: another host has the name client-1",
        "d waits until e is healthy, which has no health check",
    ]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (
            "services: {a: {image: x, x-brokerlab: {rol: broker}}}",
            "a: x-brokerlab has no key 'rol'; did you mean 'role'",
        ),
        ("services: {a: {image: x, x-brokerlab: {port: http}}}", "port must be a number"),
        ("x-brokerlab: {system: pulsar}\nservices: {a: {image: x}}", "'pulsar' is unknown; known: .*nats"),
        ("x-brokerlab: {settings: [acks]}\nservices: {a: {image: x}}", "settings must be a table"),
        ("services: {a: {image: x, deploy: {replicas: 1000000000}}}", "has 1000000000 containers to run"),
        ("services: {a: {image: '${IMAGE_WANTED}'}}", "Compose refuses it: (?s:.*)not set.*IMAGE_WANTED"),
        ("services: {a: {image: '${NEEDED:?set it}'}}", "Compose refuses it: .*NEEDED"),
    ],
)
def test_a_mistake_in_the_file_is_named(write, text, words):
    with pytest.raises(PlanError, match=words):
        read_project(write(text))


@pytest.mark.parametrize(
    ("variables", "value", "place"),
    [('A="s3cret', "", "line 1"), ("A s3cret!", "", "line 1"), ("", "s3cret${!", "environment.PASSWORD")],
)
def test_a_mistake_in_a_password_is_named_without_it(write, variables, value, place):
    write(variables, ".env")
    with pytest.raises(PlanError, match=place) as refused:
        read_project(write(f"services: {{a: {{image: x, environment: {{PASSWORD: '{value}'}}}}}}"))
    assert "s3cret" not in str(refused.value).partition("refuses")[2]


def test_a_service_without_its_image_is_left_out_unless_another_one_needs_it(write):
    project = read_project(write("services: {a: {image: x}, ui: {image: absent, depends_on: [a]}}"))
    assert list(project.services) == ["a"]
    assert project.remarks == ("left out: ui, because its image absent is missing",)
    with pytest.raises(
        SetupError, match=r"a depends on keeper, and the image absent is missing; `docker compose build`"
    ):
        read_project(write("services: {a: {image: x, depends_on: [keeper]}, keeper: {image: absent, build: .}}"))


def test_the_digest_follows_the_mounted_files_and_neither_their_passwords_nor_data(write, tmp_path):
    path = write('services: {a: {image: x, volumes: ["./a:/a"]}}')
    (tmp_path / "a").mkdir()
    digests = []
    for content in ("sync no\nrequirepass first", "sync no\nrequirepass second", "sync yes\nrequirepass first"):
        write(content, "a/a.conf")
        write(str(len(digests)), "a/offsets.json")
        digests.append(read_project(path).digest)
    assert digests[0] == digests[1] != digests[2]


@pytest.mark.parametrize(
    "definition",
    [
        {"environment": {"RABBITMQ_DEFAULT_PASS": "s3/cr et"}},
        {"environment": {"KAFKA_CLIENT_PASSWORDS": "other,s3/cr et"}},
        {"environment": {"JAAS": 'PlainLoginModule required user_ann="s3/cr et";'}},
        {"environment": {"URL": "amqp://ann:s3%2Fcr%20et@rabbit/"}},
        {"environment": {"DB_PASSWORD_FILE": "/key"}, "files": {"/key": "s3/cr et\n"}},
        {"argv": ("redis-server", "--requirepass", "s3/cr et")},
        {"argv": ("sh", "-c", "exec redis-server --masterauth 's3/cr et'")},
        {"health_check": HealthCheck(("sh", "-c", 'redis-cli -p 1 -a "s3/cr et" ping'))},
        {"options": {"password": "s3/cr et"}},
        {"files": {"/nats.conf": 'authorization { user: ann, password: "s3/cr et" }'}},
        {"files": {"/sentinel.conf": 'sentinel auth-pass jobs "s3/cr et"'}},
        {"files": {"/plain_acl.yml": "- accessKey: ann-key\n  secretKey: 's3/cr et'"}},
        {"files": {"/plain_acl.yml": "- accessKey: 's3/cr et'"}},
        {"files": {"/var/lib/rabbitmq/.erlang.cookie": "s3/cr et"}},
        {"files": {"/run/secrets/anything": "s3/cr et"}},
    ],
)
def test_a_password_is_masked_wherever_it_is_defined(definition):
    fields = {name: value for name, value in definition.items() if name != "files"}
    secrets = spellings(passwords_of(Service("a", "a", "x", **fields), definition.get("files", {})))
    assert masked("ann: s3/cr et, or s3%2Fcr%20et", secrets) == "ann: ***, or ***"


def test_switches_references_and_comments_are_no_passwords():
    environment = {"ALLOW_EMPTY_PASSWORD": "yes", "PASSIVE": "standby", "PWD": "/data"}
    service = Service("a", "a", "x", argv=("sh", "-c", "serve --pass $SECRET >/tmp/log 2>&1"), environment=environment)
    assert passwords_of(service, {"/a.conf": "# the password must be long\nport 6379"}) == set()


def test_names_beside_passwords_are_not_masked():
    files = {"/s.conf": "sentinel auth-pass mymaster s3cret", "/nginx.conf": "proxy_pass brokers;"}
    assert passwords_of(Service("a", "a", "x"), files) == {"s3cret"}


@pytest.mark.parametrize(
    ("entry", "message_files", "has_messages"),
    [
        ("streams/orders/", "**/*", True),
        ("server.pid", "**/*", False),
        ("mnesia/rabbit@one/0.wal", "**/mnesia/**/*", True),
        ("erl_crash.dump", "**/mnesia/**/*", False),
        ("store/commitlog/", "**/commitlog/*", True),
        ("orders-0/000.log", "**/*-[0-9]*/[0-9]*.log", True),
        ("hsperfdata_app/1", "**/*-[0-9]*/[0-9]*.log", False),
    ],
)
def test_messages_in_a_tmpfs_are_told_from_other_files(entry, message_files, has_messages, tmp_path):
    (tmp_path / entry).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / entry).mkdir() if entry.endswith("/") else (tmp_path / entry).touch()
    assert running.holds_topic(tmp_path, "/tmp", "orders", message_files) is has_messages


# --- plans

SYSTEM = """
    class System:
        settings = {"batch": 1, "topic.replicas": 3}
        def status(self, node, topic): ...
        def client(self, nodes): ...
"""


@pytest.fixture
def surveyed(write):
    """A compose file whose survey is in the cache."""
    write(SYSTEM, "own.py")
    services = ", ".join(f"{name}: {{image: x}}" for name in ("red", "blue", "namesrv", "prepare", "ui"))
    path = write(f"x-brokerlab: {{system: own.py, settings: {{batch: 5}}}}\nservices: {{{services}}}")
    roles = {"red": "broker", "blue": "broker", "namesrv": "nameserver"}
    survey = Survey("Own 1.0", {name: Member(role, 7000, b"?") for name, role in roles.items()}, {})
    remember(read_project(path), Findings("own.py", {}, survey, ("prepare",), {}, {}))
    return path


def checked(path, **options):
    return check_tables(*tables_of(path, RunOptions(**options)), may_start=False)


def test_the_known_losses_are_those_of_the_recognized_product_and_its_version(surveyed, monkeypatch):
    plan = checked(surveyed).plan
    driver = driver_of(plan)
    file = system_file_of(plan)
    assert (driver.server_system(plan), driver.version(plan)) == (plan.cluster.system, "1.0")
    monkeypatch.setattr(file, "findings", Findings("nats", {}, file.findings.survey, (), {}, {}))
    assert driver.server_system(plan) == "nats"


def test_services_keep_their_names_and_the_user_is_told_what_they_are(surveyed):
    plan = checked(surveyed, nemesis=("kill:red", "pause:namesrv", "partition:[[ui],[blue]]"))
    assert plan.topology.roles == {"broker": ("red", "blue"), "nameserver": ("namesrv",)}
    assert plan.topology.helpers == ("prepare", "ui")
    assert plan.about_services[0].startswith("shop.yml runs the image x (111111111111) for blue, namesrv, prepare, red")
    assert plan.about_services[-3:] == (
        "recognized Own 1.0: brokers red and blue; nameserver namesrv",
        "started, but not tested: prepare (a job that runs once)",
        "started, but not tested: ui (no port speaks a known protocol)",
    )
    assert f'"image x" = "sha256:{"1" * 64}"' in write_plan(plan.plan)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"replicas": 3}, "cluster.replicas follows from shop.yml, where it is 2"),
        ({"nemesis": ("kill:rde",)}, "did you mean red"),
        ({"nemesis": ("kill:ui",)}, "ui is no part of the cluster"),
        ({"system": "nats"}, "is a compose file, and so the system"),
    ],
)
def test_a_plan_that_contradicts_the_file_is_refused(surveyed, options, words):
    with pytest.raises(PlanError, match=words):
        checked(surveyed, **options)


def test_the_result_says_which_topic_was_tested_and_what_was_not(surveyed):
    findings, remark = cached_findings(project := read_project(surveyed)), "The lab's topic has 3 replicas."
    survey = replace(findings.survey, topic_remark=remark)
    remember(project, replace(findings, survey=survey, other_products={"ui": "valkey"}))
    plan = checked(surveyed).plan
    assert system_file_of(plan).caveats(plan) == [remark, "The verdict does not cover ui."]
    assert system_file_of(plan).differences() == []
    assert remark in checked(surveyed).about_services
    assert remark not in check_plan(replace_fields(plan, broker={"topic.replicas": 1})).about_services


@pytest.mark.parametrize(
    ("service", "found", "sentence"),
    [
        ("{image: y}", {"failures": {"s": "ended"}, "causes": {"s": "; no route"}}, "s ended; no route."),
        ("{image: y, x-brokerlab: {role: helper}}", {"failures": {"s": "ended"}}, None),
        ("{image: grafana/grafana}", {"failures": {"s": "ended"}}, None),
        ("{image: absent}", {}, "s did not run, because the image absent is missing."),
        ("{image: absent, ports: ['80:80']}", {}, None),
        ("{image: y}", {"silent_servers": ("s",)}, "s: not tested, because it starts a server, and no port answers."),
        ("{image: y}", {"left_out": {"s": "it is apart"}}, "s: not tested, because it is apart."),
        ("{image: y}", {"left_out": {"s": "it forwards"}, "forwarders": ("s",)}, None),
    ],
)
def test_a_cluster_that_lacks_a_needed_service_is_not_the_users(write, service, found, sentence):
    write(SYSTEM, "own.py")
    path = write(f"x-brokerlab: {{system: own.py}}\nservices: {{red: {{image: x}}, s: {service}}}")
    of_survey = {key: value for key, value in found.items() if key in ("left_out", "forwarders")}
    findings = Findings(
        "own.py", {}, Survey("Own 1.0", {"red": Member("broker", 1, b"?")}, {}, **of_survey), (), {}, {}
    )
    remember(read_project(path), replace(findings, **{key: found[key] for key in found.keys() - of_survey}))
    plan = checked(path, nemesis=("kill:red",)).plan
    differences = driver_of(plan).claims(plan).differences
    assert differences[:1] == ([sentence] if sentence else [])
    assert not sentence or "x-brokerlab: {role: helper}" in differences[1]


@pytest.mark.parametrize(
    ("name", "image", "command", "is_part"),
    [
        ("watch", "bitnami/redis-sentinel:7", "", True),
        ("kafka1", "registry.example:5000/mq", "", True),
        ("third", "ours", "", True),
        ("web-store", "built", "sh -c sleep 5; exec /usr/bin/redis-server /a.conf", True),
        ("ui-init", "curl", "", True),
        ("kafka-ui", "provectuslabs/kafka-ui", "", False),
        ("metrics", "oliver006/redis_exporter", "--redis.addr redis-server:6379", False),
        ("database", "postgres", "", False),
    ],
)
def test_a_service_with_a_published_port_is_needed_if_it_belongs_to_a_product(name, image, command, is_part):
    service = Service(name, name, image, tuple(command.split()), published={1: 1})
    assert is_needed(service, [*shipped_compose_drivers().values()], {"ours"}) is is_part


def test_a_stored_plan_says_that_its_file_has_changed(surveyed):
    stored = checked(surveyed).plan
    findings = cached_findings(read_project(surveyed))
    assert render_before_batch(stored)[1].startswith("shop.yml runs the image x")
    surveyed.write_text(surveyed.read_text().replace("batch: 5", "batch: 6"))
    remember(read_project(surveyed), findings)
    assert "have changed since this plan was stored" in check_plan(stored).about_services[0]


@pytest.mark.parametrize(("is_root", "kinds"), [(True, "kill partition power"), (False, "kill partition")])
def test_the_default_plan_cuts_the_power_if_it_can(monkeypatch, is_root, kinds):
    monkeypatch.setattr(running, "can_cut_power", lambda: is_root)
    tables, _ = tables_of(Path("shop/docker-compose.yml"), RunOptions())
    assert tables["name"] == "shop"
    assert [fault["kind"].partition(":")[0] for fault in tables["fault"]] == kinds.split()


def test_a_dry_run_starts_nothing_to_learn_the_roles(write):
    path = write("services: {a: {image: x}}")
    text = checked_preview(*tables_of(path, RunOptions()))
    assert "shop.yml runs the image x" in text
    assert "the services of shop.yml have not run yet" in text
    assert cached_findings(read_project(path)) is None
