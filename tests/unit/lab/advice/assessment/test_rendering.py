"""What the screen, Markdown and the page say about an assessment, and what they keep to themselves."""

from dataclasses import replace
from pathlib import Path

import pytest

from checkers.results.result_warnings import ResultWarning, WarningKind
from lab.advice.assessment.advised_changes import Advice
from lab.advice.assessment.chosen_candidates import read_candidates
from lab.advice.assessment.rendering import render_html, render_markdown, render_text, write_page
from lab.advice.assessment.rendering.phrases import shown_row
from lab.advice.assessment.rendering.summary import condition_texts, loss_stall_and_advice_texts, verdict_text
from lab.advice.assessment.rendering.tradeoffs import tradeoff_lines
from lab.advice.assessment.result import Change, Worse, Worsening
from lab.advice.config_parsing.configuration import Location
from lab.stages.results.spread import Spread
from tests.assessments import (
    ACKS,
    FLUSH,
    LOSING,
    LUCKY,
    SAFE,
    UNDECIDED,
    UNSYNCED,
    UNTRIED,
    advised,
    assessment,
    candidate,
    cured,
    exposure,
    row_with,
)


def page_text(result):
    return render_html(result).decode().partition("</style>")[2]


every_form = pytest.mark.parametrize("render", [render_text, render_markdown, page_text])
with_background = pytest.mark.parametrize("render", [render_text, page_text])


@with_background
def test_each_form_has_the_remarks_of_the_runs_once(render):
    noted = ResultWarning(WarningKind.CAVEAT, "A setting was ignored.")
    common = ResultWarning(WarningKind.DISKS_IN_MEMORY, "The disks were in memory.")
    reworded = ResultWarning(WarningKind.ROUTE_POLL, "Routes came late.")
    single = ResultWarning(WarningKind.MACHINE, "The machine stood still.")
    rows = replace(SAFE, remarks=(noted, common, reworded)), replace(LOSING, remarks=(noted, common, single))
    result = assessment(replace(candidate(*rows), notes=(noted.text,), noted_remarks=(reworded.kind,)))
    text = " ".join(render(result).split())
    assert [text.count(warning.text) for warning in (noted, common, single, reworded)] == [1, 1, 1, 0]
    assert f"{LOSING.event}: {single.text}" in text
    assert len(result.to_json()["typed_remarks"]) == 4


@with_background
def test_each_form_has_the_rows_the_advice_and_the_limits_of_the_assessment(render):
    text = " ".join(render(assessment(advised())).split())
    for part in (
        "Kafka 4.1.0",
        "3 brokers",
        "It needs root",
        "412 of 4,020",
        "8.9–9.0 s",
        "12.2–12.4 s",
        SAFE.command,
        "conf/application.yml, line 14",
        "conf/server.properties, a new line",
        "recommends replication",
        "Worse with the advice",
        "within the noise",
        "this machine",
        "since it loads a class",
        "after an unclean election",
        "by design; seen in 4.1.0",
        "as tested in “conf”",
    ):
        assert part in text


@with_background
def test_candidates_with_different_events_stand_side_by_side(render):
    other = candidate(SAFE, name="planned", system="nats", title="NATS", version="2.15.4")
    text = render(assessment(advised(), replace(other, exposures=(exposure("nats", "nats-power"),))))
    assert "Known losses of Kafka 4.1.0" in text
    assert "Known losses of NATS 2.15.4" in text


@with_background
def test_the_events_that_were_not_picked_are_listed(render):
    assert "picked with --only" in render(assessment(candidate(SAFE), omitted_events=("power-all",)))
    assert "picked with --only" not in render(assessment(candidate(SAFE)))


@every_form
def test_the_first_lines_say_that_runs_were_simulated(render):
    real = candidate(SAFE)
    simulated = replace(real, configuration=replace(real.configuration, tables={"simulated": True}))
    assert ["were simulated" in render(assessment(each)) for each in (real, simulated)] == [False, True]


def test_only_a_valid_row_that_the_settings_promise_is_green():
    others = [LUCKY, LOSING, UNTRIED, UNDECIDED, row_with(SAFE, is_promised=None), row_with(SAFE, lost=1)]
    others += [row_with(SAFE, exceeds_downtime=True), row_with(UNTRIED, is_accepted=True, is_promised=True)]
    others.append(row_with(SAFE, producers_down_s=(30.0, None)))
    assert shown_row(SAFE).tone == "valid"
    assert "valid" not in {shown_row(row).tone for row in others}
    assert "tone-valid" not in page_text(assessment(candidate(*others)))
    assert shown_row(UNDECIDED).figures[0] == "none proven"


def test_the_verdict_names_the_candidates_that_lost_and_the_downtime_that_was_kept():
    now = candidate(LOSING, name="now")
    planned = candidate(SAFE, name="planned")
    where = "in 1 event (when the leader is cut off from the other nodes)"
    assert verdict_text(assessment(now)) == f"invalid: messages were lost {where}"
    assert verdict_text(assessment(planned, now)).endswith(f"lost by “now” {where}; “planned” lost none")
    assert verdict_text(assessment(now, candidate(row_with(LOSING, lost=0)))).endswith("; “conf” failed a check")
    three = assessment(candidate(LOSING, UNSYNCED, name="old"), now, replace(now, name="new"))
    assert verdict_text(three).endswith(f"lost by “old” in 2 events, and by “now” and “new” {where}")
    for row in (UNDECIDED, UNTRIED, row_with(LOSING, is_accepted=True)):
        assert "lost none" not in verdict_text(assessment(candidate(SAFE, row), now))
    assert verdict_text(replace(assessment(planned), downtime_s=30.0)).endswith("no stall exceeded 30 s")


def test_an_accepted_loss_is_still_told():
    result = assessment(candidate(SAFE, row_with(LOSING, is_accepted=True)))
    assert verdict_text(result) == "valid, apart from 1 accepted event"
    assert "412 messages" in loss_stall_and_advice_texts(result.candidates[0])[0]


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        ((SAFE,), "No acknowledged message was lost in the one event tried, as the settings promise."),
        (
            (SAFE, LUCKY, UNDECIDED),
            "in the 2 events with a result, but that may have been luck when the leader is killed",
        ),
        ((UNTRIED, UNDECIDED), "nothing is known about losses"),
        ((SAFE, UNSYNCED), "lost in 1 of the 2 events tried: when all nodes lose power (1,630 messages)."),
        (
            (row_with(LOSING, lost=0),),
            "No acknowledged message is proven lost, but a check failed when the leader is cut",
        ),
    ],
)
def test_the_first_sentence_claims_no_more_than_the_rows(rows, expected):
    assert expected in loss_stall_and_advice_texts(candidate(*rows))[0]


def test_a_standstill_without_an_end_is_worse_than_any_other():
    endless = row_with(SAFE, producers_down_s=(2.0, None))
    assert loss_stall_and_advice_texts(candidate(LOSING, endless))[1].startswith(
        "Producers stalled until the run ended when a"
    )


def test_a_standstill_that_ended_with_the_fault_is_not_told_as_a_recovery():
    healed = row_with(UNSYNCED, producers_down_s=(60.0, 60.0), waited_for_healing=("producers",))
    assert shown_row(healed).figures[3] == "60.0 s, until healed"
    assert loss_stall_and_advice_texts(candidate(LUCKY, healed))[1].startswith(
        "When all nodes lose power (a stall of 60.0 s), producers resume only after the fault has ended. "
        "In the other events they stalled for at most 9.3"
    )
    assert "60.0 s for a fault of 5 s)" in loss_stall_and_advice_texts(candidate(row_with(healed, fault_s=5.0)))[1]
    longest = row_with(healed, consumers_down_s=(70.0, 70.0))
    assert "Consumers stalled for at most 70.0 s" in loss_stall_and_advice_texts(candidate(LUCKY, longest))[1]


@with_background
def test_advice_that_only_an_edit_can_try_is_printed_with_that_edit(render):
    change = Change("appendonly", "yes", edit="Add it to the command of store.")
    text = " ".join(render(assessment(candidate(replace(LOSING, advice=Advice((change,)))))).split())
    assert change.edit in text
    assert "but cannot edit your files to try it" in text


@every_form
def test_an_interrupted_search_for_advice_is_not_told_as_a_failed_one(render):
    result = assessment(candidate(LOSING, replace(UNSYNCED, advice=None)), is_interrupted=True)
    assert "interrupted before it had advice" in render(result)


@pytest.mark.parametrize(
    ("advised_rows", "expected"),
    [
        ((), "The lab advises `acks=all`, but no run with all of the advice has confirmed it."),
        ((cured(LOSING), cured(UNSYNCED)), "With `acks=all`, no message was lost."),
        ((cured(LOSING), UNSYNCED), "With `acks=all`, messages were still lost when all nodes lose power."),
        ((cured(LOSING),), f"lost when {LOSING.title.lower()}; the advice is not confirmed when all nodes lose power."),
    ],
)
def test_advice_is_praised_only_as_far_as_its_table_goes(advised_rows, expected):
    assert loss_stall_and_advice_texts(candidate(LOSING, UNSYNCED, changes=(ACKS,), advised_rows=advised_rows))[
        2
    ].endswith(expected)


@pytest.mark.parametrize("text", ["<img src=x>\x1b[2J", "`<img src=x>", "a|b\n# <img src=x>"])
def test_text_from_files_stays_text(text):
    change = Change(text, text, current=text, places=(Location(Path(text), 1, text),), edit=text, vendor=text)
    row = replace(LOSING, title=text, reason=text, command=text, notes=(text,), advice=Advice((change,), text=text))
    hostile = candidate(
        row,
        name=text,
        version=text,
        changes=(change,),
        advised_rows=(row,),
        worsenings={row.event: Worsening(Worse.STALL, text)},
    )
    result = assessment(hostile, candidate(SAFE), command=text)
    assert "<img" not in page_text(result)
    assert "\x1b" not in page_text(result) + render_text(result) + render_markdown(result)
    tokens = pytest.importorskip("markdown_it").MarkdownIt().enable("table").parse(render_markdown(result))
    assert not {each.type for token in tokens for each in (token, *(token.children or ()))} & {
        "html_inline",
        "html_block",
    }


def test_files_to_forward_have_no_absolute_path_and_no_password(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    report = tmp_path / "assessment" / "runs" / "one" / "report.html"
    report.parent.mkdir(parents=True)
    report.touch()
    row = replace(
        LOSING,
        reason="cannot read /home/alice/secret-project/a.log at amqp://app:hunter2@db/, with password=hunter2",
        report=report,
        command=f"lab run {tmp_path}/assessment/plans/x.toml",
    )
    change = replace(ACKS, places=(Location(Path("/home/alice/my files/app.yml"), 3, "acks"),))
    result = assessment(
        candidate(row, changes=(change, Change("requirepass", "hunter2", current="hunter2"))),
        command="lab assess '/home/alice/my files' --set 'ssl.key.password=a hunter2'",
    )
    page = write_page(result, tmp_path / "assessment" / "page.html")
    for text in (page.read_text(), page.with_suffix(".md").read_text()):
        assert [word for word in ("alice", "hunter2", str(tmp_path), "secret-project") if word in text] == []
        assert "app.yml, line 3" in text
    for kept in ("lab run assessment/plans/x.toml", "lab open assessment/runs/one", "200 sends/s"):
        assert kept in page.read_text()


@with_background
def test_the_known_defects_are_named_with_their_fixes_and_change_no_verdict(render):
    defects = (exposure("nats", "nats-bit-flip"), exposure("nats", "nats-hidden-stream"))
    result = assessment(candidate(SAFE, known_defects=defects))
    text = " ".join(render(result).split())
    assert (text.count("Known defects: "), text.count("nats-hidden-stream (fixed in 2.15.4)")) == (1, 1)
    assert [each["first_fixed"] for each in result.to_json()["candidates"][0]["known_defects"]] == [None, "2.15.4"]
    assert result.verdict == "valid"


@with_background
def test_an_upgrade_names_the_losses_that_only_the_new_version_has(render):
    nats = candidate(SAFE, system="nats", title="NATS", version="2.12.1")
    exposures = (exposure("nats", "nats-bit-flip"), exposure("nats", "nats-catch-up", is_added_by_upgrade=True))
    text = " ".join(render(assessment(replace(nats, upgrade_to="2.15.3", exposures=exposures))).split())
    assert text.count("2.15.3 has a known loss that 2.12.1 does not have") == 1, "a flipped bit harms both"
    assert "Consider 2.14.10 instead" in text
    assert "lab run nats-catch-up" in text
    assert "Known losses of NATS 2.12.1 and 2.15.3" in text
    assert "message was lost; but the upgrade to 2.15.3 adds a known loss" in text
    assert "after one flipped bit on one node (seen in NATS 2.12.1, 2.15.3, 2.15.4)" in text


@pytest.mark.parametrize("render", [render_markdown, page_text])
def test_a_page_begins_with_the_loss_and_says_a_promise_once(render):
    text = render(assessment(candidate(LOSING, SAFE, LUCKY, replace(LUCKY, event="pause-leader"))))
    assert "Messages were lost" in text
    assert "invalid:" not in text
    assert {text.count(row.judgement.promise) for row in (LUCKY, SAFE)} == {int(render is page_text)}


def test_advice_with_a_drawback_names_the_only_event_that_needs_it():
    older = candidate(SAFE, UNSYNCED, changes=(FLUSH,), advised_rows=(SAFE, cured(UNSYNCED)))
    one = loss_stall_and_advice_texts(older)[2]
    assert "needed the change only when all nodes lose power" in one
    older = replace(older, exposures=(exposure("kafka", "kafka-power", is_remedied_by_advice=True),))
    assert "when the last in-sync replica loses power”." in loss_stall_and_advice_texts(older)[2]


def test_the_first_lines_say_how_several_events_got_worse():
    worse = dict.fromkeys((LOSING.event, UNSYNCED.event), Worsening(Worse.STALL, "sends stop"))
    result = candidate(
        LOSING, UNSYNCED, changes=(ACKS,), advised_rows=(cured(LOSING), cured(UNSYNCED)), worsenings=worse
    )
    assert loss_stall_and_advice_texts(result)[2].endswith(": sends stop (one run each).")


def test_the_first_table_has_the_standstill_that_the_advice_costs():
    rows = (row_with(LOSING, producers_down_s=(3.0, 4.0)), row_with(SAFE, producers_down_s=(1.0, 2.0)))
    stalled = row_with(cured(LOSING), producers_down_s=(53.0, 53.0), waited_for_healing=("producers",))
    table = tradeoff_lines([candidate(*rows, advised_rows=(stalled, rows[1]))])
    with_advice = f"until the fault ends in {LOSING.event}; otherwise up to 2.0 s"
    assert [line[2] for line in table] == ["up to 4.0 s", with_advice]


def test_the_first_lines_have_the_damage_and_the_share_of_the_machine():
    damaged = row_with(SAFE, verdict="invalid", findings=("a log has a gap",), processor_wait_s=9.0)
    losses, standstills, _ = loss_stall_and_advice_texts(candidate(damaged))
    assert losses.endswith("(a log has a gap).")
    assert "lack of CPUs" in standstills
    assert "lack of CPUs" not in loss_stall_and_advice_texts(candidate(SAFE))[1]


@with_background
def test_a_note_of_all_candidates_stands_once(render):
    text = render(assessment(candidate(SAFE, notes=("Of both.", "Of one.")), candidate(SAFE, notes=("Of both.",))))
    assert (text.count("Of both."), text.count("Of one.")) == (1, 1)
    assert text.index("Of one.") < text.index("For all candidates") < text.index("Of both.")


@pytest.mark.parametrize(("racks", "is_told"), [("abc", True), ("aaa", False)])
def test_the_first_lines_name_the_racks_of_kafka(tmp_path, racks, is_told):
    for number, rack in enumerate(racks):
        lines = f"process.roles=broker,controller\nnode.id={number}\nlog.dirs=/data\nbroker.rack={rack}\n"
        (tmp_path / f"server-{number}.properties").write_text(lines)
    (configuration,) = read_candidates([tmp_path], None, None, [], None)
    assert ["3 racks" in text for text in configuration.conditions] == [True] * is_told


@pytest.mark.parametrize("has_consumer", [True, False])
@pytest.mark.slow
def test_the_first_lines_say_that_java_consumers_are_assumed(tmp_path, has_consumer):
    (tmp_path / "server.properties").write_text("process.roles=broker,controller\nnode.id=1\nlog.dirs=/data\n")
    (tmp_path / "producer.properties").write_text("bootstrap.servers=kafka:9092\nacks=all\n")
    if has_consumer:
        (tmp_path / "consumer.properties").write_text("bootstrap.servers=kafka:9092\ngroup.id=orders\n")
    (configuration,) = read_candidates([tmp_path], None, None, [], None)
    assert any("librdkafka" in text for text in configuration.conditions) is not has_consumer


def test_the_first_lines_say_that_publisher_confirms_are_assumed(tmp_path):
    (tmp_path / "rabbitmq.conf").write_text("listeners.tcp.default = 5672\n")
    assumed, given = (
        read_candidates([tmp_path], None, None, settings, None, replicas=3)[0]
        for settings in ([], ["client.confirms=true"])
    )
    assert "only if your producers wait" in condition_texts(replace(candidate(SAFE), configuration=assumed))[0]
    assert not given.conditions


@every_form
def test_candidates_side_by_side_have_their_results_beside_their_latency(render):
    text = render(assessment(advised(), candidate(SAFE, name="other", latency=(Spread((7.0, 7.4)), Spread(())))))
    text = " ".join(text.split())
    assert f"a loss in {LOSING.event} and {UNSYNCED.event}; no loss in {SAFE.event}; no loss but no promise in" in text
    assert "conf with the advice" in text
    assert "7.2 ms" in text


@every_form
def test_a_comparison_without_latencies_has_no_columns_for_them_and_names_an_operator(render):
    by_hand = candidate(row_with(SAFE, operator="The lab promoted a node."), name="other")
    text = render(assessment(replace(advised(), latency_cost=None), by_hand))
    assert f"no loss in {SAFE.event}; needs an operator in 1 event" in text
    assert "send: median" not in text
    assert "Latency and throughput were not measured" in text
