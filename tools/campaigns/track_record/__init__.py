"""`make track-record`: reproduces every known broker defect, then runs a control that must not show it."""
