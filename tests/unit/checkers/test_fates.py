"""Each message has one fate, which tables and the report count, and the recount notices a wrong one."""

from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from checkers.explanation.undecided import unknown_reasons
from checkers.facts.facts import gather
from checkers.facts.fates import Fate
from checkers.facts.run_facts import lost_sends
from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from checkers.report import operations
from checkers.results.reasons import ReasonKind, SentenceKind
from checkers.results.verdict import Validity
from tests.unit.checkers.check_scripts import Script

MAY_REMOVE = Path(__file__).parents[2] / "released/histories/lab-may-remove.jsonl.zst"
SENT = "c0 sends a b c: SEND_OK at 0 1 2"
ALL_READ = "drain: a@0 b@1 c@2"
WITHOUT_A = "drain: b@1 c@2"
UNANSWERED = "c1 sends a: unknown; c0 sends b c: SEND_OK at 1 2"
HANDLED = "c5 handles a@0: ok"
WORK_QUEUE = 'run claims={"consuming_removes":true}'
NOT_READY = "step D2 D3 D7 D10; step D4: broken"


def limit(kind, size):
    return f'run claims={{"limits":[{{"setting":"limit","{kind}":{size}}}]}}'


def purge(scope):
    return f'inject run effects=["runs-command"] permanent=true evidence={{"command":{{"may_remove":"{scope}"}}}}'


def facts_of(story, folder):
    script = Script(folder, "")
    script.do(story)
    return script.facts()


def verdict_with(facts, monkeypatch):
    monkeypatch.setattr("checkers.judging.judgement.gather", lambda *_: facts)
    return judge(facts.history)


def is_miscounted(verdict):
    return any(reason.kind is ReasonKind.MISCOUNTED for reason in verdict.record("C1").typed_reasons)


def with_fate(facts, fate, send=0):
    fates = facts.fates.copy()
    fates[send] = fate
    return replace(facts, fates=fates, lost=lost_sends(facts.history, fates))


@pytest.mark.parametrize(
    ("story", "fate", "column", "on_page"),
    [
        (f"{SENT}; {ALL_READ}", Fate.READ_BACK, "kept", "kept"),
        (f"{SENT}; {NOT_READY}; dump all: t1:a t1:b t1:c; end", Fate.IN_DUMP, "kept", "kept"),
        (f"{WORK_QUEUE}; {SENT}; {HANDLED}; {WITHOUT_A}", Fate.CONSUMED, "kept", "kept"),
        (f"{limit('messages', 3)}; {SENT}; {WITHOUT_A}", Fate.REMOVED_BY_LIMIT, "removed", "removed"),
        (f"{SENT}; {purge('all')}; {WITHOUT_A}", Fate.REMOVED_BY_COMMAND, "removed", "removed"),
        (f"{SENT}; {WITHOUT_A}", Fate.LOST, "lost", "lost"),
        (f"{WORK_QUEUE}; {SENT}; c5 handles a@0: failed; {WITHOUT_A}", Fate.VANISHED, "lost", "lost"),
        (f"{WORK_QUEUE}; {SENT}; c5 handles a@0: unknown; {WITHOUT_A}", Fate.REMOVED_IN_DELIVERY, "removed", "removed"),
        (f"{SENT}; {ALL_READ} then b@1 c@2", Fate.VANISHED, "lost", "lost"),
        (f"{SENT}; c1 polls: a@0; {WITHOUT_A}", Fate.VANISHED, "lost", "lost"),
        (f"{SENT}; drain D2=false: b@1 c@2", Fate.UNDECIDED, "undecided", "undecided"),
        (f"{UNANSWERED}; {WITHOUT_A}", Fate.NEVER_SEEN, "never seen", "missing"),
        (f"{UNANSWERED}; {ALL_READ}", Fate.READ_BACK, "kept", "found"),
        (f"{UNANSWERED}; c2 polls: a@0; {WITHOUT_A}", Fate.VANISHED, "lost", "weak lost"),
    ],
)
def test_the_fate_of_the_first_message(story, fate, column, on_page, tmp_path, monkeypatch):
    facts = facts_of(story, tmp_path)
    verdict = verdict_with(facts, monkeypatch)
    details = verdict.record("C1").details
    counted = Counter()
    for row in details["by status"]:
        counted.update({name: row[name] for name in ("kept", "removed", "lost", "undecided", "never seen")})
    assert facts.fates[0] == fate
    assert counted == Counter([column]) + Counter(kept=len(facts.fates) - 1)
    assert operations.FATES[operations.fates(facts)[0]] == on_page
    assert details["recounted"]
    assert not is_miscounted(verdict)


def test_tables_json_and_report_agree_about_removed_messages(monkeypatch):
    facts = gather(load_history(MAY_REMOVE))
    verdict = verdict_with(facts, monkeypatch)
    details = verdict.record("C1").details
    levels = verdict.record("C10").details["durability"]
    assert details["fates"] == {"read back": 315, "removed by command": 87}
    assert [(row["sent"], row["kept"], row["removed"]) for row in details["by status"]] == [(402, 315, 87)]
    assert [sum(row[name] for row in levels) for name in ("survived", "removed")] == [315, 87]
    assert Counter(operations.fates(facts).tolist()) == {operations.KEPT: 315, operations.REMOVED: 87}


@pytest.mark.parametrize("drain", [ALL_READ, WITHOUT_A])
def test_the_recount_allows_only_one_fate_in_a_plain_run(drain, tmp_path, monkeypatch):
    facts = facts_of(f"{SENT}; {drain}", tmp_path)
    allowed = [fate for fate in Fate if not is_miscounted(verdict_with(with_fate(facts, fate), monkeypatch))]
    assert allowed == [facts.fates[0]]


WRONG_FATES = {
    "a log keeps consumed messages": (f"{SENT}; {HANDLED}; {WITHOUT_A}", 0, Fate.CONSUMED),
    "a rejected job must stay": (f"{WORK_QUEUE}; {SENT}; c5 handles a@0: failed; {WITHOUT_A}", 0, Fate.CONSUMED),
    "a reader is no consumer": (f"{WORK_QUEUE}; {SENT}; c1 polls: a@0; {WITHOUT_A}", 0, Fate.CONSUMED),
    "an earlier read is not final": (f"{SENT}; c1 polls: a@0; {WITHOUT_A}", 0, Fate.READ_BACK),
    "a sound read outranks a dump": (f"{SENT}; dump all: t1:a t1:b t1:c; {WITHOUT_A}", 0, Fate.IN_DUMP),
    "no dump has it": (f"{SENT}; {NOT_READY}; dump all: t1:a t1:b; end", 2, Fate.IN_DUMP),
    "nobody looked for it": (f"{SENT}; end", 0, Fate.LOST),
    "the queue is too short": (f"{limit('messages', 4)}; {SENT}; {WITHOUT_A}", 0, Fate.REMOVED_BY_LIMIT),
    "the message is too young": (f"{limit('age_s', 60)}; {SENT}; {WITHOUT_A}", 0, Fate.REMOVED_BY_LIMIT),
    "an older one stayed": (f"{limit('messages', 1)}; {SENT}; drain: a@0 c@2", 1, Fate.REMOVED_BY_LIMIT),
    "the command came first": (f"{purge('all')}; {SENT}; {WITHOUT_A}", 0, Fate.REMOVED_BY_COMMAND),
    "it was not consumed": (f"{SENT}; {purge('consumed')}; {WITHOUT_A}", 0, Fate.REMOVED_BY_COMMAND),
}


@pytest.mark.parametrize(("story", "send", "wrong"), WRONG_FATES.values(), ids=WRONG_FATES)
def test_the_recount_notices_a_fate_without_its_evidence(story, send, wrong, tmp_path, monkeypatch):
    facts = facts_of(story, tmp_path)
    assert not is_miscounted(verdict_with(facts, monkeypatch))
    assert is_miscounted(verdict_with(with_fate(facts, wrong, send), monkeypatch))


def test_the_recount_notices_a_loss_that_is_not_reported(tmp_path, monkeypatch):
    facts = facts_of(f"{SENT}; {WITHOUT_A}", tmp_path)
    assert is_miscounted(verdict_with(replace(facts, lost=with_fate(facts, Fate.READ_BACK).lost), monkeypatch))


@pytest.mark.parametrize(("drain", "expected"), [(ALL_READ, Validity.UNKNOWN), (WITHOUT_A, Validity.INVALID)])
def test_a_difference_turns_valid_into_unknown_and_invalid_stays(drain, expected, tmp_path, monkeypatch):
    verdict = verdict_with(with_fate(facts_of(f"{SENT}; {drain}", tmp_path), Fate.CONSUMED, send=1), monkeypatch)
    assert verdict.valid is expected
    assert verdict.sentences[1].kind is SentenceKind.CRASH


def test_a_large_run_says_that_it_was_not_recounted(tmp_path, monkeypatch):
    monkeypatch.setattr("checkers.checks.messages.recount_comparison.MAX_RECOUNTED", 5)
    verdict = verdict_with(facts_of(f"{SENT}; {ALL_READ}", tmp_path), monkeypatch)
    assert verdict.valid is Validity.VALID
    assert not verdict.record("C1").details["recounted"]
    assert "not-recounted" in [remark.kind for remark in verdict.remarks]


def test_an_unread_retry_queue_is_no_reason_for_an_unknown_verdict(tmp_path):
    facts = facts_of(f"{SENT}; queue %RETRY%g/broker-a/0; {HANDLED}; queue t/broker-a/0; {ALL_READ}", tmp_path)
    assert facts.drain.doubts
    assert unknown_reasons(facts, [], []) == []
