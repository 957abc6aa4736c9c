"""Turns the lines of a check script into a history, and renders what the checks find."""

import json
from functools import partial
from pathlib import Path
from typing import Any

from checkers.declarations.check_names import code_of
from checkers.explanation.losses.loss_faults import explained_losses
from checkers.facts.facts import Facts, gather
from checkers.history.event import Event
from checkers.judging.judgement import CHECKERS, judge, record_with_faults
from checkers.results.reasons import texts_of
from checkers.results.verdict import Anomaly, Record, Severity, Verdict
from tests.unit.checkers.call_phrases import CallTeller
from tests.unit.checkers.phrases import split_fields, split_outside_quotes
from tests.unit.checkers.raft import THREE, RaftStory, declared_story
from tests.unit.checkers.story import GROUP, NODES, Story

CHECKS = {checker.name: partial(record_with_faults, checker.check) for checker in CHECKERS}
SHOWN = 3
"""How many findings of a type are printed."""
GAP = "..."


def story_of(kind: str) -> Story:
    """Return the beginning of a run of this kind, or of the plan with this name."""
    if kind == "Raft":
        return RaftStory()
    if kind == "declared":
        return declared_story()
    if kind == "controller":
        story = RaftStory(groups={GROUP: {"nodes": THREE, "copies": 2, "flush": "ASYNC_FLUSH", "role": "CONTROLLER"}})
        story.events[0].value["mode"], story.epoch = kind, None  # its answers to sends name no epoch
        return story
    if not kind:
        return Story()
    started = {"command": f"lab run {kind} --set brokerRole=ASYNC_MASTER"}
    return Story(system="python", settings={}, started=started, addresses={f"{node}:10911": node for node in NODES})


class Script:
    """Carries out the commands of one script. Dumps are written to `folder`; `usual_check` is that of `check`."""

    def __init__(self, folder: Path, usual_check: str) -> None:
        self.folder = folder
        self.usual_check = usual_check
        self.teller = CallTeller(Story(), folder)
        self.judged = False
        self.record: Record | None = None
        self.named: dict[str, str] = {}

    def do(self, line: str) -> list[str]:
        command, _, rest = line.partition(" ")
        if command == "given":
            self.named["case"] = rest
        elif command == "and":
            self.named["case"] += f"; {rest}"
        elif command == "let":
            name, _, self.named[name] = rest.partition(" = ")
        else:
            phrases = [line] if command == "case" else split_outside_quotes(line, "; ")
            return [printed for phrase in phrases if phrase.strip() for printed in self.do_phrase(phrase.strip())]
        return []

    def do_phrase(self, phrase: str) -> list[str]:
        for name, phrases in self.named.items():
            if f"{phrase} ".startswith(f"{name} "):
                return self.do(phrases.replace(GAP, phrase.removeprefix(name).strip()))
        command, _, rest = phrase.partition(" ")
        if command in ("check", "show", "verdict", "judge", "explain", "advice"):
            self.judged = True
            lines: list[str] = getattr(self, "do_" + command)(rest)
            return lines
        if command == "run" or self.judged:
            words, settings = split_fields(rest if command == "run" else "")
            self.teller = CallTeller(story_of(" ".join(words)), self.folder)
            self.judged = False
            self.teller.do_set([], [], settings)
        if command != "run":
            self.teller.tell(phrase)
        return []

    def events(self) -> list[Event]:
        """Return the events of the present history in the order of their times."""
        events = self.teller.story.events
        events.sort(key=lambda event: event.time)
        for index, event in enumerate(events):
            event.index = index
        return events

    def facts(self) -> Facts:
        self.events()
        return gather(self.teller.story.history(), self.folder)

    def verdict(self, options: str) -> Verdict:
        return judge(self.events(), self.folder, **split_fields(options)[1])

    def do_check(self, name: str) -> list[str]:
        self.record = CHECKS[code_of(name or self.usual_check)](self.facts())
        return render_record(self.record, self.events())

    def do_show(self, name: str) -> list[str]:
        assert self.record is not None
        subjects = [
            {key: field for key in ("type", "values", "offsets", "fault") if (field := getattr(anomaly, key))}
            for anomaly in self.record.anomalies
        ]
        record = self.record
        exemptions = [[exemption.kind, *exemption.steps] for exemption in record.excuses]
        tables = (
            record.counts,
            record.metrics,
            record.coverage,
            record.details,
            {"findings": subjects, "excuses": exemptions},
        )
        entries = [table[name] for table in tables if name in table] or [None]
        rows = [row for entry in entries for row in (entry if isinstance(entry, list) and entry else [entry])]
        return [f"  {name}: {json.dumps(rounded(row), ensure_ascii=False)}" for row in rows]

    def do_verdict(self, options: str) -> list[str]:
        verdict = self.verdict(options)
        return [verdict.valid.word, *(f"  {reason}" for reason in verdict.why if not verdict.valid)]

    def do_judge(self, options: str) -> list[str]:
        verdict = self.verdict(options)
        lines = [verdict.valid.word, *(f"  {sentence}" for sentence in verdict.summary.why)]
        return [*lines, *(f"  advice: {command}" for command in verdict.summary.advice)]

    def do_advice(self, _: str) -> list[str]:
        return [f"  advice: {command}" for command in judge(self.events(), self.folder).summary.advice or ["none"]]

    def do_explain(self, _: str) -> list[str]:
        stories = [(one.cause, texts_of(one.sentences(loss))) for loss, one in explained_losses(self.facts())]
        return [f"cause {cause}: {' '.join(story)}" for cause, story in stories] or ["no loss"]


def rounded(shown: Any) -> Any:
    """Round all numbers, so that people can read them."""
    if isinstance(shown, float):
        return round(shown, 3)
    if isinstance(shown, dict):
        return {key: rounded(entry) for key, entry in shown.items()}
    return [rounded(entry) for entry in shown] if isinstance(shown, list | tuple) else shown


def render_proof(anomaly: Anomaly, events: list[Event]) -> str:
    """Render the operations and observations that prove a finding."""
    proof = []
    for event in (events[index] for index in anomaly.core):
        process = f"c{event.process}" if isinstance(event.process, int) else event.process
        subject = event.value.get("node") if isinstance(event.value, dict) else event.value if event.f == "send" else ""
        proof.append(" ".join(filter(None, (str(process), event.f, subject and str(subject)))))
    return f" [{', '.join(dict.fromkeys(proof))}]" if proof else ""


def render_record(record: Record, events: list[Event]) -> list[str]:
    """Render the result of a check, its findings with their proof, and what it could not decide."""
    lines = [record.valid.word]
    types = dict.fromkeys((anomaly.type, anomaly.severity) for anomaly in record.anomalies)
    for kind, severity in types:
        name = kind if severity is Severity.VIOLATION else f"{kind} ({severity.value})"
        anomalies = [anomaly for anomaly in record.anomalies if (anomaly.type, anomaly.severity) == (kind, severity)]
        lines += [f"  {name}: {anomaly.text}{render_proof(anomaly, events)}" for anomaly in anomalies[:SHOWN]]
        if record.counts[name] > SHOWN:
            lines.append(f"  {name}: {record.counts[name]} in all")
    return lines + [f"  {reason.text}" for reason in record.typed_reasons if not reason.finding]
