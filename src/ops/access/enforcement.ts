// Waits until the nodes enforce a change that takes access away.
// Guarantees: a node counts only after its agent has confirmed it. Every other node is named, also a lost one: its
// machine may still run with the previous rules.
import type { Revocation } from '#model/access/revocation.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import { listed } from '#model/core/phrases.ts';
import { nodeStateOf } from '#model/nodes/defaults.ts';
import { type Agents, type AgentsContext, askEachNode } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { listKind, readEntries, readRecord, readRecords } from '#ops/store/read.ts';
import type { WaitEvent, WaitResult } from '#ops/store/wait-rows.ts';
import { type Enforcer, enforcers } from '#plan/access/enforcement.ts';
import { leavesNetwork } from '#plan/access/revocations.ts';
import { keyIdsOf, recordIn } from '#plan/core/entries.ts';

const pollIntervalMs = 500;
/** Most changes take effect within this time, and then need no progress. */
const quietMs = 3000;
const limits = { atOnce: 32, limitMs: 10_000 };

/** How a wait for a revocation ended. */
export interface Enforced extends WaitResult {
  /** Where the access may still work, such as `node/node-2`, and why. */
  unenforced?: { subject: string; message: string }[];
}

/** `unknown`: the agent runs and holds its lease, but there is no way to ask it. */
interface Row {
  state: 'waiting' | 'failed' | 'unknown';
  text: string;
}

/** By subject. */
type Rows = Map<string, Row>;

/**
 * Waits until the nodes enforce the `revocation` in the result of another operation. Fails once only nodes without a
 * running agent are left. A running agent that cannot be asked, such as one without an API, is only named.
 * Throws `api_denied`.
 * @role viewer for stacks
 */
export async function* waitEnforced(
  context: AgentsContext,
  { timeoutMs, ...revocation }: Revocation & { timeoutMs: number },
): AsyncGenerator<WaitEvent, Enforced> {
  const untilMs = context.clock.monotonic() + timeoutMs;
  const unconfirmed = new Set(await enforcingNodes(context, revocation));
  if (unconfirmed.size === 0) return { outcome: 'done' };

  const agents = await context.openAgents();
  try {
    return yield* repeatCheck(context, untilMs, () => checkNodes(context, agents, unconfirmed, revocation.keys));
  } finally {
    await agents.close();
  }
}

/**
 * Repeats `check` until nothing is left to wait for, or the wait has another outcome. Yields progress after a while.
 */
async function* repeatCheck(
  { clock, signal }: OpContext,
  untilMs: number,
  check: () => Promise<Rows>,
): AsyncGenerator<WaitEvent, Enforced> {
  const quietUntilMs = clock.monotonic() + quietMs;
  while (!signal.aborted) {
    const rows = await check();
    if (rows.size === 0) return { outcome: 'done' };
    if (signal.aborted) break;

    const outcome = outcomeOf(rows, clock.monotonic() >= untilMs);
    if (outcome) return { outcome, unenforced: [...rows].map(([subject, { text }]) => ({ subject, message: text })) };

    if (clock.monotonic() >= quietUntilMs)
      yield { type: 'progress', rows: [{ name: 'revocation', state: 'waiting', text: waitingFor(rows) }] };
    await clock.sleep(pollIntervalMs, signal).catch(() => undefined);
  }
  return { outcome: 'interrupted' };
}

const waitingFor = (rows: Rows): string => `waiting for ${listed([...rows.keys()])}`;

/** Returns the outcome of the wait; undefined if it continues. Nodes that cannot be asked do not fail it. */
function outcomeOf(rows: Rows, isLate: boolean): WaitResult['outcome'] | undefined {
  const states = new Set([...rows.values()].map(({ state }) => state));
  if (states.has('waiting')) return isLate ? 'timed_out' : undefined;
  return states.has('failed') ? 'failed' : 'done';
}

/**
 * Returns the ids of the nodes that must confirm a revocation: those that it names, or else all. Left out are nodes
 * that never had an agent, and those whose own certificate it revokes: they cannot confirm anything.
 */
async function enforcingNodes(context: OpContext, { keys, nodes }: Revocation): Promise<string[]> {
  const changedKeys = new Set(keys);
  const revokedNodes = (await readRecords(context, 'revoked-certificate')).flatMap(({ fingerprint_sha256, subject }) =>
    changedKeys.has(keyOf(context.clusterId, 'revoked-certificate', fingerprint_sha256))
      ? [subject.split('/node/')[1]]
      : [],
  );
  return (await listKind(context, 'node')).flatMap((found) => {
    const [id = ''] = keyIdsOf(found);
    const record = recordIn(found);
    const isPending = record !== undefined && nodeStateOf(record) === 'pending';
    return isPending || revokedNodes.includes(id) || nodes?.includes(id) === false ? [] : [id];
  });
}

/**
 * Asks the agents once whether they enforce the changed records. Removes the nodes that do from `unconfirmed`, and
 * returns a row for each other node; or one row for the cluster, if the controller must act first.
 */
async function checkNodes(
  context: OpContext,
  agents: Agents,
  unconfirmed: Set<string>,
  changedKeys: readonly string[],
): Promise<Rows> {
  if (await hasPeerOfDeletedNode(context, changedKeys))
    return waitingForController('removed it from the WireGuard mesh');
  const keys = await withAddressesOfServices(context, changedKeys);
  if (!keys) return waitingForController('removed the service from its previous network');
  if (keys.length === 0) return new Map();

  const alive = new Set((await listKind(context, 'liveness')).flatMap(keyIdsOf));
  // A lost node would delay each round until the request times out.
  const { answers, errors } = await askEachNode(context, [...unconfirmed.intersection(alive)], limits, (node, signal) =>
    agents.lagging(node, keys, signal),
  );
  const rows: Rows = new Map();
  for (const node of unconfirmed) {
    const laggingParts = answers.get(node);
    if (laggingParts?.length === 0) unconfirmed.delete(node);
    else
      rows.set(
        `node/${node}`,
        laggingParts ? laggingRow(laggingParts) : unresponsiveRow(errors.get(node), alive.has(node)),
      );
  }
  return rows;
}

const waitingForController = (step: string): Rows =>
  new Map([['cluster', { state: 'waiting', text: `no controller has ${step}` }]]);

/**
 * Replaces each key of a service by the key of its `service-address` record, from which nodes read the service's
 * networks. Returns undefined while such a record still lists a network that its service has left.
 */
async function withAddressesOfServices(context: OpContext, keys: readonly string[]): Promise<string[] | undefined> {
  const isService = (key: string): boolean => parseKey(context.clusterId, key)?.kind === 'service';
  const keysToEnforce = keys.filter((key) => !isService(key));
  if (keysToEnforce.length === keys.length) return keysToEnforce;

  for (const { key, record: address } of await readEntries(context, 'service-address')) {
    const isChanged = keys.includes(keyOf(context.clusterId, 'service', address.service));
    if (!isChanged || address.stack === undefined || address.released_at !== undefined) continue;
    const service = await readRecord(context, 'service', [address.service]);
    if (service && leavesNetwork(address, service)) return undefined;
    keysToEnforce.push(key);
  }
  return keysToEnforce;
}

/**
 * Checks whether one of these keys is the WireGuard peer of a deleted node. Until the controller has deleted it, the
 * nodes rightly confirm that they have it.
 */
async function hasPeerOfDeletedNode(context: OpContext, keys: readonly string[]): Promise<boolean> {
  const peers = (await readRecords(context, 'peer')).filter(
    ({ address, type }) => type === 'node' && keys.includes(keyOf(context.clusterId, 'peer', address)),
  );
  if (peers.length === 0) return false;
  const nodes = (await listKind(context, 'node')).flatMap(keyIdsOf);
  return peers.some(({ name }) => !nodes.includes(name));
}

function laggingRow(lagging: readonly Enforcer[]): Row {
  return { state: 'waiting', text: lagging.map((part) => enforcers[part]).join('; ') };
}

function unresponsiveRow(error: PhotonError | undefined, isAlive: boolean): Row {
  if (!isAlive) return { state: 'failed', text: 'its agent does not run, or does not reach the store' };
  if (error?.code === 'not_found') return { state: 'unknown', text: 'its agent is too old to confirm it' };
  return { state: error?.code === 'unsupported' ? 'unknown' : 'waiting', text: error?.message ?? '' };
}
