// Applies the subset of an instance to the connections of one of its mesh ports.
// Guarantees: a call to a subset reaches the app only while the instance is in it. Only the service itself reaches an
// extra port.
import { isSlot } from '#model/network/subsets.ts';
import { firstSubset, isInSubset, type Membership, partInServerName } from '#mesh-agent/io/server-names.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import type { Connection, Peer } from './connection.ts';
import type { PortContext } from './options.ts';
import type { Refusal } from './refusal.ts';

function membershipOf({ instance, membership }: PortContext): Membership {
  return instance().subsets ? (membership() ?? '') : firstSubset;
}

function isServed(context: PortContext, { serverName }: Connection): boolean {
  const part = partInServerName(serverName);
  return isSlot(part) || isInSubset(membershipOf(context), part);
}

/** Returns why a call may not reach the app of an instance with subsets; undefined if it may. */
export function subsetRefusal(context: PortContext, connection: Connection, { caller }: Peer): Refusal | undefined {
  const { port, subsets } = context.instance();
  if (subsets && port !== undefined && (caller.transport !== 'mtls' || caller.source !== context.service))
    return { reason: 'peers_only', message: `only ${context.service} itself may call its port ${port}` };
  return isServed(context, connection)
    ? undefined
    : { reason: 'not_in_subset', message: 'the instance is not in the called subset' };
}

/**
 * Sends the subset to a caller that watches it. Closes the connection unless further checks follow for this port: the
 * caller asks again.
 */
export function sendSubset(context: PortContext, { stream }: Connection, isListening: boolean): void {
  if (!stream.writable) return;
  const line = `${membershipOf(context)}\n`;
  if (isListening && context.membership() !== undefined) stream.write(line);
  else stream.end(line, () => stream.destroy());
}

/** Sends the result of the checks to the callers that watch, and resets the calls that it no longer allows. */
export function applySubset(context: PortContext, connections: Iterable<Connection>, isListening: boolean): void {
  for (const connection of connections) {
    const { is } = connection.state;
    if (is === 'watching') sendSubset(context, connection, isListening);
    else if ((is === 'admitted' || is === 'spliced') && !isServed(context, connection)) resetStream(connection.stream);
  }
}
