#!/bin/sh
# Compiles one of the programs against a release of Apache RocketMQ, and runs it.
#
#     sh run.sh PROGRAM FOLDER_OF_JARS [ARGUMENT...]
#
# A broker's replication port listens on all addresses, and no setting changes that. So the program gets a network
# namespace that has only loopback. Its mounts are private, too.
#
# The exit code is 1 if acknowledged messages were lost, 0 if none were, and 2 if the run proves neither.
set -u
here=$(dirname "$0")
if [ $# -lt 2 ] || [ ! -f "$here/$1.java" ] || [ ! -d "$2" ]; then
    echo "usage: sh run.sh LoneMaster|SlaveAhead|ProgressAhead|UncommittedEntries|FullDisk FOLDER_OF_JARS [ARGUMENT...]" >&2
    exit 2
fi
program=$1
jars=$(realpath "$2")
shift 2

namespaces="--net --mount --uts"
[ "$(id -u)" = 0 ] || namespaces="--map-root-user $namespaces"
unshare $namespaces true || exit 2

classes=$(mktemp -d) || exit 2
trap 'rm -rf "$classes"' EXIT
trap 'exit 2' HUP INT TERM
javac -proc:none -cp "$jars/*" -sourcepath "$here" -d "$classes" "$here/$program.java" || exit 2

PATH=$PATH:/usr/sbin:/sbin unshare $namespaces sh -c 'ip link set lo up && hostname localhost && exec "$@"; exit 2' sh \
    java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.io.tmpdir="${TMPDIR:-/tmp}" -cp "$classes:$jars/*" \
    "$program" "$jars" "$@" &
pid=$!
trap 'kill "$pid"; wait "$pid"; exit 2' HUP INT TERM
wait "$pid"
