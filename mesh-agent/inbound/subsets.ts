// Applies the subset of an instance to the connections of one of its mesh ports.
// Guarantees: a call to a subset reaches the app only while the instance is in it. Only the service itself reaches an
// extra port.
import { isSlot } from '#model/network/subsets.ts';
import { firstSubset, isInSubset, type Membership, partInServerName } from '#mesh-agent/io/server-names.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import type { Connection, Peer } from './connection.ts';
import type { PortContext } from './options.ts';
import type { Refusal } from './refusal.ts';

/** Returns the instance's current subset, or '' if it is in none. One without subsets counts as in the first subset. */
function membershipOf({ instance, membership }: PortContext): Membership {
  return instance().subsets ? (membership() ?? '') : firstSubset;
}

/** Checks whether the instance is in the subset that a connection names. A call to a slot is always served. */
function isServed(context: PortContext, { serverName }: Connection): boolean {
  const part = partInServerName(serverName);
  return isSlot(part) || isInSubset(membershipOf(context), part);
}

/**
 * Returns why a call may not reach the app; undefined if it may. An extra port of an instance with subsets is only for
 * the service itself, and a call to a subset needs the instance to be in it.
 */
export function subsetRefusal(context: PortContext, connection: Connection, { caller }: Peer): Refusal | undefined {
  const { port: extraPort, subsets } = context.instance();
  if (subsets && extraPort !== undefined && (caller.transport !== 'mtls' || caller.source !== context.service))
    return { reason: 'peers_only', message: `only ${context.service} itself may call its port ${extraPort}` };
  return isServed(context, connection)
    ? undefined
    : { reason: 'not_in_subset', message: 'the instance is not in the called subset' };
}

/**
 * Sends the instance's subset as one line to a caller that watches it. The connection stays open for updates only while
 * the port listens and checks are running; otherwise it is closed, and the caller asks again.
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
