// Checks the floating address with a request.
// Guarantees: it passes only if one node holds it, and a Caddy of a cluster answered there.
import { advise, commandFor } from '#model/core/advice.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { type Finding, isKnown } from '#plan/core/finding.ts';
import { describeFloating, floatingStateOf } from '#plan/ingress/floating-address.ts';
import { floatingFindings } from '#plan/explain/findings/ingress.ts';
import type { DoctorFacts } from './facts.ts';
import { checkFindings, notChecked, troubleOf, troubleOfFinding } from './finding.ts';
import { isUnrouted, type RouteAnswer } from './ingress.ts';

const check = 'floating_address';

/**
 * Checks that one node holds the floating address, and that Caddy responds there. Returns no finding if the cluster has
 * no such address, or if its records are unknown, which the check of the routes reports.
 */
export function checkFloatingAddress({
  floatingAnswer: answer,
  nowMs,
  store: { alive, meta, nodes },
}: DoctorFacts): Finding[] {
  if (!isKnown(meta) || !isKnown(nodes) || !isKnown(alive)) return [];
  const state = floatingStateOf(meta.value, nodes.value, alive.value, nowMs);
  if (!state) return [];

  const findings = floatingFindings(state, nodes.value, alive.value);
  // A finding of the cluster means no holder, or several. The response then says nothing more.
  const hasOneHolder = findings.every(({ subject }) => subject !== 'cluster');
  const troubles = [hasOneHolder ? answerTrouble(state.address, answer) : undefined, ...findings.map(troubleOfFinding)];
  return checkFindings(check, troubles, 1, `${describeFloating(state)}; Caddy responded there`);
}

/** Returns a problem unless our Caddy responded to the request to the floating address, which matches no route. */
function answerTrouble(address: string, answer: RouteAnswer | undefined) {
  if (!answer)
    return notChecked({
      unknown: `no request was sent to ${address}`,
      next: advise`run ${commandFor('diagnoseCluster', { topics: ['ingress'] })}`,
    });
  if (isUnrouted(answer)) return undefined;
  const problem = 'problem' in answer ? answer.problem : `another program answered ${answer.status}`;
  return troubleOf(reasonOf('floating_unreachable', { address, problem }));
}
