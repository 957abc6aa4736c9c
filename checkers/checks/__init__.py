"""The checks that judge a run, such as "no acknowledged message is lost", in one package for each subject.

A check takes `Facts` (the run's history, with what has been derived from it) and returns a `Record`: valid, invalid or
unknown, with the anomalies that it found. Such a *finding* is a *violation* if it proves a broken guarantee,
*undecided* if the evidence is inconclusive, and otherwise a *note*. An *exemption* is a reason, backed by evidence, not
to count a finding as a violation. A *group* is a set of replicas with one leader.

A check's file declares it as a `Checker`; `checkers.check_catalogue` finds these declarations, and `checkers.judging`
runs them.

The file of a check is named after it. The other files hold parts of larger checks and name the check that they belong
to. A package below a subject has parts that only some runs need, and no declaration.

To add a check, write such a file in the package of its subject, and name it in
`checkers.declarations.check_names`; lab/extending.md has an example. The check for lost messages
reports what `checkers.facts.fates` has decided.
"""
