// Rules for constraints, and for services that run on each node.
import type { Service } from '#model/core/generated.ts';
import { type Refuse, show } from '#model/core/problem.ts';
import { constraintsOf, parseConstraint } from './constraints.ts';

/** Checks the form of a service's constraints. `expressions.ts` checks the content of expressions. */
export function checkConstraints(service: Service, refuse: Refuse): void {
  for (const { path, text } of constraintsOf(service)) {
    const constraint = parseConstraint(text);
    const forms = 'label==value, label!=value, label in (a, b), = EXPRESSION, beside SERVICE or not beside SERVICE';
    if (!constraint) refuse(path, text, 'constraint', `must be ${forms}; found ${show(text)}`);
    if (constraint?.form !== 'affinity') continue;
    if (constraint.service === service.name)
      refuse(path, text, 'self', 'must name another service; to keep replicas apart, set placement.max_per_node');
    else if (service.mode === 'global')
      refuse(path, text, 'global', 'is not for mode global; choose its nodes by their labels');
  }
}

/** Refuses the mode `global` without `run`, and the fields that have no effect in this mode. */
export function checkGlobal({ mode, placement = {}, recover, replicas, run }: Service, refuse: Refuse): void {
  if (mode !== 'global') return;
  if (!run)
    refuse('$.mode', mode, 'run', 'has no effect without run, because the agent does not start this app; leave it out');
  const { max_per_node: maxPerNode, preferences, spread } = placement;
  const counts = {
    replicas,
    recover,
    'placement.spread': spread,
    'placement.max_per_node': maxPerNode,
    'placement.preferences': preferences,
  };
  for (const [path, value] of Object.entries(counts))
    if (value !== undefined)
      refuse(
        `$.${path}`,
        value,
        'global',
        'is not for mode global, which runs one instance on each node; leave it out',
      );
}
