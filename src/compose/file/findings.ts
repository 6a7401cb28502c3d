// Defines and formats the findings of a conversion: keys that are refused or ignored, and notes for the operator.
import { placeOf } from '#model/stacks/added-files.ts';
import type { Part } from './part.ts';

/**
 * `refused`: there are no records. `ignored`: the apps run without it. `note`: something that the operator may have to
 * do.
 */
export type Effect = 'refused' | 'ignored' | 'note';

export interface Finding {
  effect: Effect;
  /** Empty if the cause is in no file of the user. `placeOf` formats it with the line. */
  file: string;
  line: number;
  /** The key, such as `web.privileged`. */
  what: string;
  why: string;
}

export type Report = (effect: Effect, at: Pick<Part, 'source' | 'line'>, what: string, why: string) => void;

/**
 * Returns the list, and the function that adds to it. A service that two others extend causes the same finding only
 * once.
 */
export function collectFindings(): { findings: Finding[]; report: Report } {
  const findings: Finding[] = [];
  const seen = new Set<string>();
  const report: Report = (effect, { line, source }, what, why) => {
    const finding = { effect, file: source.file, line, what, why };
    const key = JSON.stringify(finding);
    if (!seen.has(key)) findings.push(finding);
    seen.add(key);
  };
  return { findings, report };
}

/** Sorts findings by file and line. */
export function sortFindings(findings: readonly Finding[]): Finding[] {
  const files = [...new Set(findings.map(({ file }) => file))];
  return findings.toSorted((a, b) => files.indexOf(a.file) - files.indexOf(b.file) || a.line - b.line);
}

/**
 * Joins the findings that differ only in their service or variable, at the first one's line. Each refusal keeps its own
 * line.
 */
export function groupFindings(findings: readonly Finding[]): Finding[] {
  const parts = findings.map((finding) => {
    const [subject = '', ...key] = finding.what.split(': ');
    return { finding, subject, key };
  });
  const groups = Map.groupBy(parts, ({ finding: { effect, why }, key }, at) =>
    effect === 'refused' ? at : JSON.stringify([effect, key, why]),
  );
  return [...groups.values()].flatMap((group) => {
    const subjects = [...new Set(group.map(({ subject }) => subject))].join(', ');
    return group.slice(0, 1).map(({ finding, key }) => ({ ...finding, what: [subjects, ...key].join(': ') }));
  });
}

/** Formats a finding as one line: `compose.yaml:12: web.privileged is refused: …`. */
export function describeFinding({ effect, file, line, what, why }: Finding): string {
  const subject = effect === 'note' ? what : `${what} is ${effect}`;
  return [placeOf({ file, line }) ?? [], subject, why].flat().join(': ');
}
