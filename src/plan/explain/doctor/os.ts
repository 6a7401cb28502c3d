// Reports the system and the kernel of each node, and whether it needs a reboot.
// Guarantees: a node's answer has only short texts of known characters.
import { reasonOf } from '#model/explain/reasons.ts';
import { type OsFacts, rebootCauses } from '#plan/reboots/needs-reboot.ts';
import { notChecked, troubleOf } from './finding.ts';
import { type Finding, isKnown, type Known } from '#plan/core/finding.ts';

/** Checks whether nodes need a reboot, and returns one finding for each node. */
export function checkOs(nodes: ReadonlyMap<string, Known<OsFacts>>): Finding[] {
  return [...nodes].map(([node, facts]) => {
    if (!isKnown(facts)) return { check: 'os', ...notChecked(facts) };
    const runs = `${facts.value.system ?? 'an unknown system'} with kernel ${facts.value.kernel}`;
    const causes = rebootCauses(facts.value);
    if (causes.length === 0) return { check: 'os', result: 'pass', message: `${node} runs ${runs}` };
    return { check: 'os', ...troubleOf(reasonOf('reboot_pending', { node, runs, causes })) };
  });
}
