"""Validates and completes a test plan before anything is started. The checks of a history are in `checkers`.

`checks` lists all validations; `checked_plan` applies them and returns a `CheckedPlan`.
"""
