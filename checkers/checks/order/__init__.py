"""Checks of ordering: do all clients see the messages in one order, and does it agree with real time?"""
