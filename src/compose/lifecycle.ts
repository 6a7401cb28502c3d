// Converts the keys that say when a service starts and restarts: its dependencies and its restart policy.
import type { Run, Service } from '#model/core/generated.ts';
import { fieldsOf, isOn, itemsOf, type Part, textOf } from './file/part.ts';
import { isReachedAs } from './names.ts';
import type { Piece, Rule } from './scope.ts';

/** Checks whether a service of the files is a cron job. */
export function hasSchedule(service: Part | undefined): boolean {
  return fieldsOf(fieldsOf(service).get('x-photoncloud')).has('schedule');
}

const isCronJob = (name: string, model: Part): boolean =>
  hasSchedule(fieldsOf(fieldsOf(model).get('services')).get(name));
const neverStarted = 'it is a cron job, which a deployment does not start; remove this dependency';

/** Converts `depends_on` to `after_started`, or to `after`, which waits for readiness or for the success of a job. */
export const dependsOn: Rule = (part, { project, report }) => {
  const piece: Piece = {};
  for (const [name, condition] of fieldsOf(part)) {
    const keys = fieldsOf(condition);
    const restarts = keys.get('restart');
    if (restarts && isOn(restarts))
      report('ignored', restarts, `depends_on.${name}.restart`, 'apps reconnect by themselves');
    const record = project.names.get(name)?.record;
    const field = ['', 'service_started'].includes(textOf(keys.get('condition'))) ? 'after_started' : 'after';
    if (isCronJob(name, project.model)) report('refused', condition, `depends_on.${name}`, neverStarted);
    else if (record !== undefined) piece[field] = [...(piece[field] ?? []), record];
    else if (!keys.has('required') || isOn(keys.get('required')))
      report(
        'refused',
        condition,
        `depends_on.${name}`,
        'there is no such service, or its profile is not enabled; add --profile',
      );
  }
  return piece;
};

/** Converts Compose's `links` into services that must have started first. */
export const links: Rule = (part, { keys, project, report }) => {
  const started = itemsOf(part).flatMap((item) => {
    const [name = '', alias = name] = textOf(item).split(':');
    const record = project.names.get(name);
    if (record === undefined) report('refused', item, `links: ${name}`, 'there is no such service');
    else if (isCronJob(name, project.model)) report('refused', item, `links: ${name}`, neverStarted);
    else if (!isReachedAs(record, alias))
      report('ignored', item, `the alias ${alias}`, `calls must use ${record.record}`);
    return record === undefined || fieldsOf(keys.get('depends_on')).has(name) ? [] : [record.record];
  });
  return started.length > 0 ? { after_started: [...new Set(started)] } : {};
};

type Policy = NonNullable<Run['restart_policy']>;

/** By the values of `restart`, and of `deploy.restart_policy.condition`. */
const policies: ReadonlyMap<string, Policy> = new Map([
  ['always', 'always'],
  ['unless-stopped', 'always'],
  ['any', 'always'],
  ['on-failure', 'on-failure'],
  ['no', 'never'],
  ['false', 'never'],
  ['none', 'never'],
]);

const unlimited = 'the app is restarted after each failure, with a growing pause';

/** Converts the key `restart` to a restart policy, or for a job to its retries. */
export const restart: Rule = (part, { project, report, service }) => {
  const [name = '', count] = textOf(part).split(':');
  if (project.jobs.has(service)) return name === 'on-failure' ? { job: { retries: Number(count ?? 10_000) } } : {};
  const policy = policies.get(name);
  if (!policy && name !== '')
    report('refused', part, 'restart', `must be no, always, on-failure or unless-stopped; found ${name}`);
  if (policy === 'on-failure' && Number(count) > 0) report('ignored', part, 'the limit of restart', unlimited);
  return policy ? { run: { restart_policy: policy } } : {};
};

/** Converts `deploy.restart_policy`, which has precedence over `restart`. */
export const restartPolicy: Rule = (part, { project, report, service }) => {
  const keys = fieldsOf(part);
  const name = textOf(keys.get('condition')) || 'any';
  const attempts = keys.get('max_attempts');
  if (project.jobs.has(service))
    return name === 'on-failure' ? { job: { retries: Number(textOf(attempts) || 10_000) } } : {};
  const policy = policies.get(name);
  if (!policy)
    report('refused', part, 'deploy.restart_policy.condition', `must be none, on-failure or any; found ${name}`);
  if (policy === 'on-failure' && attempts) report('ignored', attempts, 'deploy.restart_policy.max_attempts', unlimited);
  return policy ? { run: { restart_policy: policy } } : {};
};

/**
 * Sets the restart policy to `on-failure` by default: Docker would restart nothing, but a cluster should restart a
 * failed app.
 */
export function withRestartPolicy(service: Service): Service {
  const { restart_policy: policy = 'on-failure', ...run } = service.run ?? {};
  return { ...service, run: policy === 'always' ? run : { ...run, restart_policy: policy } };
}
