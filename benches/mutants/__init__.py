"""`make mutants`: measure whether the tests notice one-line bugs in the code that decides verdicts.

The tests are collected once, and each mutant runs in a fork of that process, in which the changed function replaces
the loaded one. No source file is written. mutmut does not fit because it leaves out properties and other decorated
functions, and Cosmic Ray because it edits the checkout and starts the tests anew for each mutant.
"""
