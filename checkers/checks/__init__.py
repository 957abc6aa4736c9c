"""The checks, in one package for each subject. A check takes the facts of a run and returns a record. Its file
declares it as a `Checker`; `checkers.check_catalogue` finds these declarations, and `checkers.judging` runs them.

The file of a check is named after it. The other files hold parts of larger checks and name the check that they belong
to. A package below a subject has parts that only some runs need, and no declaration.

To add a check, write such a file in the package of its subject, and name it in
`checkers.declarations.check_names`; lab/extending.md has an example. The check for lost messages
reports what `checkers.facts.fates` has decided.
"""
