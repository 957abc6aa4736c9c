"""`lab assess`: from the files of a cluster to one table that says what it survives, and what to change.

An *event* is a failure that the lab causes, such as the kill of the leader. A *candidate* is a cluster of the user that
is assessed, and a *row* is the result of one event on one cluster. The *advice* has up to three *steps*, each a set of
changes with one goal. A *cell* is an event with one set of settings in the batch of runs; it may have several runs.

* `assess`: the course of an assessment; `request`, `chosen_*` and `event_choice`: the user's options
* `rendering`: the screen, Markdown and the page; it decides nothing
* `conclusions`: what follows from the rows; `trials`: the runs, their rows and the search for advice
* `audited_rows`: puts the findings and forecasts of `lab.audit` into rows; `patching`: writes advice as patches
* `contradictions`: whether a run has done worse than its forecast
* `cluster_variant`: a cluster with or without changed settings
* `progress`: how far the runs have come; `result`: what came of the events of `lab.events`
"""

from checkers.module_aliases import serve_paths

serve_paths(
    {
        "lab.assessment.advice": "lab.assessment.trials.advice",
        "lab.assessment.candidate_runs": "lab.assessment.trials.candidate_runs",
        "lab.assessment.latency_cost": "lab.assessment.trials.latency_cost",
        "lab.assessment.reading": "lab.discovery.reading",
        "lab.assessment.user_files": "lab.discovery.user_files",
        "lab.assessment.rows": "lab.assessment.trials.rows",
        "lab.assessment.rendering_comparison": "lab.assessment.rendering.comparison",
        "lab.assessment.rendering_known_losses": "lab.assessment.rendering.known_losses",
        "lab.assessment.rendering_markdown": "lab.assessment.rendering.markdown",
        "lab.assessment.rendering_phrases": "lab.assessment.rendering.phrases",
        "lab.assessment.rendering_privacy": "lab.assessment.rendering.privacy",
        "lab.assessment.rendering_screen": "lab.assessment.rendering.screen",
        "lab.assessment.rendering_summary": "lab.assessment.rendering.summary",
        "lab.assessment.rendering_tradeoffs": "lab.assessment.rendering.tradeoffs",
    }
)
