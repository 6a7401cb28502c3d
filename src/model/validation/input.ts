// Validates user input. It is separate from validate.ts, which agents and sidecars use too, because it needs the CEL
// library.
import { constraintsOf, nodeIdLabel, parseConstraint } from '#model/placement/constraints.ts';
import { expressionProblems } from '#model/placement/expressions.ts';
import type { Service } from '#model/core/generated.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { type Problem, show } from '#model/core/problem.ts';
import { type Validated, validateRecord } from './validate.ts';

/** Returns new input as a record of its kind, or its problems. */
export function validateInput<K extends Kind>(kind: K, value: unknown): Validated<RecordByKind[K]> {
  const result = validateRecord(kind, value, { unknownFields: 'refuse' });
  const checks = result.ok && kind === 'service' ? [misreadExpressions, expressionProblems] : [];
  const problems = checks.flatMap((check) => check(value as Service));
  return problems.length > 0 ? { ok: false, problems } : result;
}

/**
 * Finds constraints that look like CEL expressions, but would be parsed as comparisons of a label. Only new input is
 * checked: in a stored record they keep their meaning.
 */
function misreadExpressions(service: Service): Problem[] {
  return constraintsOf(service).flatMap(({ path, text }) => {
    const constraint = parseConstraint(text);
    if (constraint?.form !== 'label') return [];
    const { label, values } = constraint;
    const looksLikeNodeField =
      label !== nodeIdLabel && /^=|\bnode\.(id|hostname|arch|system|labels|roles|capacity|devices)\b/.test(label);
    if (!looksLikeNodeField && !values.some((value) => /^["']|&&|\|\|/.test(value))) return [];
    const advice = label.startsWith('=')
      ? 'write the list of an expression in brackets: in [a, b]'
      : `start an expression with "= "`;
    return [
      {
        path,
        found: show(text),
        rule: 'constraint',
        message: `would compare a label named ${show(label)} with ${show(values.join())}; ${advice}`,
      },
    ];
  });
}
