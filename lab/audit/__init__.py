"""Judges a cluster as its owner runs it, without a run. `lab.assessment.auditing` applies this to the events.

* `subject`: one topic with its settings and claims; `result`, `finding` and `forecast`: what is said about it
* `rules`: the ids of findings; `claim_findings`, `hazard_findings` and `deployment_findings` apply them to any system
* `measures` and `baseline`: whether a cluster promises less than another; `revisions` takes that one from git
* `report` and `sarif`: the output

RocketMQ's files also describe each single node (`lab.systems.rocketmq.deployment`). `findings` judges these nodes,
`node_findings` joins the result to the rest, `proof` lets each failure domain fail, and `rendering` writes its pages.
"""
