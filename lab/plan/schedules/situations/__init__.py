"""Scripted fault scenarios that `lab search` tries on purpose, such as restarting a stale replica first. Pure.

The code and the output call such a scenario a "situation", and one execution of its faults an "episode". `catalogue`
declares each one with its faults (the modules `*_steps`) and with the test of whether it occurred (`evidence`, which
reads a `timeline`). `plans` puts them into the runs of a search.
"""
