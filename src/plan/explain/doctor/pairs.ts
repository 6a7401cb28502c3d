// Checks the paths between nodes: connections in each direction, and the MTU.
// Guarantees: a pair passes only after packets have shown it. Beyond 32 nodes, only a sample of the pairs is tried, and
// a finding says so.
import { commandFor } from '#model/core/advice.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { checkFindings, notChecked, troubleOf } from './finding.ts';
import { type Finding, isKnown, type Known, type Trouble } from '#plan/core/finding.ts';

/** Of one agent in one request. */
export const maxPeers = 31;
const maxPairs = maxPeers * (maxPeers + 1);

const portStates = { open: '', timeout: 'timed out', refused: 'refused', unreachable: 'no route' };
const mtuGaps = {
  no_tools: { unknown: 'could not run ping or ip', next: 'install ping of iputils, and iproute2' },
  no_echo: { unknown: 'gets no response to ping from', next: 'let the firewalls pass ICMP between the nodes' },
  unsteady: { unknown: 'loses packets to', next: 'run the command again' },
};

/** In bytes. `is_silent`: larger packets than `path` get lost without an error. */
export interface PathMtu {
  interface: number;
  path: number;
  is_silent: boolean;
}

/** What an agent has found on its way to another node. */
export interface PathFacts {
  node_id: string;
  ports: { port: number; state: keyof typeof portStates }[];
  /** Or why it is unknown. */
  mtu: PathMtu | keyof typeof mtuGaps;
}

/** Parses `PathFacts` from a response; undefined if its fields do not fit. */
export function parsePathFacts({ mtu, node_id, ports }: Record<string, unknown>): PathFacts | undefined {
  const isKey = (table: object, key: unknown): boolean => typeof key === 'string' && Object.hasOwn(table, key);
  const sizes: Partial<PathMtu> = Object(mtu);
  const hasMtu =
    isKey(mtuGaps, mtu) ||
    ([sizes.interface, sizes.path].every(Number.isSafeInteger) && typeof sizes.is_silent === 'boolean');
  const hasPorts =
    Array.isArray(ports) &&
    ports.length <= 2 &&
    ports.every((port) => Number.isSafeInteger(port?.port) && isKey(portStates, port?.state));
  return typeof node_id === 'string' && hasMtu && hasPorts ? ({ node_id, ports, mtu } as PathFacts) : undefined;
}

/**
 * Chooses the peers that each node tests: all others, or some at even distances in the list, so that every node is also
 * a target.
 */
export function choosePeers(nodes: readonly string[]): Map<string, string[]> {
  const otherCount = nodes.length - 1;
  const peersPerNode = Math.min(otherCount, Math.max(2, Math.floor(maxPairs / nodes.length)));
  const peersOf = (index: number): string[] =>
    Array.from(
      { length: peersPerNode },
      (_, step) => nodes[(index + 1 + Math.floor((step * otherCount) / peersPerNode)) % nodes.length] ?? '',
    );
  return new Map(nodes.map((node, index) => [node, peersOf(index)]));
}

/** By node: the peers that it had to try, and its answer. */
export type PairFacts = ReadonlyMap<string, { peers: readonly string[]; paths: Known<readonly PathFacts[]> }>;

/** Returns the findings about the paths between nodes: closed ports, the MTU, and paths that were not tried. */
export function checkPairs(nodes: PairFacts): Finding[] {
  const pathCount = nodes.size * (nodes.size - 1);
  const unchecked: Trouble[] = [];
  const tried: (PathFacts & { from: string })[] = [];
  for (const [from, { paths, peers }] of nodes) {
    if (!isKnown(paths)) {
      unchecked.push(notChecked(paths));
      continue;
    }
    for (const to of peers) {
      const path = paths.value.find(({ node_id: id }) => id === to);
      if (path) tried.push({ ...path, from });
      if (!path?.ports.length)
        unchecked.push(
          notChecked({
            unknown: `${from} has tried no port of ${to}`,
            next: commandFor('explainSubject', { subject: `node/${to}` }),
          }),
        );
    }
  }

  if (pathCount === 0) unchecked.push(notChecked({ unknown: 'there are fewer than two nodes', next: 'nothing' }));
  if (pathCount > maxPairs)
    unchecked.push(
      notChecked({
        unknown: `only a sample of the ${pathCount} paths between ${nodes.size} nodes is tried`,
        next: `to try all paths between up to ${maxPeers + 1} nodes, name them with --node`,
      }),
    );

  const closed = tried.flatMap(({ from, node_id: to, ports }) => {
    const texts = ports.flatMap(({ port, state }) => (state === 'open' ? [] : `port ${port} (${portStates[state]})`));
    return texts.length > 0 ? troubleOf(reasonOf('pair_blocked', { from, to, ports: texts })) : [];
  });
  const connected = tried.filter(({ ports }) => ports.length > 0).length;
  const mtus = tried.flatMap(({ mtu }) => (typeof mtu === 'string' ? [] : mtu.path));
  const smallest = mtus.reduce((size, other) => Math.min(size, other), Infinity);
  return [
    ...checkFindings('pairs', unchecked, 0, ''),
    ...checkFindings(
      'connections',
      closed,
      connected,
      `${connected} of ${pathCount} paths between nodes accept connections`,
    ),
    ...checkFindings(
      'mtu',
      tried.map(mtuTrouble),
      mtus.length,
      `${mtus.length} of ${pathCount} paths carry the largest packets of their interfaces; the smallest MTU is ${smallest}`,
    ),
  ];
}

/**
 * Returns the MTU problem between two nodes, if any. An echo has the same size on its way back, so both directions give
 * one finding.
 */
function mtuTrouble({ from, mtu, node_id: to }: PathFacts & { from: string }): Trouble | undefined {
  if (typeof mtu === 'string') {
    const { next, unknown } = mtuGaps[mtu];
    return notChecked({ unknown: `${from} ${unknown}${mtu === 'no_tools' ? '' : ` ${to}`}`, next });
  }
  if (mtu.path >= mtu.interface) return undefined;
  const details = { nodes: [from, to].sort(), path: mtu.path, interface: mtu.interface };
  return mtu.is_silent ? troubleOf(reasonOf('packets_dropped', details)) : troubleOf(reasonOf('mtu_small', details));
}
