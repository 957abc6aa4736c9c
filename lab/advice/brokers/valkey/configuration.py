"""Reads the files of a user's Valkey or Redis: those of the servers with their includes, and those of the Sentinels."""

import fnmatch
import functools
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from checkers.text.formatting import many
from lab.advice.brokers.valkey.accounts import ACL_FILE, READ_ACL_FILE, USER, USER_RULES
from lab.advice.brokers.valkey.admission import OTHER_NAME, admission_mistakes, unjudged_accounts
from lab.advice.brokers.valkey.detection_patterns import SIGNS
from lab.advice.brokers.valkey.loopback import unjudged_loopback
from lab.advice.brokers.valkey.needed_commands import RENAME, SENTINEL_RENAME, SERVER_RENAME
from lab.advice.brokers.valkey.start_checks import line_problem, overridden_problem
from lab.advice.brokers.valkey.stated_nodes import places_of
from lab.advice.brokers.valkey.vendor_keys import OF_SENTINELS, OF_SERVERS
from lab.advice.config_parsing.candidate_files import candidates, may_be_configuration
from lab.advice.config_parsing.file_reading import NOT_TOLD, Entry, Part, Reader, Reading, without
from lab.advice.config_parsing.identities import is_literal
from lab.advice.config_parsing.includes import included_file
from lab.advice.config_parsing.inventory import Description, Guess, NodeValue, RefusedLine, TopicId, node_values
from lab.advice.config_parsing.ledger import Effect
from lab.advice.config_parsing.plain_values import has_stray_signs, is_surely_key
from lab.advice.config_parsing.refused_lines import note_refused
from lab.advice.config_parsing.setting_rules import (
    ADDRESSES,
    LOGGING,
    NAMES,
    PATHS,
    RUNS_CODE,
    SECURITY,
    Rules,
    matching,
)
from lab.advice.config_parsing.unwrapping import BeyondLab
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.errors import SetupError
from lab.plan.settings.deployment import BROKER
from lab.plan.settings.formats.text_files import TextFile, places_text
from lab.plan.settings.formats.valkey_conf import words_of
from lab.systems.servers import server_folder
from lab.systems.valkey.modes import WITH_SENTINELS, WITHOUT_SENTINELS
from lab.systems.valkey.settings import (
    BLMOVE,
    BRPOP,
    DECLARED,
    OF_A_MASTER,
    OF_THE_SERVER,
    RECEIVE,
    SENTINEL,
    XREADGROUP,
    usual_key,
)

USUAL_NODES: Final = 3
INCLUDES_MAX: Final = 100
SENTINEL_MARK: Final = re.compile(r"(?i)\n[ \t]*+sentinel[ \t]+(monitor|down-after-milliseconds)[ \t]")
SERVER_MARK: Final = re.compile(
    r"(?i)\n[ \t]*+(appendonly|appendfsync|replicaof|slaveof|maxmemory(-policy)?|dbfilename|requirepass|masterauth"
    r"""|protected-mode|cluster-enabled|min-(replicas|slaves)-to-write|save(?=[ \t]+["'\d]))[ \t]+[^\s=:]"""
)
OF_MODULES: Final = re.compile(r"[\w-]+\.[\w.-]+|(?:bf|cf|ts|search|json|vset)-[\w-]+")
RULES: Final = Rules(
    replaced={
        ADDRESSES: r"bind(-source-addr)?|port|unixsocket\w*|replicaof|.*announce-.*|rdma-.*|known-\w+|.*-hostnames",
        NAMES: r"myid|(config|leader|current)-epoch|availability-zone",
        PATHS: r"dir|dbfilename|append(file|dir)name",
        SECURITY: r"tls-.*|user( .*)?|acl.*|(master|primary)(auth|user)|requirepass|protected-mode"
        r"|(auth|sentinel)-(pass|user)"
        r"|rename-command.*|enable-(protected-configs|debug-command|module-command)|deny-scripts-reconfig",
        LOGGING: r"daemonize|supervised|pidfile|log(file|level|-.*)|syslog-.*|always-show-logo|.*proc-title.*"
        r"|oom-score-adj.*|.*cpulist|locale-collate|crash-.*",
    },
    left_out={
        RUNS_CODE: r"loadmodule|(notification|client-reconfig)-script",
        "it has no effect without Redis Cluster": r"cluster-.*",
    },
    matters=r"append.*|aof-load-.*|maxmemory|stop-writes-.*|replica-(read-only|serve-stale-data)"
    r"|repl-(timeout|diskless-load)",
    harmless=r"cluster-.*|notification-script|maxmemory|parallel-syncs",
    is_listed=lambda name: name in OF_SERVERS or name in OF_SENTINELS or OF_MODULES.fullmatch(name) is not None,
    refuses_unlisted=True,
)
OF_THE_SENTINEL: Final = re.compile(r".*announce-.*|.*-hostnames|myid|current-epoch|deny-scripts-.*|sentinel-\w+")
"""The options behind the word "sentinel" that name no master."""
KEYWORD: Final = re.compile(r"yes|no|always|everysec|noeviction|(allkeys|volatile)-\w+|disabled|swapdb", re.IGNORECASE)
REPEATED: Final = ("save", "client-output-buffer-limit")  # further lines add to the first
SENTINELS_ASSUMED: Final = (
    "No file describes a Sentinel, so one with the defaults is assumed beside each server; "
    f"`--mode {WITHOUT_SENTINELS}` has none."
)
OPERATOR_ASSUMED: Final = (
    "No Sentinel was found, so an operator must promote a replica; add sentinel.conf if you have one."
)
USAGE: Final = {
    XREADGROUP: "Producers call XADD {}; consumers call XACK after they have handled a message.",
    BRPOP: "Producers call LPUSH {}; workers take one job at a time with BRPOP.",
    BLMOVE: "Producers call LPUSH {}; workers call BLMOVE, then LREM, and return the jobs of dead workers to the list.",
}


class Line(NamedTuple):
    """The words of a line that is no comment."""

    words: list[str]
    file: TextFile
    number: int


def _recognized(files: Sequence[TextFile]) -> list[TextFile]:
    own = [file for file in candidates(files) if not file.name.lower().endswith((".yml", ".yaml", ".json"))]
    return [file for file in own if is_sentinel(file) or _has(SERVER_MARK, file) or _is_named(file)]


def is_sentinel(file: TextFile) -> bool:
    """Return whether a file has the lines of a Sentinel."""
    return _has(SENTINEL_MARK, file)


def _has(mark: re.Pattern[str], file: TextFile) -> bool:
    return mark.search("\n".join(["", *file.lines])) is not None


def _is_named(file: TextFile) -> bool:
    return re.fullmatch(r"(redis|valkey)[\w.-]*\.conf", file.path.name) is not None and "{" not in file.text


def _read(reading: Reading) -> None:
    own = _recognized(reading.files)
    including = [
        file for file in candidates(reading.files) if re.search(r"(?im)^\s*include\s+\S+[^;\s]\s*$", file.text)
    ]
    problems: dict[TextFile, list[str]] = {file: [] for file in (*own, *including)}
    lines = {file: [*_lines(reading, file, [file], found)] for file, found in problems.items()}
    included = {line.file for file, its in lines.items() for line in its if line.file != file}
    tops = [file for file in lines if file not in included or lines.keys() <= included]
    tops = [file for file in tops if file in own or any(line.file in own for line in lines[file])]
    reading.mistakes += [problem for file in tops for problem in problems[file]]
    lines |= {file: [*_taken_lines(reading, lines[file])] for file in tops}
    watching = [file for file in tops if any(line.words[0].lower() == "sentinel" for line in lines[file])]
    servers = [_server(file, lines[file]) for file in tops if file not in watching]
    monitors = [line.words[2] for file in watching for line in lines[file] if _option(line) == "monitor"]
    master = reading.chosen(monitors, "master") if len(set(monitors)) > 1 else next(iter(monitors), None)
    reading.inventory.stores += node_values(servers, "dir")
    reading.inventory.zones += node_values(servers, "availability-zone")
    of_sentinels = [line for file in watching for line in lines[file]]
    reading.inventory.addresses["broker"] = [
        NodeValue(" ".join(line.words[:2]), ":".join(line.words[3:5]), line.file.place(line.number))
        for line in of_sentinels
        if _option(line) in ("monitor", "known-replica") and line.words[2] == master
    ]

    for server in servers:
        reading.ledger.enter(entry for name, entry in server.entries.items() if name != "cluster-enabled")
    _name_lines_without_master(reading, of_sentinels, monitors)

    def apply(into: Reading, topic: TopicId | None) -> None:
        name = master if topic is None else topic.name
        sentinels = [_sentinel(file, lines[file], name) for file in watching]
        _set_nodes(into, servers, sentinels, of_sentinels, name)
        _apply(into, servers, sentinels)
        compared = [_with_other_name(part, lines[part.file], of_sentinels, name) for part in sentinels]
        into.inventory.unbuilt.mistakes += admission_mistakes(into, servers, compared)

    masters = {TopicId(name): name for name in monitors} if len(set(monitors)) > 1 else {}
    descriptions = {
        TopicId(line.words[2]): Description((line.words[2],), Part(line.file, {}))
        for line in of_sentinels
        if _option(line) == "monitor"
    }
    reading.apply_topic(masters, TopicId(master) if masters and master else None, apply, "master", descriptions)
    sentinels = [_sentinel(file, lines[file], master) for file in watching]
    reading.inventory.unjudged_items += unjudged_accounts(reading, [*servers, *sentinels])
    reading.inventory.unjudged_items += unjudged_loopback(reading, servers, sentinels)


def _name_lines_without_master(reading: Reading, lines: Sequence[Line], monitors: Sequence[str]) -> None:
    """Name the Sentinels' lines that are neither about a Sentinel itself nor about one of the watched masters."""
    for line in lines:
        option = _option(line)
        if not option or OF_THE_SENTINEL.fullmatch(option) or not monitors or line.words[2] in monitors:
            continue
        if option not in OF_SENTINELS or all(map(is_literal, (line.words[2], *monitors))):
            entry = Entry(" ".join(line.words[:2]), _value(line.words[2:]), line.file, line.number)
            key = entry.key if is_surely_key(entry.key, entry.value) else SENTINEL
            reading.drop(key, entry, "it is for no master that a line `sentinel monitor` names", Effect.UNKNOWN)


def _lines(reading: Reading, file: TextFile, seen: list[TextFile], problems: list[str]) -> Iterator[Line]:
    """Yield the lines of a file, and in place of an include those of the files that it names."""
    for number, text in enumerate(file.lines, 1):
        if not text.strip() or text.lstrip().startswith("#"):
            continue
        try:
            words = words_of(text)
        except ValueError as error:
            problems.append(f"{file.where(number)}: {error}")
            continue
        if words[0].lower() == "save" and words[1:] in (['""'], ["''"]):  # the server splits a single word again
            words[1] = ""
        if words[0].lower() == ACL_FILE and words[1:] and (users := _acl_lines(reading, file, words[1])):
            yield from (Line([ACL_FILE, words[1], READ_ACL_FILE], file, number), *users)
            continue
        if words[0].lower() != "include" or len(words) != 2:
            yield Line(words, file, number)
            continue
        if re.search(r"[*?]", words[1]):
            pattern = "*/" + "/".join(words[1].split("/")[-2:])
            others = [other for other in reading.files if fnmatch.fnmatchcase(f"/{other.name}", pattern)]
            others = [other for other in others if other != file]
        else:
            others = [*filter(None, [included_file(reading, file, words[1])])]
        if not others:
            missing = words[1].rpartition("/")[2]
            problems.append(BeyondLab(f"{file.where(number)}: it includes {missing}, which is not here"))
        for other in others:
            if seen.count(other) > 1 or len(seen) > INCLUDES_MAX:
                problems.append(f"{file.where(number)}: files include each other, or more than {INCLUDES_MAX} others")
            else:
                seen.append(other)
                yield from _lines(reading, other, seen, problems)


def _acl_lines(reading: Reading, naming: TextFile, path: str) -> list[Line]:
    """Return the users of an ACL file, which knows no quotes; nothing if it is not among the files."""
    if (file := included_file(reading, naming, path)) is None or not may_be_configuration(file):
        return []
    lines = [Line(text.split(), file, number) for number, text in enumerate(file.lines, 1) if text.strip()]
    return lines if all(line.words[0] == USER for line in lines) else []


def _taken_lines(reading: Reading, lines: Sequence[Line]) -> Iterator[Line]:
    """Yield the lines that a server starts with, and note the others. It also checks lines that later ones replace."""
    last = {usual_key(line.words[0]): line for line in lines}
    for line in lines:
        name, value = usual_key(line.words[0]), _value(line.words[1:])
        is_overridden = line is not last[name] and name in OF_SERVERS and not matching(RULES.replaced, name)
        problem = line_problem(reading, line.words)
        if problem := problem or (overridden_problem(reading, name, value) if is_overridden else ""):
            note_refused(reading, RefusedLine(line.file.place(line.number), problem))
        elif is_overridden and has_stray_signs(value):
            entry = Entry(line.words[0], value, line.file, line.number)
            reading.drop(name, entry, "the server reads the signs around its value as a part of it", Effect.UNKNOWN)
        else:
            yield line


def _value(words: Sequence[str]) -> str:
    return " ".join(word.lower() if KEYWORD.fullmatch(word) else word for word in words)


def _server(file: TextFile, lines: Sequence[Line]) -> Part:
    entries: dict[str, Entry] = {}
    for (key, *words), line_file, number in lines:
        name = usual_key(key)
        value = _value(words)
        if name == RENAME and words:
            name = SERVER_RENAME + words[0].upper()
            value = _value(words[1:])
        elif name == USER and words:
            name = USER_RULES + words[0]
            value = shlex.join(words[1:])
        elif name == ACL_FILE and words[1:] == [READ_ACL_FILE]:
            name = READ_ACL_FILE
        elif name in ("primaryauth", "primaryuser"):  # the last line of either spelling counts
            name = name.replace("primary", "master")
        if name in REPEATED and name in entries and value:
            value = f"{entries[name].value} {value}".strip()
        entries[name] = Entry(key, value, line_file, number)
    if entries.get("replicaof") and entries["replicaof"].value.lower() == "no one":
        del entries["replicaof"]
    return Part(file, entries)


def _option(line: Line) -> str:
    """Return the option of a line that begins with "sentinel" and has a value."""
    return usual_key(line.words[1]) if len(line.words) > 2 and line.words[0].lower() == "sentinel" else ""


def _sentinel(file: TextFile, lines: Sequence[Line], master: str | None) -> Part:
    """Return the settings of a Sentinel for one master. Its other lines are those of a server."""
    entries = _server(file, [line for line in lines if not _option(line)]).entries
    for line in lines:
        option = _option(line)
        key = " ".join(line.words[:2])
        if OF_THE_SENTINEL.fullmatch(option):
            entries[option] = Entry(key, _value(line.words[2:]), line.file, line.number)
        elif option and master in (None, line.words[2]):
            name, words = ("quorum", line.words[5:]) if option == "monitor" else (option, line.words[3:])
            if name == RENAME and words:
                name = SENTINEL_RENAME + words[0].upper()
                words = words[1:]
            entries[name] = Entry(key, _value(words), line.file, line.number)
    return Part(file, entries)


def _with_other_name(sentinel: Part, lines: Sequence[Line], of_all: Sequence[Line], master: str | None) -> Part:
    """Return a Sentinel's settings with an entry `OTHER_NAME` if it watches a master only under another name."""
    if "quorum" in sentinel.entries:
        return sentinel
    addresses = [line.words[3:5] for line in of_all if _option(line) == "monitor" and line.words[2] == master]
    for line in lines:
        if _option(line) == "monitor" and line.words[3:5] in addresses and all(map(is_literal, line.words[2:5])):
            return Part(sentinel.file, sentinel.entries | {OTHER_NAME: Entry("monitor", "", line.file, line.number)})
    return sentinel


def _set_nodes(
    reading: Reading, servers: Sequence[Part], sentinels: Sequence[Part], lines: Sequence[Line], master: str | None
) -> None:
    """Count servers and Sentinels. One file may stand for several; a Sentinel that has run lists the others."""
    for server in servers:
        if server.value("cluster-enabled") == "yes":
            words = "the lab cannot build Redis Cluster, only one master, as in `lab assess --system valkey`"
            reading.cannot_interpret(server.where("cluster-enabled"), words)
            reading.set_nodes(1, "Redis Cluster is not built.")
            return
    replicas = [server for server in servers if "replicaof" in server.entries]
    if not sentinels and not reading.deployment.with_role(SENTINEL):
        if len(servers) > 1 and not (replicas or reading.replicas or reading.deployment.count()):
            words = "these servers have neither replicaof nor Sentinels, so each stands alone; name the file of one"
            reading.refuse(places_text(server.file.where() for server in servers), words)
        _set_unwatched_nodes(reading, replicas)
        return

    def known(option: str) -> int:
        return len({tuple(line.words[3:5]) for line in lines if _option(line) == option and line.words[2] == master})

    told = max(len(servers), 1 + len(replicas), 1 + known("known-replica"))
    is_told = told > 2 or known("known-replica") > 0
    count = told if is_told or len(servers) == 2 else USUAL_NODES
    why = "as the files show" if count == told else NOT_TOLD
    count, why = reading.node_count(count, why, is_guess=count != told)
    reading.set_nodes(count, f"There are a master and {many(count - 1, 'replica')}, {why}.")
    if reading.wanted_mode == WITHOUT_SENTINELS:
        reading.choose_mode(WITH_SENTINELS, sentinels[0].file.where() if sentinels else str(reading.source))
        return
    quorums = [line.words[5] for line in lines if _option(line) == "monitor" and line.words[5:]]  # of all masters
    if reading.is_overruled("quorum") or not sentinels:
        quorums = [reading.value("quorum")]
    majority_of = max((2 * int(quorum) - 1 for quorum in quorums if re.fullmatch(r"\d{1,2}", quorum)), default=0)
    others = known("known-sentinel")
    watchers = max(len(sentinels), others + (len(sentinels) == 1))
    if watchers == 1:
        watchers = 1 if majority_of == 1 else max(USUAL_NODES, majority_of)
    why = "as the files show" if len(sentinels) > 1 or others else "as the quorum suggests"
    if deployed := reading.deployment.count(SENTINEL):
        watchers = deployed.value
        why = f"as {deployed.place} says"
    elif len(sentinels) == 1 and not others:
        watchers = int(reading.guess(Guess.COORDINATORS, watchers))
        if watchers > max(count, USUAL_NODES) and not reading.is_overruled("quorum"):
            reading.inventory.unjudged_items.append(_unseen_sentinels(sentinels, watchers))
    is_beside = watchers == count and all(BROKER in one.roles for one in reading.deployment.with_role(SENTINEL))
    place = "one beside each server, which fails with it" if is_beside else "each on a host of its own"
    reading.rely_on(f"{many(watchers, 'Sentinel')} watch{'es' * (watchers == 1)} them, {why}: {place}.")
    if not is_beside:
        reading.tables["cluster"]["roles"] = {"sentinel": watchers}


def _unseen_sentinels(sentinels: Sequence[Part], count: int) -> UnjudgedItem:
    """Return the doubt about a quorum that needs more Sentinels than there are servers."""
    what = f"only the quorum suggests that there are {count} Sentinels"
    cost = "if there are no more than the quorum, the loss of one prevents a failover"
    step = "give the file of each Sentinel, or lower the quorum"
    place = places_of(sentinels, "quorum")[0]
    return UnjudgedItem(
        UnjudgedKind.NODE, place, what, Relevance.DECIDING, step, digest=digest_of(what), cost=cost, doubts_guess=True
    )


def _set_unwatched_nodes(reading: Reading, replicas: Sequence[Part]) -> None:
    shown = "as the files show" if replicas else "since no file of a replica or a Sentinel was found"
    count, why = reading.node_count(1 + len(replicas), shown, is_guess=True, is_hinted=True)
    deployed = reading.deployment.count()
    if replicas and reading.replicas is None and count == 1:  # the manifest of a replica alone
        count = 1 + len(replicas)
        why = shown
    if count > 1 and (replicas or (deployed and deployed.value > 1)):
        where = replicas[0].where("replicaof") if replicas else str(deployed and deployed.place)
        reading.choose_mode(WITHOUT_SENTINELS, where)
    elif count == 1 and not reading.wanted_mode:
        reading.enter_mode(WITHOUT_SENTINELS)
    if count == 2 and reading.wanted_mode == WITH_SENTINELS:
        reading.tables["cluster"]["roles"] = {SENTINEL: USUAL_NODES}
        reading.assumed.append(f"{USUAL_NODES} Sentinels run on hosts of their own, since two cannot spare one.")
    if count > 1 and not reading.wanted_mode:
        reading.guess(Guess.MODE, reading.mode)
        reading.conditions.append(SENTINELS_ASSUMED if reading.mode == WITH_SENTINELS else OPERATOR_ASSUMED)
    reading.set_nodes(count, f"There {'is one server' if count == 1 else f'are {count} servers'}, {why}.")


def _by_node(servers: Sequence[Part]) -> list[Part]:
    """Return the servers in the order of the lab's nodes, of which the first is the master. If only replicas have
    files, the master is like the first of them, apart from the settings that each node has for itself."""
    ordered = sorted(servers, key=lambda server: "replicaof" in server.entries)
    if ordered and "replicaof" in ordered[0].entries:
        ordered.insert(0, without(ordered[0], [setting.name for setting in DECLARED if setting.per_node]))
    return ordered


def _apply(reading: Reading, servers: Sequence[Part], sentinels: Sequence[Part]) -> None:
    unknown = f"the server of version {reading.version} has no such setting"
    rules = replace(RULES, is_known=_known_by(reading.version), unknown=unknown)
    parts = [reading.applicable(without(server, ("cluster-enabled",)), rules) for server in _by_node(servers)]
    reading.apply("broker", parts, rules, nodes=reading.nodes_of(parts))
    for name in ("appendonly", "appendfsync", "no-appendfsync-on-rewrite", "min-replicas-to-write"):
        reading.belongs(name, parts)
    rules = replace(RULES, is_known=OF_A_MASTER.__contains__, unknown="the lab's Sentinels do not take this setting")
    rules = replace(rules, harmless="|".join((RULES.harmless, *sorted(OF_SERVERS))))  # a Sentinel stores no message
    if reading.mode == WITHOUT_SENTINELS:
        rules = replace(rules, left_out={f"the mode {WITHOUT_SENTINELS} has no Sentinels": ".*"}, harmless=".*")
    hosts = reading.nodes_of(sentinels, SENTINEL if "roles" in reading.tables["cluster"] else BROKER)
    reading.apply("broker", [reading.applicable(sentinel, rules) for sentinel in sentinels], rules, nodes=hosts)
    reading.keep_vendors_defaults()
    if reading.mode == WITHOUT_SENTINELS and reading.tables["cluster"]["replicas"] > 1:
        reading.rely_on(
            "The operator promotes any replica, and directs new connections to it. The former master becomes a replica "
            "when it restarts or can be reached again."
        )
    elif not reading.is_overruled("replica-priority") and "," in reading.value("replica-priority"):
        reading.assumed.append(
            "Each server has the replica-priority of its file, the master first. Sentinel promotes the replica with "
            "the lowest priority above 0, even if another has more messages."
        )
    if not servers:
        reading.rely_on("No file of a server was found, so the servers have the defaults, with appendonly no.")
    if not reading.has_version and not any("valkey" in part.file.name.lower() for part in (*servers, *sentinels)):
        reading.assumed.append("The servers are Valkey, which continues Redis 7.2 and reads the same files.")
    waits = reading.value("wait")
    how = "without WAIT (--set wait=1 adds it)" if waits == "0" else f"with WAIT {waits}"
    if usage := USAGE.get(reading.value(RECEIVE).lower()):
        reading.rely_on(usage.format(how))


def _known_by(version: str) -> Callable[[str], bool]:
    """Return whether a version has a setting, as its program shows. Without it on this machine every name counts."""
    server = "redis" if version.startswith("redis-") else "valkey"
    try:
        program = (server_folder(server, version.removeprefix("redis-")) / "bin" / f"{server}-server").read_bytes()
    except SetupError, OSError:
        program = b""

    @functools.cache
    def is_known(name: str) -> bool:
        is_name = re.fullmatch(r"[a-z][a-z\d_-]+", name) is not None and name not in OF_A_MASTER
        return is_name and (not program or name in OF_THE_SERVER or f"{name}\0".encode() in program)

    return is_known


READER: Final = Reader(_recognized, _read, SIGNS)
