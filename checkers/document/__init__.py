"""A small document model for the output of commands: `blocks` has its parts; `terminal`, `markdown`, `html` write them.

A command walks its result once, and builds blocks of unescaped text. The writers escape all of it, so text from a
user's files cannot become markup or control a terminal. They hide nothing: mask passwords before building the blocks.
"""
