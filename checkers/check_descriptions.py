"""Says for each check which question it asks and when it runs, and what each of its findings means.

`lab show CHECK` prints the meaning of a finding above its examples, and `make reference` writes all of it into
docs/reference/checks.md. A finding is a violation unless its text begins with "Note" or "Undecided". Names in braces in
the meaning of a finding stand for the system's own `Words`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import asdict

from checkers.check_names import name_of
from checkers.words import Words


@dataclass(frozen=True, slots=True)
class Description:
    """What one check asks, in which runs, and the meaning of each finding by its name."""

    question: str
    runs: str
    findings: Mapping[str, str] = field(default_factory=dict)


GENERAL_WORDS: Final = Words()
_LEAK: Final = "with the number of operations."

DESCRIPTIONS: Final[Mapping[str, Description]] = {
    "history-sound": Description(
        "Is the history complete, and did enough happen to judge the run?",
        "always",
        {
            "broken-history": "Undecided: events are missing, out of order, unknown, or from another run.",
            "insufficient-activity": "Undecided: the run did not reach one of the gates in `[judge.gates]`.",
        },
    ),
    "faults-proven": Description(
        "Did every fault and every healing have its effect?",
        "always",
        {
            "unproven-injection": "Undecided: the probes contradict the fault, or never confirmed it; or a command "
            "did not end as expected.",
            "unproven-heal": "Undecided: the probes contradict the healing, or never confirmed it.",
            "unhealed": "Undecided: the fault never ended.",
            "unfinished-roll": "A roll stopped before it had restarted all its nodes.",
            "stores-not-aged": "Undecided: the stores were not seen to age as the plan says; a note in a search.",
            "missing-fault": "Undecided: the plan has a fault that was never injected, or all were skipped.",
            "skipped-fault": "A note: a fault had no target, no moment or no effect, and the plan allows that.",
            "no-target": "Undecided: the fault hit no node or host of this run.",
            "no-effect": "Undecided: a killed, paused or cut-off node went on answering, a store had no messages, "
            "the faults of consumers hit none that had got a message, or no client gave up a request during a hold.",
            "nothing-at-risk": "Undecided: each fault of a broker met an empty queue, no replica or no send.",
            "hidden-by-command": "Undecided: a command was allowed to remove messages that an earlier fault may have "
            "cost.",
            "unknown-injection": "Undecided: a fault was healed whose injection is not in the history.",
        },
    ),
    "acknowledged-survive": Description(
        "Is every acknowledged message there, and no message that was never sent?",
        "always",
        {
            "lost": "An acknowledged message is gone, and no reader ever saw it.",
            "vanished": "An acknowledged message was delivered, and is gone from the log in the end.",
            "unexpected": "A message was delivered that nobody sent, or its body is unreadable.",
            "damaged": "A message was delivered with another body than was sent.",
            "revived": "A message was delivered although its send had certainly failed.",
            "duplicated": "A message that was sent once is stored at two {position}s.",
            "unstable-drain": "Two reads of one {queue} differ although the load had stopped.",
            "undecidable": "Undecided: the drain of one {queue} did not keep its rules, so absence proves nothing.",
            "lost-weak": "Note: a message is gone that had a weaker answer than an acknowledgement.",
            "lost-weak-undecided": "Note: such a message is missing in some {queue} whose drain proves nothing.",
            "retry-duplicate": "Note: a message that the client sent several times is stored more than once.",
            "recovered": "Note: a message whose send had an unknown outcome is there.",
        },
    ),
    "set-keeps-elements": Description(
        "Does the last read of a set show what was added?", "if the history has `add`; the model `set` judges"
    ),
    "set-elements-stay": Description(
        "Does an element that was seen once stay?", "if the history has `add`; the model `set-full` judges"
    ),
    "first-in-first-out": Description(
        "Does each consumer get messages in the order in which they were acknowledged?",
        "if a consumer read a queue from its beginning",
        {
            "fresh": "A message was taken before it was sent, or was never sent.",
            "order": "A message was taken while one that was acknowledged before its send was still in the {queue}.",
        },
    ),
    "log-follows-time": Description(
        "Does the order of the log agree with real time?",
        "required",
        {
            "order": "A message is stored after one whose send began after its own acknowledgement.",
            "unreliable-offsets": "Undecided: the {position}s of the {queue} contradict each other.",
        },
    ),
    "read-as-written": Description(
        "Do all readers see one log for each queue, in order?",
        "required",
        {
            "inconsistent-offsets": "Two messages have one {position}; a note if an unacknowledged one was replaced.",
            "duplicate": "One message has several {position}s.",
            "wrong-position": "A message is stored once, at another {position} than its acknowledgement named.",
            "cross-queue": "A message stands in another {queue} than it was sent to.",
            "lost-write": "Readers went past the {position} of an acknowledged message, and none saw the message.",
            "hole": "A batch skips some {position} at which nobody ever saw a message.",
            "int-poll-skip": "Messages are left out inside one batch.",
            "int-nonmonotonic-poll": "The {position}s go back inside one batch.",
            "poll-skip": "Messages are left out between two batches; a note for a reader that subscribed.",
            "nonmonotonic-poll": "The {position}s go back between two batches; a note for a reader that subscribed.",
            "nonmonotonic-send": "A later send of a process has a lower {position}.",
            "int-nonmonotonic-send": "A later message of one batch has a lower {position}.",
            "G1a": "A message was read although its send had certainly failed.",
            "future-read": "A message was read before it was sent.",
            "unseen": "Undecided: an acknowledged message was never read, and the drain proves nothing.",
            "lost-write-weak": "Note: readers went past a message that had a weaker answer.",
            "retry-duplicate": "Note: a message that the client sent several times has several {position}s.",
            "int-send-skip": "Note: other messages lie between those of one batch.",
            "consume-count": "Note: a consumer group handled messages more than once.",
        },
    ),
    "replicas-agree": Description(
        "Do all replicas hold the same log, with every acknowledged message?",
        "required",
        {
            "committed-divergence": "Two replicas differ below the commit position.",
            "matching-violation": "Two replicas have different records at the same position and term.",
            "prefix-violation": "Two logs agree in a record and differ before it.",
            "commit-beyond-end": "A commit position lies beyond the end of the log.",
            "truncated-commit": "Committed records are gone, or a later term replaced them.",
            "hole": "A log has a gap.",
            "bad-checksum": "A record does not match its checksum.",
            "term-table-mismatch": "A replica's table of terms contradicts its log or another replica.",
            "unreconciled-tail": "The ends of logs differ after the recovery; a note if a replica only lags.",
            "different-content": "Two replicas list different messages; undecided if they had not become equal.",
            "index-mismatch": "A replica's index of a queue is wrong, so readers of that replica may miss messages.",
            "ack-before-record": "A message was acknowledged in a term before that of its record.",
            "under-replicated": "A message is on fewer replicas than its acknowledgement promised.",
            "stranded": "An acknowledged message is in a replica's log, but no reader can get it.",
        },
    ),
    "one-leader-per-term": Description(
        "Does each term have one leader, and does a deposed leader stop acknowledging?",
        "required where groups elect one leader for each term: RocketMQ's modes `dledger` and `controller`",
        {
            "two-leaders-one-term": "Two nodes led the same term.",
            "term-regression": "A node that kept its store reports an older term than before.",
            "double-vote": "A node voted twice in one term.",
            "forgotten-vote": "A node that had voted says in the same term that it has not.",
            "stale-ack": "A leader acknowledged a send that began after a later term had acknowledged one.",
            "impossible-ack": "A node acknowledged a send while it could not reach enough replicas.",
            "stale-ack-weak": "Note: a deposed leader gave a weaker answer.",
            "impossible-ack-weak": "Note: the in-sync set may have shrunk to the {leader} while the send waited.",
        },
    ),
    "positions-go-forward": Description(
        "Do the term, the commit position and the ends of queues only grow?",
        "required in RocketMQ's mode `dledger`",
        {
            "commit-decrease": "The commit position of a running node went back.",
            "term-decrease": "The term of a running node went back.",
            "begin-decrease": "The beginning of the log of a running node went back.",
            "queue-max-decrease": "The end of a queue went back on a running node.",
            "queue-min-decrease": "The beginning of a queue went back on a running node.",
            "commit-beyond-end": "A node reports a commit position beyond the end of its log.",
            "durable-beyond-end": "A node reports a synced position beyond the end of its log.",
            "begin-beyond-end": "A node reports a log that begins beyond its end.",
            "queue-rollback": "A leader shows a queue shorter than it was acknowledged or shown before.",
        },
    ),
    "acknowledgement-levels-hold": Description(
        "Did the cluster keep what its settings promise, given the copies that the faults destroyed?",
        "every run; required except in RocketMQ's mode `master-slave`",
        {
            "lost-promised": "A message is lost although the settings promise that it survives these faults.",
            "promised-undecided": "Undecided: such a message is missing in some {queue} whose drain proves nothing.",
            "lost-weak": "Note: a message is lost that the settings do not protect from these faults.",
        },
    ),
    "consumer-offsets-kept": Description(
        "Does a consumer group find its committed offsets again?",
        "if offsets were fetched",
        {
            "rollback": "A fetch returned less than an earlier commit; a note if a fault may roll commits back.",
            "vanished": "A fetch returned no offset, or 0, after a commit.",
            "from-nowhere": "A fetch returned an offset that nobody committed.",
            "lowered-to-end": "Note: a commit lay beyond the end of a queue that lost its tail, and was lowered.",
            "beyond-end": "A fetch returned an offset beyond the end of the queue.",
            "before-begin": "Note: a fetch returned an offset before the beginning of the queue.",
        },
    ),
    "no-dirty-reads": Description(
        "Is every message that was read still in the log in the end?",
        "every run; required except in RocketMQ's mode `master-slave`",
        {
            "dirty-read": "The final log has another message at the {position} that a reader saw.",
            "vanished-read": "The final log has no message at the {position} that a reader saw.",
            "unacked-dirty-read": "A reader saw an unacknowledged message that was replaced; a note after a promotion "
            "or a lost store, and after any fault if a system file does not claim `reads_committed`.",
            "unacked-vanished-read": "A reader saw an unacknowledged message that is gone; a note in the same cases.",
        },
    ),
    "registers-linearizable": Description(
        "Is each register linearizable?", "if the history has registers; the model `cas-register` judges"
    ),
    "recovery-time": Description(
        "For how long after each fault was no send acknowledged (RTO)?",
        "every run",
        {"rto-exceeded": "The time is longer than the bound `rto_s` or `consumer_rto_s`."},
    ),
    "progress-with-quorum": Description(
        "Does a group serve whenever the nodes that a send needs are connected?",
        "required in RocketMQ's mode `dledger`, and where a system file says how long a stall may last",
        {
            "stall": "The group acknowledged or delivered nothing although it had a quorum for the grace period.",
            "never-recovered": "The group did not become ready, or never served again, after all faults were healed.",
        },
    ),
    "loss-per-fault": Description(
        "How many messages did each fault destroy, and how old were they (RPO)?",
        "required",
        {"rpo-exceeded": "The loss is larger than the bound `rpo_count`, `rpo_s` or `lost_weak`."},
    ),
    "latency": Description(
        "How long do sends and deliveries take?",
        "every run",
        {"latency-exceeded": "A quantile is above the bound `send_ms` or `delivery_ms` of the history."},
    ),
    "routes-lead-to-leaders": Description(
        "Do name servers direct clients to the leader that serves?",
        "if routes were recorded",
        {
            "stale-route": "A route names an earlier leader for longer than registration may take.",
            "missing-topic": "A name server has no route for a topic that a leader serves.",
            "wrong-queues": "A route has the wrong number of queues.",
            "disagreement": "Two name servers differ for longer than registration may take.",
            "unregistered-leader": "No name server lists a leader that serves.",
            "route-regression": "A running name server directed clients back to an earlier leader.",
            "route-to-dead": "A killed broker is listed for longer than its registration may last.",
            "flapping": "Note: a route changed back and forth.",
        },
    ),
    "processes-healthy": Description(
        "Did a node exit by itself, fail to start again, lose a topic in a crash, or log a forbidden line?",
        "required",
        {
            "failed-start": "A node that had run was started again, and exited or did not answer.",
            "vanished-topic": "After a crash, a node lacked the topic that it had had.",
            "vanished-group": "After a crash, a node or the cluster lacked the consumer group that it had had.",
            "unexpected-exit": "A node exited although no fault killed it.",
            "log-pattern": "A node logged a known line, such as a stack trace; the line decides the severity.",
            "supervised-exit": "Note: a node that a supervisor restarts exited during or shortly after a fault.",
            "exit-after-command": "Note: a node shut down in order during or shortly after an operator's command.",
            "exit-of-a-hurt-node": "Note: a node exited while its disk failed, its log was damaged or it starved.",
        },
    ),
    "programs-go-on": Description(
        "Did your own programs go on after the faults, and handle every message?",
        "in runs with your own programs",
        {
            "lost": "Beside the lab's own load: a topic lacks keys that programs have acknowledged.",
            "never-handled": "Consumers went on with later messages, and never handled these.",
            "still-pending": "Undecided: messages were not handled, and the brokers may still deliver them.",
            "standby-consumer": "Note: a consumer has handled nothing since its start, and the others every key.",
            "nothing-at-risk": "A fault put no message at risk. Undecided if that holds for all faults of brokers.",
            "idle-consumer": "One of several consumers handled nothing after the last fault, so it may hang.",
            "stored-twice": "Several messages have one key; a note unless `--once stored` is given.",
            "handled-twice": "A key was handled several times; a note unless `--once handled` is given.",
            "standstill": "Undecided: a producer that still ran, or consumers that had work, did not go on in time.",
            "weak-acknowledgement": "Note: a program's connections show that it can lose messages, as with `acks=1`.",
            "restarted": "Note: a program exited, and `--restart` started it again.",
            "unproven": "Undecided: a program failed, or a fault or a read is not proven.",
        },
    ),
    "invariants-hold": Description(
        "Do the brokers' packets and positions agree with their disks at every step?",
        "in simulated runs",
        {
            "acknowledged-too-early": "A send was acknowledged before it was on the disks that were promised.",
            "false-sync": "A broker counts more of its log as synced than its disk would keep.",
            "readable-too-early": "Consumers may read what is not committed, or not synced as promised.",
            "vote-not-synced": "A term or a vote left a member before it was on its disk.",
            "vote-forgotten": "A member started without a term or a vote that it had told others.",
            "two-votes": "A member voted for two candidates in one term.",
            "vote-for-older-log": "A vote went to an older log than the voter's, or a candidate overstated its log.",
            "two-leaders": "Two members led one term.",
            "leader-without-majority": "A member led without the votes of a majority.",
            "leader-lacks-committed": "A leader lacks a record that was committed in an earlier term.",
            "false-acknowledgement": "A follower acknowledged what is not on its disk, or not in its leader's log.",
            "commit-without-majority": "A member committed what no majority had acknowledged in that term.",
            "old-term-committed": "A leader committed by counting the copies of a record of an earlier term.",
            "committed-changed": "Two different logs were committed, or a commit went back or beyond the log.",
            "logs-differ": "Two logs have the same record behind different ones.",
            "needless-truncation": "A member cut off a record that its leader has.",
            "unsafe-membership-change": "A leader changed the members too early, or by more than one voter.",
            "wrong-membership": "A member counts other voters than its log names.",
            "joined-too-early": "A member with a new disk votes as a full member before it holds what was committed.",
            "synced-record-lost": "A recovery dropped a record that was synced.",
            "cut-record-returns": "A record that was cut off is back after a crash.",
            "recovery-fails": "A broker could not start after a trial crash.",
            "index-differs": "A consume queue or the key index does not match the log.",
            "suspended": "Note: a fault went beyond the group's promise, so that it was not checked from then on.",
        },
    ),
    "monitoring-notices": Description(
        "Does the monitoring report each fault, and nothing else?",
        "with `[monitor]` or the bound `detect_s`; without that bound all findings are notes",
        {
            "unnoticed": "No alert began during the fault or within 15 s after its healing.",
            "noticed-late": "The alert came later than the bound `detect_s`.",
            "without-cause": "An alert began although no fault explains it.",
            "monitor-failed": "Undecided: the monitoring command itself could not run.",
            "monitor-unheard": "Note: the command printed something that may have been meant as an alarm.",
        },
    ),
    "nodes-stay-steady": Description(
        "Do nodes keep their size and speed, and are they as fast as their peers?",
        "if nodes were sampled; with faults, and on other nodes than ours, all findings are notes",
        {
            "memory-growth": f"The memory of a node grows {_LEAK}",
            "file-growth": f"The open files of a node grow {_LEAK}",
            "thread-growth": f"The threads of a node grow {_LEAK}",
            "request-growth": f"The requests that wait in a node grow {_LEAK}",
            "cost-growth": f"The CPU time of an operation grows {_LEAK}",
            "latency-growth": f"The response time of a node grows {_LEAK}",
            "slower": "A node answers, or copies the log, at least four times more slowly than its peers.",
            "unanswered": "Requests timed out while the same node answered other clients.",
            "held-back": "A reader that had read everything got the next message half a second late or later.",
        },
    ),
    "transactions-hold": Description(
        "Is every committed transaction delivered, and no other one?",
        "with the workloads `transactions` and `pipeline`",
        {
            "committed-lost": "A transaction was committed, and its message is not in the topic.",
            "rolled-back-visible": "A transaction was rolled back, and its message is in the topic.",
            "torn": "Only a part of a transaction is in the topic; a note if its outcome is unknown, and the system "
            "does not promise atomic transactions.",
            "processed-twice": "The topic has several outputs for one input of a pipeline.",
            "never-processed": "A pipeline has committed its progress past an input that has no output in the topic.",
            "begin-failed": "Note: a transactor could not be made, or could not read its inputs.",
            "end-failed": "Note: a call of `commit()` or `rollback()` failed.",
        },
    ),
    "received-until-acknowledged": Description(
        "Is each message redelivered until it is acknowledged, and to one consumer at a time?",
        "with gRPC consumers",
        {
            "never-received": "A message is in its topic, and no consumer received it.",
            "not-redelivered": "A message was neither acknowledged nor redelivered.",
            "never-sent": "A consumer received a message that nobody sent, that is damaged, or that was rolled back.",
            "too-early": "A delayed message came more than a second before its time.",
            "too-late": "A delayed message came later after its time than the bound `timer_lateness_s` allows.",
            "overlap": "A message was redelivered while it was invisible; a note after a fault or an election.",
            "overtook": "An ordered message came before its predecessor was acknowledged; a note around a fault.",
            "acknowledged-again": "Note: a message was redelivered after its acknowledgement.",
            "ack-failed": "Note: a call of `ack()` failed.",
        },
    ),
    "delivery": Description(
        "Does each consumer group get every acknowledged message?",
        "every run; required with consumer groups",
        {
            "skipped": "The group caught up, and the message was neither handled nor is it a retry or dead letter. "
            "It may have expired by a limit of the topic; the finding then names that limit.",
            "unfinished": "A consumer had received the message and was killed before it had handled it; the message "
            "was never redelivered. Up to the bound `never_handled`, this and `skipped` are notes.",
            "redelivered-exceeded": "More messages were redelivered than the bound `redelivered` allows.",
            "perhaps-handled": "Note: a handler got the message and did not report the outcome. The run is unknown if "
            "the plan sets `load.handling`.",
        },
    ),
}
"""The description of each check by its name."""


def meaning_of(check: str, finding: str, words: Words = GENERAL_WORDS) -> str:
    """Return what a finding of a check (its name or code) means; empty for a check or finding that is not listed."""
    description = DESCRIPTIONS.get(name_of(check))
    return "" if description is None else description.findings.get(finding, "").format(**asdict(words))
