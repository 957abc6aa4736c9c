"""Small random histories, and what each check finds in them.

The histories have several groups, queues, consumers and faults, of which single ones misbehave. Most events lie on a
coarse grid of times, so that limits are met exactly. Unlike in `tests/model`, nothing knows the right answer: a test
fails if a check crashes, or if its validity or its numbers of findings differ from those in `results/CHECK.txt`.

    python -m tests.drawn 17        print the whole verdict for one seed
    python -m tests.drawn --renew   store the present results; `git diff` then shows what has changed

To add a seed, add a line with its number to `results/verdict.txt`, and renew.
"""
