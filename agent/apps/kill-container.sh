#!/bin/sh
# Kills all processes of a container without its engine, which may hang. It finds them by the name of their cgroup.

# Input: the id of the container.
id=$1

# Podman's monitor has the id in its cgroup too, and must save the exit code.
grep -lsE "/(docker-|libpod-)?$id" /proc/[0-9]*/cgroup | while IFS=/ read -r _ _ pid _; do
  kill -s KILL "$pid" && echo "killed process $pid of container $id: the agent has not renewed its fence"
done
