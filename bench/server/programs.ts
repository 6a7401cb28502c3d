// Finds the daemons and proxies of a booted machine among the processes of this one.
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { cgroupPids } from '#testing/cgroups.ts';
import type { Machine } from '#e2e/machines/machine.ts';

export interface Program {
  name: string;
  pid: number;
}

export function programsOf(machine: Machine): Program[] {
  return cgroupPids(basename(machine.dir)).flatMap((pid) => {
    const name = nameOf(pid);
    return name === undefined ? [] : [{ name, pid }];
  });
}

/** Returns the name of a daemon or proxy; undefined for other processes, and for those that have exited. */
function nameOf(pid: number): string | undefined {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split(/[\0 ]/);
    const [command = '', ...args] = words.map((word) => basename(word));
    const candidates = command === 'node' ? args : [command];
    return candidates.find((word) => /^(photoncloud-[a-z-]+|caddy|traefik|dockerd|containerd)$/.test(word));
  } catch {
    return undefined;
  }
}
