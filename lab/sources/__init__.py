"""From what a user names to one cluster, for `lab assess` and `lab audit`. No cluster is started or contacted.

* `reading`: the entry point, for files, a compose file, a plan or options alone; `preview`: what a dry run prints
* `user_files`: lets the reader of a system read the files of one cluster; `versions`: which release that runs
* `choice`: picks the cluster, or lists them all
* `clusters`: finds the clusters among the files, and unwraps manifests and dumps
* `unread_forms`: templates and Terraform, and with `helm` and `kustomize` all else that must be rendered or dumped
* `layout`: what the names of folders tell about environments and nodes
* `listing`: the files of a folder, or standard input
"""
