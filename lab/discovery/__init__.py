"""From what a user names to its clusters, for `lab assess` and `lab audit`. No cluster is started or contacted.

* `reading`: the entry point, for files, a compose file, a plan or options alone; `preview`: what a dry run prints
* `applied_options`: lays the options over a cluster; `refusals`: why a source gives none
* `user_files`: lets the reader of a system read the files of one cluster; `versions`: which release that runs
* `choice`: picks the cluster, or lists them all; `native_choice`: that of native files, beside other forms
* `omissions`: what concerns a cluster and is not judged
* `applications`: the libraries and the source code of the clients
* `clusters`: finds the clusters (`found`) among the files. `pieces` unwraps manifests and dumps, `native_files` and
  `server_groups` sort the other files, and `joining` puts the parts of one cluster together
* `unread_forms`: templates and Terraform, and with `helm` and `kustomize` all else that must be rendered or dumped
* `layout`: what the names of folders tell about environments and nodes
* `listing`: the files of a folder, or standard input
"""
