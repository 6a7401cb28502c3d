// Gathers what `findProblems` needs from a controller's copy of the cluster. Each version of a record is parsed once.
import { clusterPrefix, leaderKey } from '#model/core/keys.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { withFrozenRecords } from '#plan/core/frozen.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import type { KeyValue } from '#platform/ports.ts';
import type { Mirror } from '#store/mirror.ts';

const parsed = new WeakMap<KeyValue, ParsedEntry | undefined>();

export function parseOnce(clusterId: string, kv: KeyValue): ParsedEntry | undefined {
  if (!parsed.has(kv)) parsed.set(kv, parseEntry(clusterId, kv));
  return parsed.get(kv);
}

export function parseCluster(clusterId: string, copy: Pick<Mirror, 'entries'>): ParsedEntry[] {
  return [...copy.entries(clusterPrefix(clusterId))].flatMap((kv) => parseOnce(clusterId, kv) ?? []);
}

export function factsOf(
  clusterId: string,
  copy: Pick<Mirror, 'entries'>,
  others: Pick<ProblemFacts, 'access' | 'leader' | 'nowMs'>,
): ProblemFacts {
  const all = parseCluster(clusterId, copy);
  const [leader] = copy.entries(leaderKey(clusterId));
  const elected = { clusterId, term: leader?.createRevision };
  // Unknown keys and waiting machines are notices, and a frozen controller reports that in its record.
  return { ...others, ...elected, all: withFrozenRecords(all), strays: [], waiting: 0, previousMeta: undefined };
}
