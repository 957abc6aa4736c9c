"""Renders the report of a test run or of a checked history: as an HTML page, and as text for a terminal."""
