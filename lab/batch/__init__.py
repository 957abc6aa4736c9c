"""Runs many tests for one command, each in its own process. An interrupted batch continues from its stored results.

`loop` runs the plans of all of them. `comparison`, `partitions`, `real_search`, `bisection`, `drills`, `ci` and
`shrinking` supply plans, and `table` has the result of those that fill a table. A bisection stays outside of a user
namespace, so that it can download releases.
"""
