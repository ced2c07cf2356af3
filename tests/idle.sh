#!/bin/sh
# idle.sh COMMAND...: runs it so that any other process that wakes takes the processor from it at once. With a niceness alone it would finish
# its time slice, in which the rank of a node for an address passes.

# The scheduling policy counts only within a cgroup, and the test cluster has its own. test.sh makes this one where it can.
[ -z "${IDLE_CGROUP:-}" ] || echo 0 >"$IDLE_CGROUP/cgroup.procs"
exec chrt --idle 0 "$@"
