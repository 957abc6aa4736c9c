"""Applies advised settings one at a time to in-memory copies of a user's files, and verifies each by parsing again.

The patch is made from these copies.
"""

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, cached_property
from pathlib import Path
from typing import NamedTuple

from lab.advice.advisors import advisor_of
from lab.advice.config_parsing.configuration import Configuration, Named
from lab.advice.config_parsing.editing import Changing, Editing, ManualStep, StepKind
from lab.advice.config_parsing.inventory import Holder, TopicId
from lab.advice.config_parsing.unwrapping import Form, SourceFiles
from lab.advice.discovery.helm import is_rendered
from lab.advice.discovery.listing import is_stream, load_listing
from lab.advice.discovery.reading import edited_configuration
from lab.advice.events.user_topic import Subject, subject_of
from lab.advice.patches.documents import NotEditableError, Revision, Splice
from lab.advice.patches.edits import Editor, written_place
from lab.advice.patches.hunks import Edit
from lab.errors import PlanError
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.settings.assignments import role_and_key
from lab.plan.settings.declared import Scope
from lab.plan.settings.formats.entries import FormatError


class Wanted(NamedTuple):
    """A setting by its key for --set, its new value, and the topic for which it is advised."""

    setting: str
    value: str
    topic: TopicId | None = None


class Outcome(NamedTuple):
    """What has become of a wanted setting."""

    wanted: Wanted
    is_patched: bool
    steps: Sequence[ManualStep]
    edits: Sequence[Edit] = ()


class _State:
    """The cluster that some content of the files describes. Raises PlanError."""

    def __init__(self, named: Named, revisions: Mapping[Path, Revision]) -> None:
        self.revisions = revisions
        self.configuration = edited_configuration(named, {path: one.new for path, one in revisions.items()})
        self.plan, _ = plan_from_tables(self.configuration.tables)
        self._subjects: dict[TopicId | None, Subject] = {}

    def subject(self, topic: TopicId | None) -> Subject:
        if topic is not None and topic not in self.configuration.inventory.topics:
            raise PlanError(f"the files no longer describe {topic}")
        if topic not in self._subjects:
            self._subjects[topic] = subject_of(self.configuration, self.plan, topic)
        return self._subjects[topic]

    def revision(self, path: Path) -> Revision:
        return self.revisions.get(path) or Revision(path.read_bytes())


class Draft:
    """The files of a cluster as they are now, with the edits so far. Raises PlanError if they cannot be read."""

    def __init__(self, named: Named, revisions: Mapping[Path, Revision] | None = None) -> None:
        self._named = named
        self.state = _State(named, revisions or {})
        self._editing = advisor_of(self.state.plan).editing or Editing(steps=lambda change: ())

    def change(self, wanted: Iterable[Wanted]) -> list[Outcome]:
        """Make these changes where possible. One that fails is tried again after the others, which it may need."""
        waiting = [*dict.fromkeys(wanted)]
        outcomes = dict[Wanted, Outcome]()
        while True:
            for setting in dict.fromkeys(one.setting for one in waiting):
                alike = [one for one in waiting if one.setting == setting]
                outcomes |= {outcome.wanted: outcome for outcome in self._set(alike)}
            failed = [one for one in waiting if not outcomes[one].is_patched]
            if len(failed) == len(waiting):
                return [*outcomes.values()]
            waiting = failed

    def take_revisions(self) -> dict[Path, Revision]:
        """Return the edits since the last call, by resolved path. Further ones will be on top of these."""
        revisions = self.state.revisions
        self.state.revisions = {path: Revision(one.new) for path, one in revisions.items()}
        return {path: one for path, one in sorted(revisions.items()) if one.new != one.old}

    def whole_cluster(self, by_hand: Iterable[Wanted] = ()) -> Configuration:
        """Return the edited files with all their topics, whatever --topic says, and with those of these settings that
        are the servers'. Raises PlanError."""
        settings = [f"{one.setting}={one.value}" for one in by_hand if self._scope_of(one) is Scope.SERVER]
        if not settings and not self._named.topic:
            return self.state.configuration
        named = replace(self._named, topic=None, settings=(*self._named.settings, *dict.fromkeys(settings)))
        return _State(named, self.state.revisions).configuration

    def _scope_of(self, wanted: Wanted) -> Scope:
        cluster = self.state.subject(None)
        return cluster.values.declared.scope_of(cluster.name_of(wanted.setting))

    def _of_stopped_topic(self, wanted: Wanted) -> Outcome:
        """Return the outcome for a topic that earlier edits have stopped. Other topics carry the shared settings."""
        text = f"Set `{wanted.setting}={wanted.value}` for {wanted.topic} yourself, since the patch stops it."
        is_own = self._scope_of(wanted) is Scope.TOPIC
        return Outcome(wanted, False, [ManualStep(StepKind.EDIT, text)] if is_own else [])

    def _set(self, alike: Sequence[Wanted]) -> Iterator[Outcome]:
        """Change one setting for all these topics at once, so that the files are not read again for each."""
        before = self.state
        editor = Editor(self._editing, lambda path: before.revision(path).new)
        revision_of = cache(before.revision)
        changes: dict[Wanted, Changing] = {}
        for one in alike:
            try:
                changes[one] = self._changing(one, editor)
            except PlanError:
                yield self._of_stopped_topic(one)
        steps = {one: [*self._editing.steps(change)] for one, change in changes.items()}
        edits: dict[Wanted, list[Splice]] = {}
        for one, change in changes.items():
            is_of_application = any(step.kind is StepKind.APPLICATION for step in steps[one])
            if not is_of_application and change.name not in self._editing.in_no_file:
                try:
                    edits[one] = self._edits(change, editor)
                except (NotEditableError, OSError) as error:
                    reason = str(error) if isinstance(error, NotEditableError) else "its file cannot be read"
                    steps[one] += self._by_hand(change, reason)
        verified = self._keep_verified(edits, editor)
        for one, change in changes.items():
            if one in edits and one not in verified:
                steps[one] += self._by_hand(
                    change, "it needs further changes to work, or an edit would not put it in force"
                )
            splices = edits[one] if one in verified else ()
            made = [Edit(editor.document(splice.path), revision_of(splice.path), splice) for splice in splices]
            yield Outcome(one, one in verified, steps[one], made)

    def _changing(self, wanted: Wanted, editor: Editor) -> Changing:
        subject = self.state.subject(wanted.topic)
        name = subject.name_of(wanted.setting)
        overrides = self.state.configuration.deployment.overrides
        overridden_on = tuple(override.node for override in overrides if override.name == name)
        change = Changing(name, wanted.value, wanted.topic, subject.values, overridden_on=overridden_on)
        if wanted.topic and (description := self.state.configuration.inventory.descriptions.get(wanted.topic)):
            change = replace(change, full_name=description.key)
        with contextlib.suppress(NotEditableError, OSError):
            return replace(change, is_operated=any(editor.is_operated(one, change) for one in self._holders(change)))
        return change

    def _holders(self, change: Changing) -> Sequence[Holder]:
        known = self.state.subject(change.topic).holders
        if change.name in known:
            return known[change.name]
        parts = [one.part for one in known.get(self._editing.beside(change), ())]
        having = {part.file for part in parts if change.key in part.entries}  # a reader may list a file without it, too
        parts = [part for part in parts if change.key in part.entries or part.file not in having]
        return [Holder(part, change.key, change.key) for part in parts]

    def _edits(self, change: Changing, editor: Editor) -> list[Splice]:
        source = self._named.source
        holders = self._holders(change)
        if source is None or not holders:
            raise NotEditableError("no file for it was read")
        if is_stream(source):
            raise NotEditableError("standard input is no file; change what produces it")
        own = [one for one in holders if _path_of(one) not in self._generated]
        if not own:
            raise NotEditableError(self._generated[_path_of(holders[0])])
        splices = [splice for holder in own for splice in editor.edits(holder, change)]
        for splice in splices:
            editor.document(splice.path).check_public([splice])
        return splices

    @cached_property
    def _generated(self) -> dict[Path, str]:
        """The files that programs have printed, each with a clause that says so."""
        assert self._named.source is not None
        read = {*self.state.configuration.files}
        files = [file for file in load_listing(self._named.source).files if file.name in read]
        shared = SourceFiles(files)
        dumps = set[str]()
        for unwrap in advisor_of(self.state.plan).unwrappers:
            with contextlib.suppress(FormatError):  # a manifest that the reader takes only after mending it
                dumps |= {name for piece in unwrap(shared) if piece.form is Form.DUMP for name in piece.sources}
        generated = {}
        for file in files:
            if file.name in dumps or self._editing.is_output(file):
                generated[file.path] = f"{file.name} is a dump"
            elif is_rendered(file):
                generated[file.path] = f"{file.name} is the output of Helm; change the values of the chart"
        return generated

    def _keep_verified(self, edits: Mapping[Wanted, Sequence[Splice]], editor: Editor) -> set[Wanted]:
        """Apply those edits that the reader confirms, and return what they were for."""
        kept = set(edits)
        while kept:
            splices = [splice for one in kept for splice in edits[one]]
            revisions = dict(self.state.revisions)
            for path in {splice.path for splice in splices}:
                own = (splice for splice in splices if splice.path == path)
                revisions[path] = editor.document(path).edited(self.state.revision(path), own)
            try:
                after = _State(self._named, revisions)
            except PlanError:
                return set()
            confirmed = {one for one in kept if _is_confirmed(one, self.state, after)}
            if confirmed == kept:
                self.state = after
                break
            kept = confirmed
        return kept

    def _by_hand(self, change: Changing, reason: str) -> list[ManualStep]:
        assignment = f"`{change.key}={change.value}`"
        holders = self._holders(change)
        if change.scope is Scope.CLIENT and not holders:
            return [ManualStep(StepKind.APPLICATION, f"Give the clients {assignment}.")]
        noun = self.state.configuration.inventory.noun
        whom = (change.topic or f"your {noun}s") if change.scope is Scope.TOPIC else f"the {change.scope}s"
        if role := self._editing.nodes(change) or change.values.deciding_role(change.name):
            whom = f"the {role}s"
        return [ManualStep(StepKind.EDIT, f"Set {assignment} for {whom} yourself, since {reason}.")]


def _path_of(holder: Holder) -> Path:
    return (written_place(holder.part.entries.get(holder.key)) or holder.part.file.place()).path


def _is_confirmed(wanted: Wanted, before: _State, after: _State) -> bool:
    """Return whether all nodes have the value, the cluster can work with it, and no other value is lost or changed."""
    old = before.subject(wanted.topic)
    try:
        new = after.subject(wanted.topic)
        _ = new.claims
    except PlanError:
        return False
    name = old.name_of(wanted.setting)
    value = new.values.value(name, role_and_key(wanted.setting)[0])
    if value is None:  # readers leave out a harmless value of a setting that is not declared
        has_value = name not in new.values.declared and old.values.is_given(name)
    else:
        has_value = new.values.declared[name].is_same(value.text, wanted.value)
    nodes_differ = any(new.name_of(values[0].key) == name for values in new.unbuilt.disagreements)
    has_others = _other_values(old, name) <= _other_values(new, name)
    has_value = has_value or new.has_line(name, wanted.value)
    return has_value and not nodes_differ and has_others and old.shape.cluster.nodes == new.shape.cluster.nodes


def _other_values(subject: Subject, name: str) -> set[tuple[str, str, str]]:
    """Return the key, role and value of each given setting except `name`.

    Those that the lab leaves out do not count, since readers note some of them only beside a hazard.
    """
    given = (one for one in subject.values.assignments if one.is_given and subject.name_of(one.key) != name)
    return {(one.key, one.role, one.text) for one in given if one not in subject.unbuilt.left_out}
