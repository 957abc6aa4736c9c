"""Whether the clusters of a source promise less than those of its baseline.

* `sources`: finds the baseline's clusters, and gives each its successor; `revisions` and `moves`: the same in git
* `clusters`: compares one cluster with its former self; `topics`: its topics and clients
* `code`: the changed lines of programs and build files
* `guesses`: what neither side states
* `pairing`: which of two versions' things are the same; `regressions`: the lines by which one topic promises less
* `rules`: the findings; `result`: the answer; `report`: its text
"""
