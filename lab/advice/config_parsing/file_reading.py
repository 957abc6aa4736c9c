"""Collects the settings parsed from a user's configuration files into a test plan, and notes each one not applied.

Each broker has a reader in its folder (`Advisor.reader`), which parses files into entries and hands them to a
`Reading`. There each entry is applied, replaced, left out or refused, and the `ledger` names those that the reader has
not handed over. Only values that were applied are ever shown.
"""

import copy
import re
from collections.abc import Callable, Collection, Hashable, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any, Final, NamedTuple

from checkers.text.passwords import is_secret
from lab.advice.config_parsing.detection_patterns import DetectionPatterns
from lab.advice.config_parsing.inventory import (
    Client,
    Description,
    Guess,
    Holder,
    Inventory,
    Location,
    TopicId,
    TopicReading,
)
from lab.advice.config_parsing.ledger import Effect, Ledger, Unjudged
from lab.advice.config_parsing.plain_values import (
    PLAIN_VALUE,
    has_placeholder,
    problem_of_value,
    up_to_sign,
)
from lab.advice.config_parsing.setting_rules import SECURITY, Rules, matching, shown_key
from lab.advice.config_parsing.unwrapping import BeyondLab, Surroundings
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.settings.assignments import (
    NODES,
    Assignment,
    Layer,
    Origin,
    Slot,
    assignments_in,
    key_of,
    per_node_text,
    role_and_key,
    slot_of,
)
from lab.plan.settings.declared import Declarations
from lab.plan.settings.deployment import BROKER, Deployment, Fact
from lab.plan.settings.formats.containers import Container
from lab.plan.settings.formats.entries import Entry as Entry
from lab.plan.settings.formats.entries import Part as Part
from lab.plan.settings.formats.text_files import TextFile, places_text
from lab.plan.settings.resolved import Context, Resolved
from lab.systems.interface.modes import Mode, mode_named, name_in_force
from lab.systems.interface.versions import release_for, version_numbers

KEYS_MAX: Final = 5000
"""Of one file. The lab looks for the likeliest spelling of each unknown key, which takes time."""
NODES_MAX: Final = 64
NOT_TOLD: Final = "since the files do not tell their number"

_TO_CORRECT: Final = "correct it, or overrule it with --set"


class Reader(NamedTuple):
    """How the configuration files of one system are read."""

    recognized: Callable[[Sequence[TextFile]], list[TextFile]]
    """Returns those files of a folder that only this system has."""
    read: Callable[[Reading], None]
    signs: DetectionPatterns = DetectionPatterns()
    is_server: Callable[[TextFile], bool] = lambda file: True
    """Returns whether a recognized file is that of a server, and not of a topic or a client."""
    is_client: Callable[[TextFile], bool] = lambda file: False


class Reading:
    """The tables of a plan as a reader fills them, with all that must be said about them."""

    def __init__(
        self,
        source: Path,
        files: Sequence[TextFile],
        *,
        version: str,
        default_version: str,
        topic: str,
        overruled: Mapping[str, str],
        declared: Declarations,
        deployment: Deployment | None = None,
        builds: bool = True,
        replicas: int | None = None,
        scaled_to: int | None = None,
        modes: Sequence[Mode] = (),
        wanted_mode: str = "",
        guesses: Mapping[Guess, str] | None = None,
    ) -> None:
        self._given_guesses = guesses or {}  # they replace the reader's own
        self._with_clients: Callable[[tuple[Client, ...]], Reading] | None = None
        self._modes = modes
        self.wanted_mode = wanted_mode  # what --mode says
        self.replicas = replicas  # what --replicas says
        self._scaled_to = scaled_to  # the size for a large cluster
        self.builds = builds  # False for an audit, which also judges what the lab cannot build
        places = (place for file in files for place in (file.place(), *file.places))
        self.inventory = Inventory(paths={place.name: place.path for place in places})
        self.deployment = deployment or Deployment()
        self.containers: Mapping[str, Container] = {}  # as in `Unwrapped`
        self.is_dump = False  # the files show a running cluster, and not what it is started with
        self.surroundings: Callable[[], Surroundings] = Surroundings
        self.declared = declared
        self.source = source
        self.files = files
        self.version = version or default_version
        self.has_version = bool(version)
        self.topic = topic  # what --topic says, if anything
        self.overruled = overruled  # what --set says, if anything
        self.tables: dict[str, dict[str, Any]] = {"cluster": {}}
        self.roles: Mapping[str, int] = {}  # as in `Context`, for a system whose roles are not those of [cluster]
        self.origins: dict[str, list[Location]] = {}
        self.value_origins: dict[Slot, Origin] = {}
        self.assumed: list[str] = []
        self.conditions: list[str] = []
        self.mistakes: list[str] = []
        self.ledger = Ledger()  # all copies of this reading share it
        self.used: set[str] = set()  # the names of the files that were read
        self.skipped_files: dict[str, str] = {}  # why, for those among them that do not count
        self._replaced: dict[str, dict[str, None]] = {}
        self._left_out: dict[str, dict[str, str]] = {}

    @property
    def replaced(self) -> list[str]:
        """A sentence for each kind of value that gives way to the lab's."""
        return [f"{kind}: {', '.join(keys)}." for kind, keys in self._replaced.items()]

    @property
    def left_out(self) -> list[str]:
        """A sentence for each reason why settings are not applied."""
        return [
            f"{', '.join(f'{key} ({where})' for key, where in places.items())}: {reason}."
            for reason, places in self._left_out.items()
        ]

    def refuse(self, where: str, words: str) -> None:
        """Note a mistake in the files or the options."""
        self.mistakes.append(f"{where}: {words}")

    def cannot_interpret(self, where: str, words: str) -> None:
        """Note something that may be right, and without which the lab can neither build nor judge the cluster."""
        self.mistakes.append(BeyondLab(f"{where}: {words}"))

    def cannot_build(self, where: str, words: str) -> None:
        """Note something that the lab cannot build, and that an audit can judge."""
        self.inventory.unbuilt.is_buildable = False
        if self.builds:
            self.refuse(where, words)

    def cannot_judge(self, unjudged_item: UnjudgedItem) -> None:
        """Note something that stops an assessment, and that an audit names while it judges the rest."""
        self.inventory.unjudged_items.append(unjudged_item)
        self.cannot_build(
            str(unjudged_item.place), "; ".join(filter(None, (unjudged_item.what, unjudged_item.next_step)))
        )

    def cannot_read_client(self, file: TextFile, problem: str) -> None:
        """Note a client's file with a mistake in its syntax."""
        digest = digest_of(file.text)
        self.cannot_judge(
            UnjudgedItem(UnjudgedKind.FILE, file.place(), problem, Relevance.DECIDING, "correct it", digest=digest)
        )

    def rely_on(self, sentence: str) -> None:
        """Note an assumption on which a forecast of no loss depends, so that an audit prints it, too."""
        if sentence not in self.assumed:
            self.assumed.append(sentence)
            self.inventory.premises.append(sentence)

    def guess(self, what: Guess, value: object) -> str:
        """Note and return what is taken for something that nothing states. A baseline may overrule the value."""
        self.inventory.guesses[what] = self._given_guesses.get(what, str(value))
        return self.inventory.guesses[what]

    def keep_for_audit(self, key: str, entry: Entry) -> None:
        """Note a value that the user's cluster has and the lab's has not. Of a name or an address, only that it is
        set."""
        self.ledger.settle([entry])
        text = entry.value if PLAIN_VALUE.fullmatch(entry.value) else "set"
        if not self.is_overruled(key):
            self.inventory.unbuilt.left_out.append(Assignment(key, text, _origin_of(entry), slot=slot_of(key)))

    def replace(self, key: str, kind: str) -> None:
        """Note that the value of a key gives way to the lab's."""
        self._replaced.setdefault(kind, {})[up_to_sign(key)] = None

    def leave_out(self, key: str, where: str, reason: str) -> None:
        """Note that a key is not applied. Its first place is shown."""
        self._left_out.setdefault(reason, {}).setdefault(up_to_sign(key), where)

    def skip_file(self, part: Part, reason: str) -> None:
        """Note that a whole file is not one of the cluster, such as an example of the vendor."""
        self.ledger.settle(part.entries.values())
        self.leave_out(part.file.path.name, part.file.name, reason)
        self.skipped_files[part.file.place().name] = reason

    def drop(self, key: str, entry: Entry, reason: str, effect: Effect = Effect.UNCOVERED) -> None:
        """Leave out a setting, which the audit then names as not judged."""
        self.leave_out(key, entry.where, reason)
        self.name_unjudged(key, entry, reason, effect)

    def name_unjudged(self, key: str, entry: Entry, reason: str, effect: Effect, *, is_of_client: bool = False) -> None:
        """Let the audit name an entry as not judged."""
        self.ledger.settle([entry])
        place = entry.file.place(entry.line)
        unjudged = Unjudged(up_to_sign(key), reason, effect, place, digest_of(entry.value), is_of_client)
        self.inventory.unbuilt.unjudged.append(unjudged)

    def put(self, table: str, name: str, value: str) -> None:
        """Give the plan a setting that no file has as such, unless it has a value already."""
        if name not in self.tables.setdefault(table, {}):
            default = self.settings.default(role_and_key(key_of((table, name)))[1])
            is_default = default is not None and default.text == value
            self.tables[table][name] = value
            self.value_origins[table, name] = Origin(Layer.DEFAULT if is_default else Layer.LAB)

    def take(self, table: str, name: str, entry: Entry) -> None:
        """Give the plan the value of an entry, in place of any that the table has under this name."""
        self.ledger.settle([entry])
        self.tables.setdefault(table, {})[name] = entry.value
        self.value_origins[table, name] = _origin_of(entry)

    def keep_vendors_defaults(self) -> None:
        """Undo those of the lab's deviations that do not hold for a user's cluster. A reader calls this when it has
        applied the files of the servers."""
        settings = self.settings
        assigned = {(one.role, self.declared.name_of(one.key)) for one in settings.assignments if not one.node}
        for setting in self.declared:
            default = settings.default(setting.name)
            is_assigned = all(assigned & {("", setting.name), (role, setting.name)} for role in settings.context.roles)
            if setting.lab and not setting.lab.with_files and default and not is_assigned:
                self.put(*slot_of(setting.name), default.text)

    @property
    def settings(self) -> Resolved:
        """The values in force with what has been read so far, and with --set."""
        cluster = self.tables["cluster"]
        context = Context(
            version=version_numbers(self.version),
            mode=self.mode,
            roles=self.roles or {"broker": cluster.get("replicas", 1), **cluster.get("roles", {})},
            library=self.tables.get("load", {}).get("client", Context().library),
        )
        return Resolved(self.declared, [*assignments_in(self.tables, self.value_origins), *self._options], context)

    @property
    def _options(self) -> list[Assignment]:
        return [replace(one, origin=Origin(Layer.OPTION)) for one in assignments_in({"broker": self.overruled})]

    def is_overruled(self, key: str) -> bool:
        """Return whether --set replaces what the files say about the setting with this key, in whatever spelling."""
        role, key = role_and_key(key)
        name = self.declared.name_of(key)
        return any(one.role in ("", role) and self.declared.name_of(one.key) == name for one in self._options)

    def value(self, name: str, default: str = "") -> str:
        """Return the value that is in force for a setting, by any key under which --set takes it."""
        return self.settings.get(name, default)

    def where(self, name: str) -> str:
        """Return the place of that value, or the folder if neither a file nor --set gives it."""
        value = self.settings.in_force(name)
        if value is not None and value.origin.layer in (Layer.FILE, Layer.OPTION):
            return str(value.origin)
        names = {file.place().path: file.place().name for file in self.files}
        places = (origin for origin in self.origins.get(name, ()) if origin.line)
        return next((f"{names.get(one.file, one.file)}:{one.line}" for one in places), str(self.source))

    def belongs(self, name: str, parts: Sequence[Part], key: str = "", spelled: str = "") -> None:
        """Note the place of a setting in each part, or the file to which it would be added. ``key`` is its name among
        the entries, and ``spelled`` its key in a file that lacks it, where these differ from ``name``."""
        key = key or name
        holders = self.inventory.holders
        holders[name] = (*holders.get(name, ()), *(Holder(part, key, spelled or key) for part in parts))
        for part in parts:
            entry = part.entries.get(key)
            if entry is None:
                origin = Location(part.file.place().path, None, spelled or key)
            else:
                place = entry.file.place(entry.line)
                is_written = entry.line and place.line and not place.default_of
                origin = Location(place.path, place.line if is_written else None, place.key or entry.key)
            if origin not in self.origins.setdefault(name, []):
                self.origins[name].append(origin)

    def applicable(self, part: Part, rules: Rules) -> Part:
        """Return the settings of a part that the lab can apply, and note what becomes of the others."""
        self.used |= {part.file.name, *(entry.file.name for entry in part.entries.values())}
        self.ledger.settle(part.entries.values())
        if len(part.entries) > KEYS_MAX:
            self.refuse(part.file.name, f"it has {len(part.entries):,} settings, and {KEYS_MAX:,} are read at most")
            return Part(part.file, {})
        return Part(part.file, {name: one for name, one in part.entries.items() if self._applies(name, one, rules)})

    def readable(self, client: Part, rules: Rules) -> tuple[Part, frozenset[str]]:
        """Return the settings of a client for an audit, and apart the deciding ones whose values cannot be read. The
        caller hands the former to `applicable` when the client is judged."""
        self.ledger.settle(client.entries.values())
        unread = []
        for name, entry in () if self.builds else client.entries.items():
            is_applied = rules.is_known(name) and not (matching(rules.left_out, name) or matching(rules.replaced, name))
            if not is_applied or not rules.is_vital(name, self.declared) or self._is_overruled_anywhere(name):
                continue
            if problem := problem_of_value(entry.value, self._default(name, rules) or ""):
                place = entry.file.place(entry.line)
                what = f"{entry.key}: {problem}"
                digest = digest_of(name, entry.value)
                self.cannot_judge(
                    UnjudgedItem(UnjudgedKind.FILE, place, what, Relevance.DECIDING, _TO_CORRECT, digest=digest)
                )
                unread.append(name)
        return without(client, unread), frozenset(unread)

    def _is_overruled_anywhere(self, name: str) -> bool:
        return any(self.is_overruled(prefix + name) for prefix in ("", "topic.", "client."))

    def _applies(self, name: str, entry: Entry, rules: Rules) -> bool:
        """Return whether the lab's cluster gets a setting. One that the audit neither judges nor knows to be irrelevant
        is named as not judged."""
        is_known = rules.is_known(name)
        is_listed = is_known if rules.is_listed is None else rules.is_listed(name)
        is_vendors = is_listed or rules.prefix + name in self.declared
        reason = matching(rules.left_out, name)
        kind = matching(rules.replaced, name)
        key = shown_key(entry, is_known=bool(is_known or reason or kind))
        if rules.audited and re.fullmatch(rules.audited, name):
            self.keep_for_audit(rules.prefix + name, entry)
        if not reason and (kind or (is_secret(name) and is_vendors)):
            self.replace(key, kind or SECURITY)
            return False
        effect: Effect | None
        if reason:
            effect = Effect.UNCOVERED
        elif not is_known:
            reason = rules.unknown + rules.spelling_hint(name, self.declared)
            effect = rules.effect_of_unknown(name, self.declared, is_listed=is_listed)
        elif not is_vendors:  # a run gives it to the server, which has the last word
            why = "the vendor's list of settings lacks it" + rules.spelling_hint(name, self.declared)
            self._account(key, name, entry, rules, why, rules.effect_of_unknown(name, self.declared, is_listed=False))
            if is_secret(name):
                self.replace(key, SECURITY)
                return False
            return self._has_usable_value(key, name, entry, rules)
        elif not self._has_usable_value(key, name, entry, rules):
            return False
        else:
            is_unforecast = rules.prefix + name not in self.declared and rules.is_vital(name, self.declared)
            why = "it bears on replication, storage or failover"
            self._account(key, name, entry, rules, why, Effect.UNFORECAST if is_unforecast else None)
            return True
        self.leave_out(key, entry.where, reason)
        self._account(key, name, entry, rules, reason, effect)
        return False

    def _has_usable_value(self, key: str, name: str, entry: Entry, rules: Rules) -> bool:
        """Return whether the lab can give the value of a known setting to a server, and note it if not."""
        problem = problem_of_value(entry.value, self._default(name, rules) or "")
        if problem and rules.is_vital(name, self.declared):
            if not self._is_overruled_anywhere(name):
                note = self.cannot_interpret if has_placeholder(entry.value) else self.refuse
                note(entry.where, f"{key}: {problem}; {_TO_CORRECT}")
        elif problem and rules.refuses_value(name, entry.value):
            self.drop(key, entry, problem, Effect.UNKNOWN)
        elif problem:
            self.leave_out(key, entry.where, problem)
        return not problem

    def _account(self, key: str, name: str, entry: Entry, rules: Rules, reason: str, effect: Effect | None) -> None:
        """Name a setting as not judged if it has an ``effect``, or if the rules say that it may decide a loss. Those
        that the audit judges otherwise, and the harmless ones, are never named."""
        if re.fullmatch(rules.audited, name) or re.fullmatch(rules.harmless, name):
            return
        if entry.value and re.fullmatch(rules.unjudged, name):
            reason, effect = "it may decide a loss", Effect.DECIDING
        if effect is not None:
            self.name_unjudged(key, entry, reason, effect, is_of_client=rules.prefix == "client.")

    def _default(self, name: str, rules: Rules) -> str | None:
        """Return the vendor's default of a setting in a file."""
        if rules.prefix + name not in self.declared:
            return rules.defaults.get(name)
        setting = self.declared[rules.prefix + name]
        settings = self.settings
        default = settings.default(setting.name) or settings.default(setting.overrides or setting.name)
        return None if default is None else default.text

    def nodes_of(self, parts: Sequence[Part], role: str = BROKER) -> list[Sequence[str]]:
        """Return the lab's nodes of a role that each part stands for, in a system with a system file. The last part
        also stands for all further nodes. The numbers of nodes must be set."""
        cluster = self.tables["cluster"]
        count = cluster.get("replicas", 0) if role == BROKER else cluster.get("roles", {}).get(role, 0)
        names = [f"{BROKER}-a-{index}" if role == BROKER else f"{role}-{index + 1}" for index in range(count)]
        return spread(names, len(parts))

    def apply(
        self, table: str, parts: Sequence[Part], rules: Rules, role: str = "", nodes: Sequence[Sequence[str]] = ()
    ) -> None:
        """Put the `applicable` settings of nodes or clients into a table of the plan. With a ``role``, only its nodes
        get them. Where the parts differ, the ``nodes`` of each part get its value."""
        table, of_role = ("role", f"{role}.") if role else (table, "")
        prefix = key_of((table, of_role))
        for name in dict.fromkeys(name for part in parts for name in part.entries):
            if self.is_overruled(prefix + name):
                continue
            setting = self.declared[rules.prefix + name]
            default = self._default(name, rules)
            values = [part.value(name, "its default" if default is None else default) for part in parts]
            first = next(part.entries[name] for part in parts if name in part.entries)
            slot = table, of_role + name
            if setting.per_node:
                self.take(*slot, first._replace(value=per_node_text(values)))
            elif all(setting.is_same(value, first.value) for value in values):
                self.take(*slot, first)
            elif not self.builds:
                self._note_disagreement(slot, name, parts, default)
                self.take(*slot, first)
            elif any(nodes):
                self._give_to_nodes(slot, name, dict(zip(map(tuple, nodes), parts, strict=True)), rules)
                self._note_values_without_node(slot, name, parts, nodes, rules)
            else:  # the lab has one kind of client
                self.take(*slot, first)
                own = [[name] if part.entries.get(name) is first else [] for part in parts]
                self._note_values_without_node(slot, name, parts, own, rules)
            self.belongs(name if role else prefix + name, parts, name)

    def _give_to_nodes(self, slot: Slot, name: str, parts: Mapping[tuple[str, ...], Part], rules: Rules) -> None:
        """Give each node the value of its part. One without the line gets the default with its file as the origin, so
        that a result can name that file. The ``slot`` gets the value of the last node, which so stands for all."""
        default = self._default(name, rules)
        own: dict[str, tuple[str, Origin] | None] = {}
        for nodes, part in parts.items():
            if entry := part.entries.get(name):
                self.ledger.settle([entry])
            of_default = (default, Origin(Layer.DEFAULT, part.file.place().name)) if default else None
            own |= dict.fromkeys(nodes, (entry.value, _origin_of(entry)) if entry else of_default)
        values = {(NODES, f"{node}.{name}"): value for node, value in own.items()}
        if all(own.values()):
            values[slot] = [*own.values()][-1]
        for (table, key), value in values.items():
            if value is not None:
                self.tables.setdefault(table, {})[key], self.value_origins[table, key] = value
        if rules.is_vital(name, self.declared):
            told = (
                f"{value[0] or 'empty'} on {node} ({value[1]})" if value else f"unset on {node}"
                for node, value in own.items()
            )
            self.conditions.append(f"Your nodes differ in {name}: {', '.join(told)}.")

    def _note_values_without_node(
        self, slot: Slot, name: str, parts: Sequence[Part], nodes: Sequence[Sequence[str]], rules: Rules
    ) -> None:
        """Note a value of the files that none of the lab's nodes or clients gets; refuse it if the setting matters."""
        default = self._default(name, rules)
        values = [part.value(name, "its default" if default is None else default) for part in parts]
        built = [value for value, its_nodes in zip(values, nodes, strict=True) if its_nodes]
        is_same = self.declared[rules.prefix + name].is_same
        if all(any(is_same(value, other) for other in built) for value in values):
            return
        first = next(part.entries[name] for part in parts if name in part.entries)
        places = {value: part.where(name) for value, part in zip(values[::-1], parts[::-1], strict=True)}
        told = ", ".join(f"{value or 'empty'} in {where}" for value, where in reversed(places.items()))
        told += "".join(f"; in {keys[first.key]}, {why}" for why, keys in self._left_out.items() if first.key in keys)
        tried = " and ".join(dict.fromkeys(value or "none" for value in built))
        if not rules.is_vital(name, self.declared):
            self.assumed.append(f"The files differ in {first.key} ({told}); the lab tries only {tried}.")
        elif slot[0] == "client":
            choice = f"the lab's clients have one value, which --set {key_of(slot)}=VALUE chooses"
            self.refuse(first.where, f"the files differ in {first.key} ({told}); {choice}")
        else:
            choice = f"the lab builds too few nodes for them; --replicas N builds more, --set {key_of(slot)}=VALUE"
            self.refuse(first.where, f"the files differ in {first.key} ({told}); {choice} chooses one value")

    def _note_disagreement(self, slot: Slot, name: str, parts: Sequence[Part], default: str | None) -> None:
        """Keep each value that the files give a setting, so that an audit can judge the weakest."""
        origins: dict[str, Origin] = {}
        for part in parts:
            if (entry := part.entries.get(name)) is not None:
                origins.setdefault(entry.value, _origin_of(entry))
            elif default is not None:
                origins.setdefault(default, Origin(Layer.DEFAULT, part.file.place().name))
        values = [Assignment(key_of(slot), text, origin, slot=slot) for text, origin in origins.items()]
        self.inventory.unbuilt.disagreements.append(values)

    def apply_clients(self, clients: Sequence[Client], apply: ApplyClients) -> None:
        """Apply all clients together, as the step before `apply_topic`, and let an audit apply each by itself."""
        if not self.builds:
            self._with_clients = cache(partial(self._copy()._with_only, apply))
            self.inventory.clients = clients
        if not clients:
            self.guess(Guess.CLIENT, "the lab's own")
        apply(self, [client for client in clients if not client.is_assumed])

    def _with_only(self, apply: ApplyClients, clients: tuple[Client, ...]) -> Reading:
        reading = self._copy()
        apply(reading, clients)
        return reading

    def apply_topic(
        self,
        topics: Mapping[TopicId, Hashable],
        tried: TopicId | None,
        apply: ApplyTopic,
        noun: str,
        descriptions: Mapping[TopicId, Description],
    ) -> None:
        """Apply the topic that the lab tries, as the last step of a reader, and let an audit apply any other one to
        what was read before. Topics with equal values in ``topics`` have equal settings."""
        inventory = self.inventory
        inventory.read_topic = partial(self._copy()._with_topic, apply)
        inventory.noun = noun
        inventory.tried = tried
        only = self.topic if tried and not self.builds else ""
        inventory.topics = {topic: alike for topic, alike in topics.items() if only in ("", topic.name)}
        inventory.descriptions = {topic: known for topic, known in descriptions.items() if only in ("", topic.name)}
        if tried is None:
            self.guess(Guess.TOPIC, f"a {noun} with the defaults")
        earlier = len(self.mistakes)
        apply(self, tried)
        if not self.builds and tried is not None:  # the audit reports them for this topic, and judges the others
            del self.mistakes[earlier:]

    def _with_topic(self, apply: ApplyTopic, topic: TopicId | None, clients: Sequence[Client] | None) -> TopicReading:
        start = self if clients is None or self._with_clients is None else self._with_clients(tuple(clients))
        reading = start._copy()
        reading.builds = False
        apply(reading, topic)
        settings = reading.settings
        inventory = reading.inventory
        return TopicReading(
            reading.tables["cluster"],
            [value for value in settings.assignments if not (reading.overruled and settings.is_replaced(value))],
            reading.origins,
            inventory.unbuilt,
            reading.mistakes,
            inventory.holders,
            reading.tables.get("load", {}).get("client"),
        )

    def _copy(self) -> Reading:
        """Return a reading that goes on from here without changing this one."""
        other = copy.copy(self)
        for name, value in vars(self).items():
            if isinstance(value, dict):
                inner = {key: one.copy() for key, one in value.items() if isinstance(one, dict | list)}
                setattr(other, name, value | inner)
            elif isinstance(value, list | set) and name != "files":
                setattr(other, name, value.copy())
        other.inventory = Inventory(unbuilt=self.inventory.unbuilt.copy(), holders={**self.inventory.holders})
        return other

    def chosen(self, names: Sequence[str], noun: str) -> str | None:
        """Return the topic that --topic names, or else the first, and say so. None if there is no such topic.

        Files that describe no topic need not know that of a run, since a user's programs must name theirs anyway.
        """
        names = [*dict.fromkeys(names)]
        if self.topic and self.topic not in names and (names or not self.builds):
            known = f"they have {places_text(names, 12)}" if names else f"they describe no {noun}"
            self.refuse("--topic", f"the files have no {noun} {self.topic}; {known}")
            return None
        if not names:
            return None
        name = self.topic or names[0]
        others = places_text([other for other in names if other != name], 8)
        self.assumed.append(f"The {noun} is {name}" + (f"; --topic picks another: {others}." if others else "."))
        return name

    def take_version(self, named: Fact[str], releases: Sequence[str]) -> None:
        """Take the version that the files name, unless --version or another file has. A tag such as 4.1 stands for one
        of the ``releases``."""
        self.deployment = replace(self.deployment, version=self.deployment.version or named)
        if self.has_version:
            return
        tag = f"{self.deployment.server}-{named.value}".lstrip("-")
        self.version = self.tables["cluster"]["version"] = release_for(tag, [*releases, self.version])
        self.has_version = True
        if named.default_of:
            why = f"which is taken for the default of {named.default_of}; --version names another"
        elif self.version != tag:
            why = f"since {named.place} says only {named.value}; --version names another"
        else:
            why = f"as {named.place} says"
        self.assumed.append(f"The version is {self.version}, {why}.")

    @property
    def mode(self) -> str:
        """The name of the mode in force."""
        return name_in_force(self._modes, self.tables["cluster"].get("mode", ""))

    def choose_mode(self, name: str, where: str) -> str:
        """Note the mode that the files show at a place, and return the one in force, since --mode overrules them."""
        if self.wanted_mode in ("", name):
            self.enter_mode(name)
            title = next(mode.title for mode in self._modes if mode.name == name)
            self.assumed.append(f"The mode is {name} ({title}), as {where} shows; --mode names another.")
        else:
            self.conditions.append(f"Your settings run in mode {self.wanted_mode}, while {where} shows mode {name}.")
        return self.mode

    def enter_mode(self, name: str) -> None:
        """Give the plan a mode, and the mode's version if none is named."""
        self.tables["cluster"]["mode"] = name
        mode = mode_named(self._modes, name)
        if mode is not None and mode.default_version and not self.has_version:
            self.version = mode.default_version

    def node_count(self, count: int, why: str, *, is_guess: bool = False, is_hinted: bool = False) -> tuple[int, str]:
        """Return how many nodes hold messages, and a clause that says why. The arguments are what the native files
        suggest, which --replicas and the deployment overrule. A guess ``is_hinted`` if it follows from what the files
        say about nodes, so that a change of it is one of the cluster."""
        if self.replicas is not None:
            return self.replicas, "as --replicas says"
        if told := self.deployment.count():
            count = told.value
            why = f"as is the default of {told.default_of}" if told.default_of else f"as {told.place} says"
        elif is_guess:
            why += "; --replicas N sets the number"
            count = count if is_hinted else int(self.guess(Guess.NODES, count))
        if self._scaled_to is None or count <= self._scaled_to:
            return count, why
        self.conditions.append(
            f"The cluster is scaled down from {count} to {self._scaled_to} nodes that hold messages, with the same "
            f"settings. A failed node is thus a larger share of it; `--replicas {min(count, NODES_MAX)}` builds more."
        )
        return self._scaled_to, f"in place of {count} {why}"

    def set_nodes(self, count: int, sentence: str) -> None:
        """Give the plan the `node_count`, with the sentence that says how it was found."""
        self.tables["cluster"]["replicas"] = count
        self.assumed.append(sentence)


ApplyTopic = Callable[[Reading, TopicId | None], None]
"""Puts the settings of one topic into a reading; without a topic, the defaults."""
ApplyClients = Callable[[Reading, Sequence[Client]], None]
"""Puts the settings of these clients into a reading; without any, those that are assumed."""


def _origin_of(entry: Entry) -> Origin:
    place = entry.file.place(entry.line)
    if place.default_of:
        return Origin(Layer.FILE, f"the default of {place.default_of}")
    return Origin(Layer.FILE, place.name, place.line)


def spread(nodes: Sequence[str], count: int) -> list[Sequence[str]]:
    """Return the nodes that each of so many files stands for: one each, and the last one also all further nodes."""
    return [nodes[index : index + 1 if index + 1 < count else None] for index in range(count)]


def without(part: Part, names: Collection[str]) -> Part:
    """Return a part without the settings that its reader has dealt with."""
    return Part(part.file, {name: entry for name, entry in part.entries.items() if name not in names})
