"""From what a user names to one cluster, for `lab assess` and `lab audit`. Nothing is started or downloaded.

* `reading`: the entry point, for files, a compose file, a plan or options alone
* `user_files`: lets the reader of a system read the files of one cluster
* `clusters`: finds the clusters among the files, and unwraps manifests and dumps
"""
