// The forms of a placement constraint: a comparison of a label, an expression in CEL, and `beside SERVICE`.
import type { Service } from '#model/core/generated.ts';

export type Constraint =
  /** `label==value`, `label!=value`, `label in (a, b)`. A missing label equals no value. */
  | { form: 'label'; label: string; values: string[]; isNegated: boolean }
  /** `= EXPRESSION`. `source` has a space in place of the `=`, so that its positions are those of the text. */
  | { form: 'expression'; source: string }
  /** `beside SERVICE`, `not beside SERVICE`. */
  | { form: 'affinity'; service: string; isNegated: boolean };

/** Each node has this label, with its id. */
export const nodeIdLabel = 'node.id';

const equalityPattern = /^([^=!]+)(==|!=)(.*)$/s;
const inListPattern = /^(.+)\sin\s*\(([^()]*)\)$/s;
const besidePattern = /^(not )?beside ([a-z0-9][a-z0-9-]{0,62})$/;

/** Parses a constraint; undefined if the text is not one. Spaces around the label and the values are removed. */
export function parseConstraint(expression: string): Constraint | undefined {
  const text = expression.trim();
  const [, comparedLabel, operator, value = ''] = equalityPattern.exec(expression) ?? [];
  const [, label = comparedLabel, list] = comparedLabel === undefined ? (inListPattern.exec(text) ?? []) : [];
  if (label !== undefined) {
    const values = (list?.split(',') ?? [value]).map((part) => part.trim());
    if ([label.trim(), ...values].includes('') || value.trim().startsWith('=')) return undefined;
    return { form: 'label', label: label.trim(), values, isNegated: operator === '!=' };
  }
  if (expression.startsWith('=')) return { form: 'expression', source: expression.replace('=', ' ') };
  const [, not, service] = besidePattern.exec(text) ?? [];
  return service === undefined ? undefined : { form: 'affinity', service, isNegated: not !== undefined };
}

/** Returns the constraints of a service and those of its preferences, with their JSON paths. */
export function constraintsOf({ placement }: Pick<Service, 'placement'>): { path: string; text: string }[] {
  return [
    ...(placement?.constraints ?? []).map((text, at) => ({ path: `$.placement.constraints[${at}]`, text })),
    ...(placement?.preferences ?? []).map(({ constraint }, at) => ({
      path: `$.placement.preferences[${at}].constraint`,
      text: constraint,
    })),
  ];
}
