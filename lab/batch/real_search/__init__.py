"""`lab search` on real servers: looks for bugs with randomly drawn faults and workloads, and minimizes each failure.

* `examined_run`: what a search keeps of a run's folder, such as the kinds of lines that the nodes logged
* `loads`: the workloads, consumers and retries to draw from; `run_choice`: the next run; `known_defects`: what to avoid
* `coverage`, `file_coverage`: the situations, workloads and file operations that were tested
* `search_runs`: carries out runs and stores their results, from which an interrupted search continues
* `search`: tries seeds, then repeats and shrinks each finding; `findings`: groups the failed runs
* `result`: the findings and what was tried, as data; `result_text`, `result_files`: for the terminal, and as files
"""
