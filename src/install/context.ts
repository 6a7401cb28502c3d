// What the installer gets from the program that runs it. Results are returned; only questions and progress use the
// terminal.
import type { NewStorage } from '#plan/backups/targets.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import type { Wait } from '#ops/store/wait-rows.ts';
import type { Terminal } from '#platform/terminal.ts';
import type { FormatExceptions } from '#store/format-guard.ts';
import type { StoreOptions } from '#store/options.ts';

/** An operator's direct access to the store of one cluster. */
export interface InstallContext extends SecretsContext {
  endpoints: readonly string[];
  /** Endpoints and credentials of the store. */
  connection: StoreOptions;
  terminal: Terminal;
  /** Returns the same context over another connection. The caller must close its `audit` and `store`. */
  over(connection: StoreOptions, exceptions?: FormatExceptions): InstallContext;
  /** The current configuration file, or the default path if there is none. */
  configFile: string;
  /** Saves the store's endpoints that the controllers report, for later commands. */
  learnEndpoints?(context: InstallContext): Promise<void>;
}

/** Runs `use` with a context that the caller has opened, and closes it. */
export async function closingAfter<C extends InstallContext, T>(
  context: C,
  use: (context: C) => Promise<T>,
): Promise<T> {
  try {
    return await use(context);
  } finally {
    await context.audit.close();
    await context.store.close();
  }
}

/** For the steps that run on a machine which may have no cluster yet. */
export interface InstallHost {
  env: NodeJS.ProcessEnv;
  terminal: Terminal;
  signal: AbortSignal;
  stdin: () => Promise<Uint8Array>;
  /** Connects to a cluster. The caller must close its `store`. */
  open: (
    flags: { config?: string; cluster?: string; endpoints?: string; timeout: string },
    other: { env: NodeJS.ProcessEnv; terminal: Terminal },
  ) => Promise<InstallContext>;
  /** Runs a command line in this process, and returns its exit code. */
  execute: (other: { args: readonly string[]; env: NodeJS.ProcessEnv; terminal: Terminal }) => Promise<number>;
  /** Asks for the keys of a target, or takes them from `input`. */
  readTargetKeys: (given: NewStorage, input: () => Promise<string>) => Promise<Partial<NewStorage>>;
  /** Shows a wait until its end. */
  showWait: (endpoints: readonly string[], wait: Wait, timeoutMs: number) => Promise<unknown>;
}
