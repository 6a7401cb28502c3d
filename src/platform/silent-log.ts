// Apart from log.ts, so that its users do not load pino.
import type { Log } from './ports.ts';

/** Discards everything: for tests, and for commands that print their own messages. */
export const silentLog: Log = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => silentLog,
};
