"""RocketMQ as in apache/rocketmq: `sh mqbroker` in its folder bin starts a JVM as a child of the shell, as a user whose
home has the store and is no volume."""

from lab.errors import SetupError
from lab.systems.rocketmq.apache.jvm_programs import OPENED, compiler_options
from lab.systems.rocketmq.apache.release import ReleaseMissing, resolve

VERSION = "4.9.7"  # an idle broker of 5.x takes much more CPU time
USER = 3000
PROGRAMS = {
    "mqnamesrv": ("namesrv.NamesrvStartup", "128m"),
    "mqbroker": ("broker.BrokerStartup", "512m"),
    "mqcontroller": ("controller.ControllerStartup", "128m"),
    "mqproxy": ("proxy.ProxyStartup", "256m"),
    "mqadmin": ("tools.command.MQAdminStartup", "128m"),
}
START = """#!/bin/sh
java -Xmx{heap} -XX:MaxDirectMemorySize=2g -XX:+UseSerialGC -Dtls.server.mode=disabled {options} $JAVA_OPT_EXT \\
    -cp "$ROCKETMQ_HOME/lib/*" org.apache.rocketmq.{main} "$@"
"""
LOGGING = "<configuration><root level='OFF'/></configuration>\n"  # 4.x needs these files; 5.x has its own


def image(layer, version=VERSION, parts=("server", "client")):
    home = f"home/rocketmq/rocketmq-{version}"
    options = " ".join(compiler_options(int(version[0]), "broker", {}))
    layer.java()
    layer.accounts(("rocketmq", USER, "/home/rocketmq"))
    for folder in ("home/rocketmq", home, f"{home}/bin", f"{home}/conf"):
        layer.put(folder, owner=USER)
    try:
        jars = [jar for part in parts for jar in sorted(resolve(version, part).lib.glob("*.jar"))]
    except ReleaseMissing as missing:
        raise SetupError(str(missing)) from None
    for jar in jars:
        layer.copy(jar, f"{home}/lib/{jar.name}")
    for name, (main, heap) in PROGRAMS.items():
        layer.put(f"{home}/bin/{name}", START.format(main=main, heap=heap, options=options), owner=USER)
    for name in ("namesrv", "broker", "tools"):
        layer.put(f"{home}/conf/logback_{name}.xml", LOGGING, mode=0o644, owner=USER)
    layer.put(f"{home}/conf/broker.conf", "brokerName=broker-a\n", mode=0o644, owner=USER)
    layer.put(f"{home}/bin/docker-entrypoint.sh", '#!/bin/sh\nexec "$@"\n', owner=USER)
    return [f"apache/rocketmq:{version}"], {
        "Entrypoint": ["./docker-entrypoint.sh"],
        "User": "rocketmq",
        "WorkingDir": f"/{home}/bin",
        "Env": ["PATH=/usr/bin:/bin", f"ROCKETMQ_HOME=/{home}", f"JDK_JAVA_OPTIONS={' '.join(OPENED)}"],
        "ExposedPorts": {f"{port}/tcp": {} for port in (9876, 10909, 10911, 10912)},
    }
