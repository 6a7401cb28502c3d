// For tests: processes that share the file of their kills.
import { Kills } from '#loop/kills.ts';
import type { Clock } from '#platform/ports.ts';
import { silentLog } from '#platform/silent-log.ts';

/** Returns a function that starts the next process. The previous one can no longer write then. */
export function memoryDisk(clock: Clock): () => Promise<Kills> {
  const disk: { text?: string; writer?: object } = {};
  return () => {
    const file = {
      read: async () => disk.text,
      write: async (text: string) => {
        if (disk.writer === file) disk.text = text;
      },
    };
    disk.writer = file;
    return Kills.load({ clock, log: silentLog }, file);
  };
}

/** Resolves once work has begun that never ends. */
export function killDuring(kills: Kills, name: string): Promise<void> {
  return new Promise((begun) => void kills.during([name], () => new Promise(() => begun())));
}
