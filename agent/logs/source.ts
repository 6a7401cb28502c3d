// The port through which the API and the forwarder read output. `agent/api/sources.ts` implements it.
import type { GoneInstance, LogItem, LogQuery } from '#api/agent-protocol.ts';

export interface LogRequest {
  service: string;
  instanceId: string;
  query: LogQuery;
}

/** The output of a node's instances. */
export interface LogSource {
  /** Returns the requested output, which ends when the signal fires; undefined if there is none. */
  read(asked: LogRequest, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined>;
  /** Lists the deleted instances by a name as in `gonePath`. */
  gone(name: string): Promise<GoneInstance[]>;
}
