"""`make forecasts`: tests the predictions of `lab audit` against real servers, on randomly generated deployments.

An "event" is a failure scenario of `lab assess`, and a "draw" is one random deployment with one such scenario.

* `deployments`: edits the files of `lab new --example` as the broker's file in `choices/` allows
* `draws`: audits such a deployment, and picks one of its scenarios
* `trials`: runs each scenario as `lab assess` does; `score`: compares, counts and reports
"""
