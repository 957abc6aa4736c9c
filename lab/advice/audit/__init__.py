"""`lab audit`: checks a user's broker configuration for risks of message loss and outages, without starting a server.

* `sources`: audits each cluster of what a user names; `audit`: all topics of one cluster; `judging`: one topic
* `catalogue`: all rules: those of `rules`, `forecast_losses`, `version_rules`, `unjudged_rules`, `baseline` and each
  system's own
* `rule_input` and `hazard_rule`: what the rules check, and parts that they share
* `measures`: a topic's guarantees as comparable numbers; `shared_fixes`: whether a fix harms other topics
* `library_clients` and `declared_topics`: what client libraries and source code change in a result
* `result`: what is said about a cluster; `accepting`: what --accept tolerates; `report` and `sarif`: the output
* `baseline`: whether clusters guarantee less than they did
* `proof`: lets each failure domain of a RocketMQ cluster fail

A *finding* is an error, a warning or a note, as a linter gives them. A *forecast* is the predicted outcome of one
failure scenario (*event*). A *subject* is one topic with the settings of its cluster and its clients. An *unjudged
item* is something that the audit could not check. A finding is *folded* if the screen only counts or names it, and
--all shows it in full.

A topic is judged with and without the defaults of its client libraries, so that these hide no other finding. A saved
topology or a running cluster is turned into files first, so it gets the same rules.
"""
