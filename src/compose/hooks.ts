// Converts the hooks of a service. Each hook of `pre_start` becomes a job, which has an image, a grant and logs as any
// other.
// Guarantees: the jobs of a service run in order, while it is stopped. They all run again if it, or the command of one,
// changes.
import { revisionOf } from '#model/apps/revision.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Service } from '#model/core/generated.ts';
import { imageOf } from './build.ts';
import { wordsOf } from './command-line.ts';
import { type Fields, fieldsOf, isOn, itemsOf, type Part, textOf, withFields } from './file/part.ts';
import { hasSchedule } from './lifecycle.ts';
import { type Rule, variablesOf } from './scope.ts';

/** Converts Compose's `post_start` into hooks that run in a container beside the app. */
export const postStart: Rule = (part, scope) => {
  const hooks = itemsOf(part).map((item) => {
    const keys = fieldsOf(item);
    const user = textOf(keys.get('user'));
    const directory = textOf(keys.get('working_dir'));
    const env = variablesOf(keys.get('environment'), scope.project);
    return {
      command: wordsOf(keys.get('command') ?? item, 'post_start', scope),
      ...(user !== '' && { user }),
      ...(directory !== '' && { working_dir: directory }),
      ...(Object.keys(env).length > 0 && { env }),
      ...(isOn(keys.get('privileged')) && { privileged: true }),
    };
  });
  if (hooks.length === 0) return {};
  const why =
    'each command runs in a container beside the app: they share the network and the volumes, but no other files';
  scope.report('note', part, 'post_start', why);
  return { run: { post_start: hooks } };
};

/** Refuses the hooks that `withPreStartJobs` can't convert. */
export const preStart: Rule = (part, { at, keys, report }) => {
  for (const item of itemsOf(part))
    if (isOn(fieldsOf(item).get('per_replica')))
      report(
        'refused',
        item,
        'pre_start.per_replica',
        'as with Docker Compose, a hook runs once for all replicas; remove the key',
      );
  if (itemsOf(part).length > 0 && textOf(fieldsOf(keys.get('deploy')).get('mode')) === 'global')
    report(
      'refused',
      part,
      'pre_start',
      'a hook runs on one machine, and a global service on all; call it in the command',
    );
  if (itemsOf(part).length > 0 && hasSchedule(at))
    report(
      'refused',
      part,
      'pre_start',
      'a hook runs at a deployment, not before each run of a cron job; call it in the command',
    );
  return {};
};

/** Marks the job of a hook. Its value is the name of the service. No compose file can have this key. */
const hookOf = 'pre_start of';

/** Returns the service whose `pre_start` has this job; undefined for a service of the files. */
export function ownerOfHook(keys: Fields): string | undefined {
  return textOf(keys.get(hookOf)) || undefined;
}

/**
 * Adds a service for each hook of `pre_start`, before its owner. Each waits for the previous one, and the owner for the
 * last.
 */
export function withPreStartJobs(model: Part, project: string): Part {
  const services = fieldsOf(model).get('services');
  if (!services) return model;
  const expanded = [...fieldsOf(services)].flatMap(([owner, service]): [string, Part][] => {
    const keys = fieldsOf(service);
    const image = imageOf(owner, { project: { model, name: project } });
    const waits = [...fieldsOf(keys.get('depends_on'))];
    const jobs = itemsOf(keys.get('pre_start')).map((hook, at): [string, Part] => {
      let name = `${owner}-pre-start-${at + 1}`;
      // `serviceNamesOf` then refuses the two names.
      while (fieldsOf(services).has(name)) name += '-';
      const job = jobOf(hook, keys, { image, owner, waits: withFields(hook, waits) });
      waits.push([name, withFields(hook, [['condition', { ...hook, value: 'service_completed_successfully' }]])]);
      return [name, job];
    });
    return [
      ...jobs,
      [owner, jobs.length === 0 ? service : withFields(service, [...keys, ['depends_on', withFields(service, waits)]])],
    ];
  });
  return withFields(model, [...fieldsOf(model), ['services', withFields(services, expanded)]]);
}

/**
 * Returns the keys of a hook's job. As with Docker Compose, it has the variables, mounts and networks of its service,
 * but not its user.
 */
function jobOf(
  hook: Part,
  service: Fields,
  { image, owner, waits }: { image: string; owner: string; waits: Part },
): Part {
  const hookKeys = fieldsOf(hook);
  const partWith = (value: Part['value']): Part => ({ ...hook, value });
  const picked = (from: Fields, ...names: string[]): [string, Part][] =>
    [...from].filter(([name, { value }]) => names.includes(name) && value !== null);
  const placementUnder = (key: string): [string, Part][] => {
    const placement = picked(fieldsOf(service.get(key)), 'placement');
    return placement.length > 0 ? [[key, withFields(hook, placement)]] : [];
  };
  // Aliases and addresses stay with the service.
  const networks = [...fieldsOf(service.get('networks')).keys()].map((name) => [name, partWith(null)] as const);
  return withFields(hook, [
    [hookOf, partWith(owner)],
    ['image', partWith(textOf(hookKeys.get('image')) || image)],
    ...picked(hookKeys, 'command', 'user', 'working_dir', 'privileged'),
    ...picked(service, 'env_file', 'links', 'network_mode', 'platform', 'profiles', 'pull_policy'),
    ...placementUnder('deploy'),
    ...placementUnder('x-photoncloud'),
    [
      'environment',
      withFields(hook, [...fieldsOf(service.get('environment')), ...fieldsOf(hookKeys.get('environment'))]),
    ],
    ...(networks.length > 0 ? [['networks', withFields(hook, networks)] as const] : []),
    ['volumes_from', partWith([partWith(owner)])],
    ['depends_on', waits],
  ]);
}

/** A change of it gives a job another revision, which runs again. */
const changeLabel = 'pre-start.definition';

/**
 * Returns the job of a `pre_start` hook, set to stop the service `owner` while it runs. It gets a label with a digest
 * of `group` (that service and all its hooks), so that it runs again if one of them changes.
 */
export function asHook(job: Service, owner: string, group: readonly Service[]): Service {
  // The jobs have the variables themselves, and a digest would let a reader guess them.
  const revisions = group.map((service) => revisionOf({ ...service, run: { ...service.run, env: {} } }));
  const labels = { [changeLabel]: sha256Hex(revisions.join()).slice(0, 16) };
  return { ...job, job: { ...job.job, stops: owner }, run: { ...job.run, labels } };
}
