// Findings of the channels to which alerts could not be sent.
import { explain } from '#model/explain/reasons.ts';
import { byId, validRecordsOf } from '#plan/core/entries.ts';
import type { IndexedFacts } from './facts.ts';
import { type ClusterFinding, findingOf } from './finding.ts';

export function channelFindings({ all }: IndexedFacts): ClusterFinding[] {
  const channels = byId(all, 'alert-channel');
  return validRecordsOf(all, 'alert-state').flatMap(({ failure, name: channel }) => {
    if (!failure || !channels.has(channel)) return [];
    const { problem, since } = failure;
    return findingOf(`alert-channel/${channel}`, explain('alert_failed', { channel, problem }), { since });
  });
}
