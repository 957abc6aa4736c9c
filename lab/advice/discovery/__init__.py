"""Finds the broker clusters in the folder, file or pipe given to `lab audit` or `lab assess`, without contacting any.

* `reading`: the entry point, for files, a compose file, a plan or options alone; `preview`: what a dry run prints
* `applied_options`: applies the options to a cluster; `refusals`: why a source gives none
* `user_files`: finds the clusters of a source; `users_cluster`: lets the reader of a system read one of them
* `versions`: which release a cluster runs; `releases`: replaces that release if it is not available
* `choice`: picks the cluster, or lists them all; `native_choice`: that of native files, beside other forms
* `unjudged`: what concerns a cluster and is not judged; `unread_files`: why each other file was not read
* `applications`: the libraries and the source code of the clients
* `clusters`: finds the clusters (`found`) among the files. `pieces` unwraps manifests and dumps, `native_files` and
  `server_groups` sort the other files, and `joining` puts the parts of one cluster together
* `unread_forms`: templates and Terraform, and with `helm` and `kustomize` all else that must be rendered or dumped
* `layout`: what the names of folders tell about environments and nodes
* `listing`: the files of a folder, or standard input

A *source* is the folder, file or pipe that the user names. A *native* file is one that a broker or its client reads
itself, such as server.properties. To *unwrap* a manifest, a compose file or a dump is to make native files of it. An
*unread form* describes servers, but must be rendered or dumped first, as a Helm chart must.
"""
