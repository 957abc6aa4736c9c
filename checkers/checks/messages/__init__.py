"""Checks of message loss: is every acknowledged message still there, and none that was never sent or committed?"""
