// Placement constraints: `label==value`, `label!=value`, `label in (a, b)`.

export interface Constraint {
  label: string;
  operator: '==' | '!=' | 'in';
  /** One value for == and !=, at least one for in. */
  values: string[];
}

/** Each node has this label, with its id. */
export const nodeIdLabel = 'node.id';

const among = /^\s*(.+?)\s+in\s*\(([^()]*)\)\s*$/;
const compared = /^\s*([^=!]+?)\s*(==|!=)\s*(.*?)\s*$/;

/** Parses a constraint; undefined if the text is not one. Spaces around the label and the values are removed. */
export function parseConstraint(text: string): Constraint | undefined {
  const comparison = compared.exec(text);
  if (comparison) {
    const [, label = '', operator = '==', value = ''] = comparison;
    if (value === '' || value.startsWith('=')) return undefined;
    return { label, operator: operator as '==' | '!=', values: [value] };
  }
  const membership = among.exec(text);
  if (!membership) return undefined;
  const values = (membership[2] ?? '').split(',').map((value) => value.trim());
  if (values.some((value) => value === '')) return undefined;
  return { label: membership[1] ?? '', operator: 'in', values };
}

/** Whether the labels satisfy a constraint. A missing label equals no value. */
export function satisfies(labels: Readonly<Record<string, string>>, constraint: Constraint): boolean {
  const value = Object.hasOwn(labels, constraint.label) ? labels[constraint.label] : undefined;
  const listed = value !== undefined && constraint.values.includes(value);
  return constraint.operator === '!=' ? !listed : listed;
}
