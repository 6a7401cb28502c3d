// Counts, logs and resets the connections that a mesh port refuses.
import { resetStream } from '#mesh-agent/io/splice.ts';
import type { Connection } from './connection.ts';
import type { PortContext } from './options.ts';

/** Why a connection is refused. */
export interface Refusal {
  /** A code for the log and the metrics, such as `revoked`. */
  reason: string;
  message: string;
  /** The access rule, if the reason is `access_denied`. */
  rule?: string;
}

/** Counts a refused connection or request, in the metrics and for the agent's report. */
export function countRefusal(
  { service, metrics, refusals }: PortContext,
  { spiffeId }: Connection,
  reason: string,
  rule?: string,
): void {
  metrics.refusals.inc({ service, reason, ...(rule !== undefined && { rule }) });
  refusals.note(service, spiffeId, reason);
}

/** Counts and logs the refusal, and resets the connection. */
export function refuse(context: PortContext, connection: Connection, { reason, message, rule }: Refusal): void {
  const { spiffeId: peer, remote, stream } = connection;
  countRefusal(context, connection, reason, rule);
  context.log.warn({ instance: context.instance().id, peer, remote, reason }, `refused: ${message}`);
  resetStream(stream);
}

/** Counts and resets a connection of a caller that uses too much. Logs nothing, as it may try again at once. */
export function refuseOverLimit(
  context: PortContext,
  connection: Connection,
  reason: 'too_many_connections' | 'overloaded',
): void {
  countRefusal(context, connection, reason);
  resetStream(connection.stream);
}
