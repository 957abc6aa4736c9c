"""Small random histories, and checksums of all that the checks say about them.

The histories have several groups, queues, consumers and faults, of which single ones misbehave. Most events lie on a
coarse grid of times, so that limits are met exactly. Unlike in `tests/model`, nothing knows the right answer: a test
fails if a check crashes, or if its result differs from the one whose checksum is in `results.txt`.

    python -m tests.drawn 17        print all results for one seed; compare that with the output before your change
    python -m tests.drawn --renew   store the present results, once the differences are the intended ones

To add a seed, add a line with its number to `results.txt`, and renew.
"""
