// Finds the capabilities that a container lacks, from its output after the kernel refused a call.
// Guarantees: names only capabilities that the container lacks; names none for a process, or for an app that does not
// start as root.
import type { Run } from '#model/core/generated.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { capabilitiesOf } from '#model/apps/run.ts';

interface Refusal {
  says: RegExp;
  doing: RegExp;
  takes: readonly string[];
}

/** With or without a group. Without a user, most images start as root. */
const rootUser = /^(root|0*)(:|$)/;
const notPermitted = /not permitted|\bEPERM\b/i;
const toChangeUser = ['SETUID', 'SETGID', 'CHOWN'];
const refusals: readonly Refusal[] = [
  {
    says: notPermitted,
    doing: /set(res|re|e)?[ug]id|(set|init) ?groups|set ([ug]id|user|group)|switching to|chown|chang(e|ing) owner/i,
    takes: toChangeUser,
  },
  { says: notPermitted, doing: /chmod|changing permissions/i, takes: ['FOWNER'] },
];
/**
 * A volume of another owner causes the same output. It counts only if the app may change its user, and therefore starts
 * as root.
 */
const permissionDenied: Refusal = {
  says: /permission denied/i,
  doing: /\b(find|chown|chmod|mkdir|install|cp|mv|ln|touch):/,
  takes: ['DAC_OVERRIDE'],
};

/**
 * Suggests the capabilities that an app lacks, from its last output (lines joined by ` | `); undefined if it had
 * another failure.
 */
export function capabilityRemedy(run: Run | undefined, output: string): string | undefined {
  if (!run || !abilitiesOf(run).isContainer || !rootUser.test(run.user ?? '')) return undefined;
  const granted = capabilitiesOf(run);
  const lines = output.split(' | ');
  const candidates = granted.includes('SETUID') ? [...refusals, permissionDenied] : refusals;
  const matched = candidates.filter(({ says: errorPattern, doing: operationPattern }) =>
    lines.some((line) => errorPattern.test(line) && operationPattern.test(line)),
  );
  const missing = matched.flatMap(({ takes: needed }) => needed).filter((name) => !granted.includes(name));
  if (missing.length === 0) return undefined;
  const behaviour = missing.some((name) => toChangeUser.includes(name))
    ? 'changes its user'
    : 'changes files of other users';
  return `add run.sandbox.cap_add [${missing.join(', ')}]: this image ${behaviour}`;
}
