// Findings of moves of data: those that have failed.
import { explainMove, failedMoves } from '#plan/volumes/move-record.ts';
import { type IndexedFacts, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, serviceSubject } from './finding.ts';

export function moveFindings({ tables }: IndexedFacts): ClusterFinding[] {
  return failedMoves(recordsOf(tables.moves)).map((move) => {
    const { ended_at: since, from, service, slot, slots = [], to } = move;
    const affects = [`node/${from}`, `node/${to}`, ...slots.map((moved) => serviceSubject(moved.service))];
    return findingOf(serviceSubject(service, slot), explainMove(tables, move), { service, slot, since, affects });
  });
}
