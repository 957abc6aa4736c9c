"""`make bench-search`: gives `lab search` real servers with planted bugs, and measures which it finds and how soon.

`subjects` lists the servers, and `builds` makes them from the vendors' releases and the files in `changes`. `harms`
decides whether a run shows a bug. `searches` and `written_plans` run the lab, and `table` renders the results.
"""
