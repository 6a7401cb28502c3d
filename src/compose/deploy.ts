// Replicas, resources, GPUs, placement and updates of compose files.
import { bytesText } from '#model/core/bytes.ts';
import { nodeIdLabel } from '#model/placement/constraints.ts';
import type { Service } from '#model/core/generated.ts';
import { architectures } from '#model/install/installation.ts';
import { minMemory } from '#model/apps/startable.ts';
import { type Fields, fieldsOf, itemsOf, type Part, plainOf, textOf } from './file/part.ts';
import { normalizeService } from './file/normalize.ts';
import { restartPolicy } from './lifecycle.ts';
import { bytesOf, joinPieces, numberOf, type Piece, type Rule, type Scope } from './scope.ts';

export const replicas: Rule = (part, scope) => ({ replicas: numberOf(part, 'replicas', scope) });

export const cpus: Rule = (part, scope) => {
  const millicores = Math.round(numberOf(part, 'cpus', scope) * 1000);
  return millicores > 0 ? { resources: { cpu_millicores: millicores } } : {};
};

export const memory: Rule = (part, scope) => {
  const bytes = bytesOf(part, 'memory', scope);
  if (bytes > 0 && bytes < minMemory)
    scope.report(
      'refused',
      part,
      'the memory limit',
      `it must be at least ${bytesText(minMemory)}, such as 512m; found ${bytesText(bytes)}`,
    );
  return bytes > 0 ? { resources: { memory_bytes: bytes } } : {};
};

export const memoryReservation: Rule = (part, scope) => {
  const bytes = bytesOf(part, 'the reserved memory', scope);
  return bytes > 0 ? { run: { memory_reservation_bytes: bytes } } : {};
};

export const pids: Rule = (part, scope) => {
  const limit = numberOf(part, 'pids_limit', scope);
  return limit > 0 ? { run: { sandbox: { pids_limit: limit } } } : {};
};

/** Converts `gpus`, or the devices of a reservation, to a list of GPUs. */
export const gpus: Rule = (part, scope) => ({
  run: {
    gpus: itemsOf(part).flatMap((item) => {
      const keys = fieldsOf(item);
      const kinds = itemsOf(keys.get('capabilities')).map(textOf);
      if (kinds.length > 0 && !kinds.includes('gpu') && !kinds.some((kind) => kind.startsWith('nvidia')))
        scope.report('refused', item, 'devices', `only GPUs can be reserved; found ${kinds.join(', ')}`);
      const ids = itemsOf(keys.get('device_ids')).map(textOf);
      const count = keys.get('count');
      if (ids.length > 0 || !count || ['all', '-1'].includes(textOf(count))) return ids.length > 0 ? ids : ['all'];
      return Array.from({ length: Math.min(64, numberOf(count, 'gpus.count', scope)) }, (_, at) => String(at));
    }),
  },
});

const limits: ReadonlyMap<string, Rule> = new Map([
  ['cpus', cpus],
  ['memory', memory],
  ['pids', pids],
]);

/** Docker Compose ignores the others too. */
const reservations: ReadonlyMap<string, Rule> = new Map([
  ['memory', memoryReservation],
  ['devices', gpus],
]);

function resourcesOf(part: Part, scope: Scope): Piece {
  const limitPieces = [...fieldsOf(fieldsOf(part).get('limits'))].map(
    ([name, limit]) => limits.get(name)?.(limit, scope) ?? {},
  );
  const reserved = fieldsOf(fieldsOf(part).get('reservations'));
  return join([
    ...limitPieces,
    ...[...reserved].map(([name, amount]) => reservations.get(name)?.(amount, scope) ?? {}),
  ]);
}

/** Merges partial service records: lists are concatenated, objects are merged, and of other values the last wins. */
export function join(pieces: readonly Piece[]): Piece {
  return pieces.reduce((all, piece) => joinPieces(all, piece) as Piece, {});
}

/** Returns the name that nodes report for an architecture; undefined if no node can have it. */
function archOf(name = ''): string | undefined {
  return Object.entries(architectures).find((names) => names.includes(name))?.[1];
}

/** Converts `platform` to a constraint on the architecture, because a machine pulls the image for its own. */
export const platform: Rule = (part, { report }) => {
  const arch = archOf(/^(?:linux\/)?([^/]+)/.exec(textOf(part).toLowerCase())?.[1]);
  if (arch !== undefined) return { placement: { constraints: [`= node.arch == "${arch}"`] } };
  if (!['', 'linux'].includes(textOf(part)))
    report('ignored', part, 'platform', 'machines are linux/amd64 or linux/arm64, and pull the image for that');
  return {};
};

/** Translates a Swarm constraint into our constraints; undefined if none mean the same. */
function constraintsFor(text: string): string[] | undefined {
  const [, field = '', operator, value = ''] = /^node\.([^\s=!]+)\s*(==|!=)\s*(\S.*)$/.exec(text) ?? [];
  if (field.startsWith('labels.')) return [`${field.replace('labels.', '')}${operator}${value}`];
  if (field === 'id') return [`${nodeIdLabel}${operator}${value}`];
  const lowerCaseValue = value.toLowerCase();
  if (field === 'hostname') return [`= node.hostname ${operator} ${JSON.stringify(lowerCaseValue)}`];
  if (field === 'platform.arch')
    return [`= node.arch ${operator} ${JSON.stringify(archOf(lowerCaseValue) ?? lowerCaseValue)}`];
  // All nodes run Linux, so a constraint that Linux meets needs no translation.
  return field === 'platform.os' && (lowerCaseValue === 'linux') === (operator === '==') ? [] : undefined;
}

/** Converts `deploy.placement`. Constraints are mandatory, so a constraint that can't be translated is refused. */
function placementOf(part: Part, scope: Scope): Piece {
  const keys = fieldsOf(part);
  const constraints = itemsOf(keys.get('constraints')).flatMap((item) => {
    const translated = constraintsFor(textOf(item));
    const why =
      'machines run Linux, and only node.labels.NAME, node.id, node.hostname and node.platform.arch can be compared';
    if (!translated) scope.report('refused', item, `the constraint ${textOf(item)}`, why);
    return translated ?? [];
  });
  const [first, ...others] = itemsOf(keys.get('preferences'));
  const spread = textOf(fieldsOf(first).get('spread')).replace('node.labels.', '');
  for (const other of others)
    scope.report('ignored', other, 'deploy.placement.preferences', 'only the first preference counts');
  const maxPerNode = keys.get('max_replicas_per_node');
  return {
    placement: {
      ...(constraints.length > 0 && { constraints }),
      ...(spread !== '' && { spread }),
      ...(maxPerNode && { max_per_node: numberOf(maxPerNode, 'deploy.placement.max_replicas_per_node', scope) }),
    },
  };
}

/** Converts `deploy.update_config` to the update settings of a service, and reports the keys without effect. */
function updateOf(part: Part, scope: Scope): Piece {
  const keys = fieldsOf(part);
  const order = textOf(keys.get('order')) === 'start-first' ? 'start-first' : 'stop-first';
  if (!keys.has('order'))
    scope.report(
      'note',
      part,
      'deploy.update_config',
      'without order, an instance stops first; to avoid downtime, set order: start-first',
    );
  const parallelism = keys.get('parallelism');
  const count = parallelism ? numberOf(parallelism, 'deploy.update_config.parallelism', scope) : 1;
  // 0 means all at once.
  const batchSize = count > 0 ? count : 10_000;
  for (const name of ['delay', 'monitor', 'max_failure_ratio']) {
    const key = keys.get(name);
    if (key)
      scope.report(
        'ignored',
        key,
        `deploy.update_config.${name}`,
        'a rollout continues as soon as new instances are ready',
      );
  }
  const failureAction = keys.get('failure_action');
  const update: Service['update'] = {
    order,
    ...(order === 'start-first' ? { max_surge: batchSize } : { max_unavailable: batchSize }),
    ...(failureAction && { auto_rollback: textOf(failureAction) === 'rollback' }),
  };
  return { update };
}

const modes: Rule = (part, scope) => {
  if (textOf(part) === 'global') return { mode: 'global' };
  if (textOf(part) !== 'replicated')
    scope.report('refused', part, 'deploy.mode', `must be replicated or global; found ${textOf(part)}`);
  return {};
};

const labels: Rule = (part) => {
  const normal = fieldsOf(normalizeService({ ...part, value: new Map([['labels', part]]) })).get('labels');
  return { metadata: Object.fromEntries([...fieldsOf(normal)].map(([name, value]) => [name, textOf(value)])) };
};

const ignored =
  (name: string, why: string): Rule =>
  (part, { report }) => {
    report('ignored', part, `deploy.${name}`, why);
    return {};
  };

const rules: ReadonlyMap<string, Rule> = new Map([
  ['mode', modes],
  ['replicas', replicas],
  ['labels', labels],
  ['resources', resourcesOf],
  ['placement', placementOf],
  ['update_config', updateOf],
  ['restart_policy', restartPolicy],
  ['rollback_config', ignored('rollback_config', 'a rollback follows the rules of an update')],
]);

/** Converts the key `deploy`. For a global service it drops the replicas, and all placement except constraints. */
export const deploy: Rule = (part, scope) => {
  const keys: Fields = fieldsOf(part);
  const piece = join(
    [...keys].map(([name, value]) => (plainOf(value) === null ? {} : (rules.get(name)?.(value, scope) ?? {}))),
  );
  if (piece.mode !== 'global') return piece;
  // Docker Compose accepts these beside the mode, and they change nothing about one instance on each machine.
  const { placement: { constraints } = {}, replicas: count, ...others } = piece;
  if (count !== undefined && count !== 1)
    scope.report('ignored', keys.get('replicas') ?? part, 'deploy.replicas', 'each machine runs one instance');
  return { ...others, ...(constraints && { placement: { constraints } }) };
};
