"""RabbitMQ as in the official image: it begins as root, takes over its volume, and goes on as another user. The
management plugin is not enabled."""

import re

from lab.systems.servers import download

VERSION = "4.2.5"
USER = 999
START = """#!/bin/sh
case "$1" in rabbitmq*)
    if [ "$(id -u)" = 0 ]; then
        chown -R rabbitmq /var/lib/rabbitmq || exit
        exec /usr/bin/setpriv --reuid 999 --regid 999 --clear-groups "$0" "$@"
    fi;;
esac
exec "$@"
"""
ENVIRONMENT = {
    "PATH": "/opt/rabbitmq/sbin:/opt/erlang/bin:/usr/local/bin:/usr/bin:/bin",
    "HOME": "/var/lib/rabbitmq",
    "LANG": "C.UTF-8",
    "ERL_ROOTDIR": "/opt/erlang",
    "ERL_FLAGS": "+S 1:1 +SDcpu 1:1 +sbwt none +sbwtdcpu none +sbwtdio none +fnu",
    "RABBITMQ_SCHEDULER_BIND_TYPE": "u",
}


def image(layer, version=VERSION):
    libraries = download("rabbitmq", version) / "lib"
    erlang = libraries / "erlang"
    rabbitmq = libraries / "rabbitmq"
    for path in sorted({*erlang.glob("*/bin/*"), *erlang.glob("bin/*"), *erlang.glob("releases/*")}):
        layer.copy(path, f"opt/erlang/{path.relative_to(erlang)}")
    for path in sorted({*erlang.glob("lib/*/ebin"), *erlang.glob("lib/*/priv")}):
        layer.copy(path, f"opt/erlang/{path.relative_to(erlang)}")
    for program in (*erlang.glob("erts-*/bin/*"), *erlang.glob("lib/crypto-*/priv/lib/*.so")):
        layer.libraries(program)
    for name in ("sbin", "escript", "plugins"):
        layer.copy(rabbitmq / name, f"opt/rabbitmq/{name}")
    defaults = re.sub(r"(?m)^SYS_PREFIX=.*", "SYS_PREFIX=", (rabbitmq / "sbin/rabbitmq-defaults").read_text())
    layer.put("opt/rabbitmq/sbin/rabbitmq-defaults", defaults)  # conda's has the path of its installation
    layer.accounts(("rabbitmq", USER, "/var/lib/rabbitmq"))
    for folder in ("var/lib/rabbitmq", "var/log/rabbitmq", "etc/rabbitmq", "etc/rabbitmq/conf.d"):
        layer.put(folder, mode=0o1777, owner=USER)
    configuration = "loopback_users.guest = false\nlog.console = true\n"
    layer.put("etc/rabbitmq/conf.d/10-defaults.conf", configuration, mode=0o644, owner=USER)
    layer.put("usr/local/bin/docker-entrypoint.sh", START)
    return [f"rabbitmq:{version}"], {
        "Entrypoint": ["docker-entrypoint.sh"],
        "Cmd": ["rabbitmq-server"],
        "Env": [f"{name}={value}" for name, value in ENVIRONMENT.items()],
        "Volumes": {"/var/lib/rabbitmq": {}},
        "ExposedPorts": {f"{port}/tcp": {} for port in (4369, 5672, 25672)},
    }
