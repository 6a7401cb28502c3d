// The rules for the keys of a service.
import type { Run } from '#model/core/generated.ts';
import { build } from './build.ts';
import { checkFields } from './check.ts';
import { command, entrypoint } from './command-line.ts';
import { containerKeys } from './container-keys.ts';
import { cpus, deploy, gpus, memory, pids, platform, replicas } from './deploy.ts';
import { envFile, labelFile } from './env-files.ts';
import { type Fields, fieldsOf, isOn, itemsOf, type Part, textOf } from './file/part.ts';
import { healthcheck } from './health.ts';
import { postStart, preStart } from './hooks.ts';
import { networkMode, pid } from './joins.ts';
import { dependsOn, links, restart } from './lifecycle.ts';
import { tmpfs, volumes } from './mounts.ts';
import { isReachedAs, withRecordNames } from './names.ts';
import { ports } from './publish.ts';
import { bytesOf, numberOf, type Piece, type Rule, type Scope, secondsOf, variablesOf } from './scope.ts';
import { configs, reportReadable, secrets } from './secrets.ts';
import { unsupported } from './unsupported.ts';

const texts = (part: Part): string[] => itemsOf(part).map(textOf);

function textsOf(fields: Fields): Record<string, string> {
  return Object.fromEntries([...fields].map(([name, part]) => [name, textOf(part)]));
}

const image: Rule = (part) => ({ run: { image: textOf(part) } });

/**
 * Converts `environment`. A name without a value gets that of the project; if there is none, it unsets the variable of
 * the image.
 */
const environment: Rule = (part, { project }) => {
  const env = variablesOf(part, project);
  const unset = [...fieldsOf(part).keys()].filter((name) => name !== '' && !Object.hasOwn(env, name));
  return { run: { env, ...(unset.length > 0 && { unset_env: unset.sort() }) } };
};

const ulimits: Rule = (part, scope) => ({
  run: {
    ulimits: [...fieldsOf(part)].map(([name, limit]) => {
      const number = (key: string): number => numberOf(fieldsOf(limit).get(key) ?? limit, `ulimits.${name}`, scope);
      return { name, soft: number('soft'), hard: number('hard') } as NonNullable<Run['ulimits']>[number];
    }),
  },
});

const plainCapability = (name: string): string => name.toUpperCase().replace(/^CAP_/, '');

/** Reports the options below `networks` that have no effect. It adds no field to the record. */
const networks: Rule = (part, { project, report, service }) => {
  const name = project.names.get(service) ?? { record: service, aliases: [] };
  for (const network of fieldsOf(part).values()) {
    for (const [key, option] of fieldsOf(network)) {
      if (key === 'ipv4_address' || key === 'ipv6_address') continue;
      const unusableAliases = itemsOf(option)
        .map(textOf)
        .filter((alias) => !isReachedAs(name, alias));
      if (key !== 'aliases') report('ignored', option, `networks.${key}`, 'the agent chooses addresses');
      else if (unusableAliases.length > 0)
        report('ignored', option, `the alias ${unusableAliases.join(', ')}`, `calls must use ${name.record}`);
    }
  }
  return {};
};

const containerName: Rule = (part, { project, report, service }) => {
  const name = project.names.get(service);
  if (name && !isReachedAs(name, textOf(part)))
    report('ignored', part, 'container_name as an alias', `calls must use ${name.record}`);
  return textOf(part) === '' ? {} : { run: { container_name: textOf(part) } };
};

const extraHosts: Rule = (part, { report }) => {
  const hosts = [...fieldsOf(part)].map(([name, addresses]) => {
    const [first = '', ...others] = texts(addresses);
    if (others.length > 0)
      report('ignored', addresses, `extra_hosts.${name}: ${others.join(', ')}`, 'a name has one address');
    return [name, first.replace(/^\[(.*)\]$/, '$1')];
  });
  return { run: { extra_hosts: Object.fromEntries(hosts) as Record<string, string> } };
};

/** Converts `x-photoncloud`: the fields of the record that no other key can set, such as `routes`. */
const recordFields: Rule = (part, { project, report }) => {
  const fixed = ['name', 'stack', 'aliases', 'fixed_addresses', 'kind', 'ports', 'protocol'];
  for (const [name, value] of fieldsOf(part))
    if (fixed.includes(name))
      report('refused', value, `x-photoncloud.${name}`, 'it follows from the other keys of the service');
  const { piece, problems } = checkFields(withRecordNames(part, project.names));
  for (const { at, path, why } of problems) report('refused', at, `x-photoncloud${path}`, why);
  return problems.length > 0 || fixed.some((name) => fieldsOf(part).has(name)) ? {} : piece;
};

/** Skips a key that ports.ts or convert.ts reads. */
const elsewhere: Rule = () => ({});

/** In this order, so that later values replace earlier ones. */
const rules: ReadonlyMap<string, Rule> = new Map(
  Object.entries({
    build,
    image,
    entrypoint,
    command,
    env_file: envFile,
    environment,
    ...containerKeys,
    group_add: (part) => ({ run: { group_add: texts(part) } }),
    init: (part) => (isOn(part) ? { run: { init: true } } : {}),
    read_only: (part) => (isOn(part) ? { run: { sandbox: { read_only_root: true } } } : {}),
    stop_grace_period: (part, scope) => ({
      run: { stop_timeout_s: Math.ceil(secondsOf(part, 'stop_grace_period', scope)) },
    }),
    shm_size: (part, scope) => ({ run: { shm_bytes: bytesOf(part, 'shm_size', scope) } }),
    ulimits,
    sysctls: (part) => ({ run: { sysctls: textsOf(fieldsOf(part)) } }),
    extra_hosts: extraHosts,
    label_file: labelFile,
    labels: (part) => ({ run: { labels: textsOf(fieldsOf(part)) } }),
    cap_add: (part) => ({ run: { sandbox: { cap_add: texts(part).map(plainCapability) } } }),
    cap_drop: (part) => ({ run: { sandbox: { cap_drop: texts(part).map(plainCapability) } } }),
    gpus,
    tmpfs,
    volumes,
    volumes_from: elsewhere,
    configs,
    secrets,
    healthcheck,
    pre_start: preStart,
    post_start: postStart,
    depends_on: dependsOn,
    links,
    restart,
    networks,
    network_mode: networkMode,
    pid,
    privileged: (part) => (isOn(part) ? { run: { privileged: true } } : {}),
    container_name: containerName,
    scale: replicas,
    cpus,
    mem_limit: memory,
    pids_limit: pids,
    deploy,
    platform,
    ports,
    expose: elsewhere,
    profiles: elsewhere,
    'x-photoncloud': recordFields,
  } satisfies Record<string, Rule>),
);

export const knownKeys: ReadonlySet<string> = new Set([...rules.keys(), ...unsupported.keys()]);

/** Converts each key of a service to the piece that it adds to the record, and reports unsupported keys. */
export function piecesOf(scope: Scope): { key: string; part: Part; piece: Piece }[] {
  for (const [key, part] of scope.keys) {
    const [effect, why] = unsupported.get(key) ?? [];
    if (effect !== undefined && why !== undefined) scope.report(effect, part, key, why);
  }
  reportReadable(scope);
  return [...rules].flatMap(([key, rule]) => {
    const part = scope.keys.get(key);
    return part ? [{ key, part, piece: rule(part, scope) }] : [];
  });
}
