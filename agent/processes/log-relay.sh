#!/bin/bash
# Copies lines from its input to its output, and drops them while the output blocks.

# bash reads only about 1 MB a second, and a visitor can fill a line of Caddy with as much.
max_line_bytes=4000

# `dd` makes the pipe to `cat` non-blocking, so that a write to it fails while it is full.
stdbuf -oL cut -b -"$max_line_bytes" 2>/dev/null | {
  dd oflag=nonblock count=0 status=none </dev/null
  dropped=0
  while IFS= read -r line || [[ $line ]]; do
    ((dropped > 0)) && echo "dropped $dropped log lines, because the log file did not take them" && dropped=0
    printf '%s\n' "$line" || ((++dropped))
  done
} 2>/dev/null | while ! cat 2>/dev/null; do sleep 1; done
