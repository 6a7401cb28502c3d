// Compares this machine's clock with the heartbeats of live nodes, as the store has no clock.
import { timingsOf } from '#model/nodes/defaults.ts';
import { parseTimestamp, toleratedMs } from '#model/core/time.ts';
import { backdateMs } from '#plan/certificates/lifetime.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { DoctorFacts } from './facts.ts';
import { checkFindings, fail, notChecked, troubleOf, troubleOfFinding, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Trouble } from '#plan/core/finding.ts';
import { span } from '#model/core/duration.ts';
import { conditionFinding } from '#plan/explain/findings/nodes.ts';

/** The controller copies a heartbeat into the node's record after this time. */
const copiedEveryMs = 300_000;

/**
 * Checks this machine's clock against the last heartbeats of the live nodes, and reports the nodes whose clocks the
 * controller found wrong. On a single server all of those agree, so it also reports a jump that the agent has seen.
 */
export function checkClock({ agent, nowMs, store }: DoctorFacts): Finding[] {
  const { alive, meta, nodes } = store;
  const maxHeartbeatAgeMs = copiedEveryMs + 1000 * timingsOf(isKnown(meta) ? meta.value : undefined).heartbeat_s;
  const ownClockTroubles = troublesOf(nodes, (records) => {
    if (!isKnown(alive)) return [notChecked(alive)];
    const heartbeatAgesMs = records
      .filter(({ node_id: id }) => alive.value.has(id))
      .flatMap(({ last_heartbeat: at }) => (at === undefined ? [] : [nowMs - (parseTimestamp(at) ?? nowMs)]))
      .sort((a, b) => Math.abs(a) - Math.abs(b));
    // The median: if half of the nodes agree with this clock, the others are wrong.
    const medianAgeMs = heartbeatAgesMs[(heartbeatAgesMs.length - 1) >> 1];
    if (medianAgeMs === undefined)
      return [
        notChecked({
          unknown: 'no live node sends heartbeats to compare with',
          next: adviceOn('clock_differs'),
        }),
      ];
    // A heartbeat from the future shows that this clock is behind. Only an age above the normal one shows that it is
    // ahead.
    return [offsetTrouble(medianAgeMs < 0 ? medianAgeMs : Math.max(0, medianAgeMs - maxHeartbeatAgeMs))];
  });
  const nodeClockTroubles = (isKnown(nodes) ? nodes.value : []).flatMap(({ conditions = [], node_id: id }) =>
    conditions
      .filter(({ type }) => type === 'clock_off')
      .map((condition) => troubleOfFinding(conditionFinding(id, condition)))
      .map((trouble) => ({ ...trouble, message: `node/${id}: ${trouble.message}` })),
  );
  const jump = jumpTrouble(isKnown(agent) ? agent.value.machine.clockJumpMs : undefined);
  // A node has no other heartbeats to compare with.
  if (store.isNode) return checkFindings('clock', [jump, ...nodeClockTroubles], 0, '');
  return checkFindings(
    'clock',
    [jump, ...ownClockTroubles, ...nodeClockTroubles],
    1,
    'this clock agrees with those of the live nodes',
  );
}

function jumpTrouble(jumpMs: number | undefined): Trouble | undefined {
  if (jumpMs === undefined) return undefined;
  return troubleOf(reasonOf('clock_jumped', { by: span(jumpMs), direction: jumpMs > 0 ? 'ahead' : 'back' }));
}

/** Returns a problem if this clock differs too much. `aheadMs`: how far it is ahead of the others. */
function offsetTrouble(aheadMs: number): Trouble | undefined {
  if (Math.abs(aheadMs) < toleratedMs) return undefined;
  const reason = reasonOf('clock_differs', { by: span(aheadMs), direction: aheadMs > 0 ? 'ahead of' : 'behind' });
  return Math.abs(aheadMs) < backdateMs ? troubleOf(reason) : fail(reason);
}
