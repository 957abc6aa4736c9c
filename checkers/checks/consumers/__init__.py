"""Checks of consumer groups: does each one handle every message, and does it keep its committed offsets?"""
