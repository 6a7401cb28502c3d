// Checks compose files against the JSON Schema of the Compose Specification, and fields of records in them against that
// of the record.
import type { ErrorObject } from 'ajv';
import type { Service } from '#model/core/generated.ts';
import { describeProblem } from '#model/core/problem.ts';
import { schemaProblemOf, unknownFieldProblem, unknownFieldOf } from '#model/validation/schema-problems.ts';
import { checkSchema } from '#model/validation/schema.ts';
import { fieldsOf, itemsOf, type Part, plainOf } from './file/part.ts';
import type { Report } from './file/findings.ts';
import { compose } from './compose-validator.ts';

/**
 * Checks a model against the Compose schema and returns whether it is valid. Reports only the innermost problem of each
 * key.
 */
export function checkModel(model: Part, report: Report): boolean {
  const value = plainOf(model);
  if (compose(value)) return true;
  const innermostErrors = new Map<string, ErrorObject>();
  for (const error of compose.errors ?? []) {
    // Docker Compose removes repeated ports before it checks the file.
    if (error.keyword === 'uniqueItems' && /^\/services\/[^/]+\/ports$/.test(error.instancePath)) continue;
    // Three names identify a key of a service, such as `services/web/ports`.
    const key = namesIn(error).slice(0, 3).join('/');
    const before = innermostErrors.get(key);
    if (!before || rankOfError(error) > rankOfError(before)) innermostErrors.set(key, error);
  }
  for (const error of innermostErrors.values()) {
    const isUnknown = error.keyword === 'additionalProperties';
    const problem = isUnknown
      ? unknownFieldProblem(unknownFieldOf(error, value, {}), 'the Compose Specification')
      : schemaProblemOf(error, value);
    if (!problem) continue;
    report(
      'refused',
      partAt(model, namesIn(error)),
      problem.path.replace(/^\$\.?(services\.)?/, '') || 'the file',
      describeProblem({ ...problem, path: 'it' }),
    );
  }
  return innermostErrors.size === 0;
}

interface FieldProblem {
  at: Part;
  /** Such as `.run.env`. */
  path: string;
  why: string;
}

/**
 * Parses `x-photoncloud` as fields of a service record, and lists the malformed ones. The check of the whole record
 * finds unknown ones.
 */
export function checkFields(part: Part): { piece: Partial<Service>; problems: FieldProblem[] } {
  if (!(part.value instanceof Map)) {
    const problem = { at: part, path: '', why: 'it must have fields of the record, such as routes' };
    return { piece: {}, problems: [problem] };
  }
  const piece = plainOf(part) as Partial<Service>;
  // Placeholders for the fields that the schema requires.
  const record = { ...piece, name: 'any', protocol: 'tcp', ports: {} };
  const problems = checkSchema('service', record).faults.flatMap((error) => {
    const problem = schemaProblemOf(error, record);
    const why = problem && describeProblem({ ...problem, path: 'it' });
    return problem && why ? [{ at: partAt(part, namesIn(error)), path: problem.path.slice(1), why }] : [];
  });
  return { piece, problems };
}

/** Returns the path of the invalid value, or of the unknown key, as a list of names. */
function namesIn({ instancePath, params }: ErrorObject): string[] {
  const unknown: unknown = params['additionalProperty'];
  return [...instancePath.split('/').slice(1), ...(typeof unknown === 'string' ? [unknown] : [])];
}

/**
 * Ranks an error by its depth. An error about a form that the value does not have, such as text instead of a list,
 * ranks lower.
 */
function rankOfError({ instancePath, keyword }: ErrorObject): number {
  return instancePath.split('/').length * 2 + (['type', 'oneOf', 'anyOf'].includes(keyword) ? 0 : 1);
}

/** Returns the value at a path, or the innermost one on the way. */
function partAt(part: Part, names: readonly string[]): Part {
  let at = part;
  for (const name of names) {
    const plain = name.replaceAll('~1', '/').replaceAll('~0', '~');
    const next = fieldsOf(at).get(plain) ?? itemsOf(at)[Number(plain)];
    if (!next) return at;
    at = next;
  }
  return at;
}
