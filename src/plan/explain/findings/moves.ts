// Findings of moves of data: those that have failed.
import { explainMixedData } from '#plan/volumes/mixed-data.ts';
import { explainMove, failedMoves, holdsMixedData } from '#plan/volumes/move-record.ts';
import { type IndexedFacts } from './facts.ts';
import { type ClusterFinding, findingOf, serviceSubject } from './finding.ts';
import { oldestFirst } from '#plan/core/entries.ts';

export function moveFindings({ tables }: IndexedFacts): ClusterFinding[] {
  // The problem of a stack's restore lasts through its retries.
  const requested = oldestFirst(tables.moves.values()).filter(({ restore }) => !restore?.retry);
  return failedMoves(requested).map((move) => {
    const { ended_at: since, from, service, slot, slots = [], to } = move;
    const affects = [`node/${from}`, `node/${to}`, ...slots.map((moved) => serviceSubject(moved.service))];
    const reason = holdsMixedData(tables, move) ? explainMixedData(tables, move) : explainMove(tables, move);
    return findingOf(serviceSubject(service, slot), reason, { service, slot, since, affects });
  });
}
