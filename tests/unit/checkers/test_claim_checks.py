"""Whatever a system can promise has a check that also runs on real servers."""

import pytest

from checkers.check_catalogue import CHECKERS
from checkers.checks.claim_checks import CHECKED_CLAIMS
from checkers.declarations.check_names import CheckCode
from checkers.declarations.claims import Abilities, Claims

DESCRIPTIONS = """by abilities replicas replication_port storing_roles consuming_removes pops_singly retention_setting
    spreads_leaders assigns_partitions leads_after_restart replaces_former_store outlook vendor reports_terms
    acknowledgements_name_node acknowledgements_name_term has_name_servers reads_wait_for_messages dumps_logs
    ready_when_answering stores_need_evidence"""
"""How the system is built, and what it reports."""
WEAKNESSES = """restarted_need_leader may_split followers_restart_empty lag_s periodic_copy ephemeral escape_setting
    groups_expire repairs rerouting_s start_needs_last_node topic_copy_s untried_faults operated_faults caveats
    differences return_procedure weak_answer_s rerouting_setting route_expiry_s"""
"""What the system warns of, or how long it may wait."""
ADVICE = "edits vendor_advice needed_releases restart_hazards"
"""So is each member whose name begins with `to_`."""
MEMBERS = (*Claims.__struct_fields__, *Abilities.__struct_fields__)
MEANINGS = {checker.name: checker.findings for checker in CHECKERS}


def test_each_claim_has_a_check_or_promises_nothing():
    without_promise = f"{DESCRIPTIONS} {WEAKNESSES} {ADVICE}".split()
    checked = [member for claim in CHECKED_CLAIMS for member in claim.members]
    assert sorted(checked + without_promise) == sorted(name for name in MEMBERS if not name.startswith("to_"))


@pytest.mark.parametrize("claim", CHECKED_CLAIMS, ids=lambda claim: claim.members[0])
def test_a_broken_claim_is_a_violation_without_a_simulation(claim):
    assert claim.findings
    assert CheckCode.INVARIANTS_HOLD not in claim.findings
    for check, findings in claim.findings.items():
        assert findings
        assert not any(MEANINGS[check][finding].startswith(("Note", "Undecided")) for finding in findings)
