// Converts `network_mode` and `pid`, which may name the machine or another service of the file.
import type { Run, Service } from '#model/core/generated.ts';
import { isNetworkFile, networkFilesOf } from '#model/apps/joins.ts';
import { normalizePath } from '#model/core/path.ts';
import { secretPathOf } from '#model/secrets/secrets.ts';
import { cycleOf } from '#plan/apps/services/dependencies.ts';
import { type Fields, fieldsOf, itemsOf, type Part, textOf } from './file/part.ts';
import type { Piece, Project, Rule, Scope } from './scope.ts';

type Key = 'network_mode' | 'pid';

/** Docker refuses them in a container that joins the network of another. */
const ownNetworkKeys = ['dns', 'expose', 'extra_hosts', 'hostname', 'links', 'mac_address', 'networks', 'ports'];

const servicesOf = ({ model }: Project): Fields => fieldsOf(fieldsOf(model).get('services'));

/** Returns the service that a key names, as `service:NAME` or by its `container_name`. */
function targetOf(keys: Fields, key: Key, project: Project): string | undefined {
  const [, kind, name] = /^(service|container):(.+)$/.exec(textOf(keys.get(key))) ?? [];
  const isIt = ([service, part]: [string, Part]): boolean =>
    name === (kind === 'service' ? service : textOf(fieldsOf(part).get('container_name')));
  return [...servicesOf(project)].find(isIt)?.[0];
}

/** Returns the keys of a service, and of those that it joins through this key, directly or through others. */
function joinChainOf({ keys, project }: Scope, key: Key): Fields[] {
  const chain = new Set([keys]);
  for (const fields of chain) {
    const target = servicesOf(project).get(targetOf(fields, key, project) ?? '');
    if (target && chain.size <= servicesOf(project).size) chain.add(fieldsOf(target));
  }
  return [...chain];
}

/**
 * Converts `service:NAME` in `network_mode` or `pid` to a join of that service. Refuses a target that cannot be joined.
 */
function joining(part: Part, key: Key, scope: Scope): Piece {
  const { keys, project, report, service } = scope;
  const refuse = (why: string): Piece => {
    report('refused', part, key, why);
    return {};
  };
  const target = targetOf(keys, key, project);
  const record = project.names.get(target ?? '')?.record;
  if (target === undefined || record === undefined)
    return refuse(
      `${textOf(part)} is no service of these files, or its profile is not enabled; write host or service:NAME`,
    );
  if (project.stack === undefined) return refuse('only the services of a stack can join each other; add --stack');
  if (project.jobs.has(target))
    return refuse(`${target} is a job, whose container exits; name a service that keeps running`);
  const targetsOf = (name: string): string[] =>
    (['network_mode', 'pid'] as const).flatMap(
      (key) => targetOf(fieldsOf(servicesOf(project).get(name)), key, project) ?? [],
    );
  const cycle = cycleOf(service, targetsOf);
  if (cycle) return refuse(`${cycle.join(' joins ')}, so none of them can start; remove one of these keys`);
  // The namespace of the target is that of the machine, which needs a grant of its own.
  if (joinChainOf(scope, key).some((fields) => textOf(fields.get(key)) === 'host'))
    return { run: key === 'pid' ? { pid: 'host' } : { network: 'host' } };
  if (new Set(targetsOf(service)).size > 1)
    return refuse('network_mode and pid name different services; name the same in both');
  const join = { service: record, ...(key === 'pid' ? { pid: true } : { network: true }) };
  return { ...(key === 'network_mode' && { mesh_mode: 'none' }), run: { join } };
}

/** Checks whether a joiner has more to call than its target: another service, a network, an upstream or a database. */
function mayCallOthers({ keys, project }: Scope): boolean {
  const unjoined = [...servicesOf(project).values()].filter(
    (service) => !textOf(fieldsOf(service).get('network_mode')).includes(':'),
  );
  return unjoined.length > 1 || fieldsOf(project.model).has('networks') || keys.has('x-photoncloud');
}

/** Converts the key `network_mode`. For a joined network, it refuses the keys that only its owner may set. */
export const networkMode: Rule = (part, scope) => {
  if (textOf(part) === 'host') return { run: { network: 'host' } };
  if (textOf(part) === 'none') return { mesh_mode: 'none', run: { network: 'none' } };
  if (['bridge', 'default'].includes(textOf(part))) return {};
  const piece = joining(part, 'network_mode', scope);
  // If the owner of the network has NET_ADMIN, it is probably a VPN client.
  const ownerCapabilities = piece.run?.join ? joinChainOf(scope, 'network_mode').at(-1)?.get('cap_add') : undefined;
  if (
    ownerCapabilities &&
    itemsOf(ownerCapabilities).some((item) => /NET_ADMIN$/i.test(textOf(item))) &&
    mayCallOthers(scope)
  )
    scope.report(
      'note',
      part,
      'network_mode',
      "to call other services, exclude the cluster's service_range from a VPN; see docs/guides/docker-networks.md",
    );
  for (const key of piece.run ? ownNetworkKeys : []) {
    const keyPart = scope.keys.get(key);
    if (keyPart && itemsOf(keyPart).some((item) => textOf(item) !== '' || fieldsOf(item).size > 0))
      scope.report(
        'refused',
        keyPart,
        key,
        `as with Docker, it conflicts with network_mode ${textOf(part)}; set it in that service`,
      );
  }
  return piece;
};

export const pid: Rule = (part, scope) => {
  if (textOf(part) === 'host') return { run: { pid: 'host' } };
  return textOf(part) === '' ? {} : joining(part, 'pid', scope);
};

/** Returns the service, and those that it joins, directly or through others. */
function withTargets(
  service: Service,
  all: readonly Service[],
  follows: (service: Service) => boolean = () => true,
): Service[] {
  const found = new Set([service]);
  for (const service of found) {
    const target = service.run?.join && follows(service) && all.find(({ name }) => name === service.run?.join?.service);
    if (target) found.add(target);
  }
  return [...found];
}

/**
 * Adapts a service that others join: it must run where its joiners can, and update stop-first, as they can't be in two
 * instances.
 */
function asTarget(service: Service, all: readonly Service[]): Service {
  const joiners = all.filter(
    (candidate) => candidate !== service && candidate.run?.join && withTargets(candidate, all).includes(service),
  );
  if (joiners.length === 0) return service;
  const constraints = [...new Set([service, ...joiners].flatMap(({ placement }) => placement?.constraints ?? []))];
  const placement = constraints.length > 0 && { placement: { ...service.placement, constraints } };
  return { ...service, ...placement, update: { order: 'stop-first', ...service.update } };
}

/**
 * Returns a joiner's run spec with its target's mounts of /etc/hosts, /etc/hostname and /etc/resolv.conf, as in Docker.
 */
function runOfJoiner(service: Service, all: readonly Service[]): Run {
  const [, ...targets] = withTargets(service, all, ({ run }) => run?.join?.network === true);
  let { run = {} } = service;
  for (const { files = [], secrets = [], volumes = [] } of targets.map((target) => target.run ?? {})) {
    const own = networkFilesOf(run);
    const isNew = (path: string): boolean => isNetworkFile(path) && !own.includes(normalizePath(path));
    for (const file of files) if (isNew(file.path)) run = { ...run, files: [...(run.files ?? []), file] };
    for (const secret of secrets)
      if (isNew(secretPathOf(secret) ?? '')) run = { ...run, secrets: [...(run.secrets ?? []), secret] };
    for (const volume of volumes) if (isNew(volume.target)) run = { ...run, volumes: [...(run.volumes ?? []), volume] };
  }
  return run;
}

/**
 * Adds to a record what it needs from the services that it joins, or that join it. `all` includes the record itself.
 */
export function withJoined(service: Service, all: readonly Service[]): Service {
  return { ...asTarget(service, all), ...(service.run?.join && { run: runOfJoiner(service, all) }) };
}
