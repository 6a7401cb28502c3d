// Small JSON files that survive a restart.
// Guarantees: writes to one file run one after another; an unreadable file, or one with another format, counts as missing.
import { asJson, type StateFiles } from '#platform/system/state-files.ts';

export interface StateFile {
  read(): Promise<unknown>;
  write(value: object): Promise<void>;
  remove(): Promise<void>;
}

const form = 1;

export function stateFile(files: StateFiles, path: string): StateFile {
  let last: Promise<void> = Promise.resolve();
  const after = (run: () => Promise<void>): Promise<void> => {
    const next = last.then(run, run);
    last = next.catch(() => undefined);
    return next;
  };
  return {
    read: async () => {
      const found = (await files.readAs(path, asJson)) as { form?: number; value?: unknown } | null | undefined;
      return found?.form === form ? found.value : undefined;
    },
    write: (value) => after(() => files.write(path, JSON.stringify({ form, value }), 0o600)),
    remove: () => after(() => files.remove(path)),
  };
}

/** For callers without a state directory. */
export const noStateFile: StateFile = {
  read: () => Promise.resolve(undefined),
  write: () => Promise.resolve(),
  remove: () => Promise.resolve(),
};
