"""Turns a run's history into a verdict: chooses the checks, runs them, and combines their results."""
