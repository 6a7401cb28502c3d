// Small JSON files that survive a restart.
// Guarantees: writes to one file run one after another; an unreadable file, or one with another format, counts as
// missing.
import { asJson, type StateFiles } from '#platform/system/state-files.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';

export interface StateFile {
  read(): Promise<unknown>;
  write(value: object): Promise<void>;
  remove(): Promise<void>;
}

const form = 1;

export function stateFile(files: StateFiles, path: string): StateFile {
  const turns = new KeyedMutex();
  return {
    read: async () => {
      const found = (await files.readAs(path, asJson)) as { form?: number; value?: unknown } | null | undefined;
      return found?.form === form ? found.value : undefined;
    },
    write: (value) => turns.take(path, () => files.write(path, JSON.stringify({ form, value }), 0o600)),
    remove: () => turns.take(path, () => files.remove(path)),
  };
}

/** For callers without a state directory. */
export const noStateFile: StateFile = {
  read: () => Promise.resolve(undefined),
  write: () => Promise.resolve(),
  remove: () => Promise.resolve(),
};
