// The order in which the kernel kills processes if a machine runs out of memory (ADR 47).

/**
 * The `oom_score_adj` with which apps, and helpers that work on their data, start. The daemons have 0 or less. Only a
 * positive value can be set on every machine.
 */
export const initialOomScore = 750;

/** The lowest score of an app. The kernel may add nothing to it: the largest process can end before the next census. */
export const minOomScore = 250;

/**
 * The command after it is killed before the daemon that starts it, whose score it would otherwise inherit. Unlike with
 * `choom`, it also runs if the machine enforces a higher score.
 */
export const killedFirst = [
  '/bin/sh',
  '-c',
  `echo ${initialOomScore} 2>/dev/null >/proc/self/oom_score_adj; exec "$@"`,
  'sh',
];
