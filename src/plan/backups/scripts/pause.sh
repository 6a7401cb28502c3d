#!/bin/sh -e
# Lets a dump fix its point in time during the pause of a stack, and read its rows after it (ADR 68).
#
# The script signals each of the three steps below with a null byte, which the name of no database has. A dump program
# writes its first data only after its transaction has begun, so a file that is not empty has its point in time.

# Input: whether a pause follows, and the names of the stack's databases, one in each line. No name means all.
: "${has_pause?}" "${paused_databases?}"

signal() { [ -z "$has_pause" ] || printf '\000'; }

# Step 1: reports that the dump is ready, and waits for a line of input. That arrives once the stack is paused.
await_pause() {
  signal
  [ -z "$has_pause" ] || read -r _
}

# Step 2: reports that each database of the stack has its point in time.
end_pause() { signal; }

# Step 3: reports that each of these databases is dumped as of that point, unless it is left out.
confirm_instant() { signal; }

# needs_pause NAME: checks whether a database must be from the instant of a pause.
needs_pause() {
  [ "$has_pause" ] || return 1
  [ -z "$paused_databases" ] || printf '%s\n' "$paused_databases" | grep -qaxF -e "$1"
}

is_running() { kill -0 "$1" 2>/dev/null; }

# await_data FILE JOB: waits until a file is not empty, or the job that writes it has ended.
await_data() { while [ ! -s "$1" ] && is_running "$2"; do sleep 0.02; done; }
