// Words the change of a stack's service in the keys of its compose file. Pure.
// Guarantees: a difference has no value of an environment variable or of a secret, no fingerprint, and no field that
// only the cluster writes.
import { bytesText } from '#model/core/bytes.ts';
import type { Publication, Run, SecretUse, Service } from '#model/core/generated.ts';
import { inWords } from '#model/core/in-words.ts';
import { isObject, sameJson } from '#model/core/json.ts';
import { requestedDatabasesOf, urlSecretOf } from '#model/databases/requests.ts';
import { withoutCredentials } from '#model/secrets/passwords.ts';
import { deploymentSecretName } from '#model/secrets/secrets.ts';
import { withoutDefaults } from '#model/validation/strip-defaults.ts';
import { jobNameOf } from '#plan/databases/records.ts';
import { imageNameOf } from './built-images.ts';

/** One key of a compose service that differs, or one entry of such a key. */
export interface ComposeDifference {
  /** Such as `image`, `environment.LOG_LEVEL` or `x-photoncloud.routes`. */
  key: string;
  before?: string;
  after?: string;
  /** What the values do not show, such as `added` or `has new content`. */
  words?: string;
}

/** One value of a key. A list has a setting for each entry. */
interface Setting {
  key: string;
  /** Absent if the value is secret. */
  text?: string;
  /** What is compared, but not shown. */
  hidden?: unknown;
  /** Says that only `hidden` has changed. Default: `changed`. */
  words?: string;
}

/** The key of a field, alone or with the text of its value; or the settings for a field that is no single key. */
type Rule = string | [key: string, textOf: (value: number) => string] | ((service: Service) => Setting[]);

const seconds = (value: number): string => `${value}s`;
const notShown = (): Setting[] => [];

/** The fields of `run` that Compose names alike. */
const sameNames = [
  'container_name',
  'cpu_shares',
  'cpuset',
  'device_cgroup_rules',
  'devices',
  'dns',
  'dns_search',
  'domainname',
  'extra_hosts',
  'gpus',
  'group_add',
  'hostname',
  'init',
  'ipc',
  'labels',
  'pid',
  'post_start',
  'privileged',
  'stdin_open',
  'stop_signal',
  'sysctls',
  'tmpfs',
  'tty',
  'ulimits',
  'user',
  'working_dir',
];

/** By the path of a field. Any other field is named by its path below `x-photoncloud`, where a file can set it. */
const rules = new Map<string, Rule>([
  ...sameNames.map((name): [string, Rule] => [`run.${name}`, name]),
  ...Object.entries<Rule>({
    'run.image': imageOf,
    'run.command': ({ run }) => [{ key: 'entrypoint', text: inWords(run?.command) }],
    'run.args': ({ run }) => [{ key: 'command', text: inWords(run?.args) }],
    'run.env': ({ run }) => variablesOf(run?.env),
    'run.unset_env': ({ run }) => variablesOf(Object.fromEntries(run?.unset_env?.map((name) => [name, null]) ?? [])),
    'run.secrets': (service) => service.run?.secrets?.flatMap((use) => secretOf(use, service)) ?? [],
    'run.files': ({ run }) => run?.files?.map((file) => contentOf('file', file.path, file)) ?? [],
    'run.volumes': ({ run, stack }) => run?.volumes?.map((volume) => volumeOf(volume, stack)) ?? [],
    'run.publish': ({ run }) => run?.publish?.map(portOf) ?? [],
    'run.network': 'network_mode',
    'run.dns_options': 'dns_opt',
    'run.restart_policy': restartOf,
    'run.stop_timeout_s': ['stop_grace_period', seconds],
    'run.shm_bytes': ['shm_size', bytesText],
    'run.memory_reservation_bytes': ['mem_reservation', bytesText],
    'run.log_file_bytes': ['logging.options.max-size', bytesText],
    'run.log_files': 'logging.options.max-file',
    'run.sandbox.cap_add': 'cap_add',
    'run.sandbox.cap_drop': 'cap_drop',
    'run.sandbox.read_only_root': 'read_only',
    'run.sandbox.pids_limit': 'pids_limit',
    'run.sandbox.no_new_privileges': 'security_opt.no-new-privileges',
    'run.sandbox.unconfined': 'security_opt.unconfined',
    ports: ({ ports }) => Object.values(ports).map((port) => ({ key: 'expose', text: String(port) })),
    extra_ports: ({ extra_ports: ports = [] }) => ports.map(exposedOf),
    udp_ports: ({ udp_ports: ports = [] }) => ports.map((port) => ({ key: 'expose', text: `${port}/udp` })),
    networks: ({ networks = [], stack }) =>
      networks.map((name) => ({ key: 'networks', text: without(`${stack}_`, name) })),
    aliases: 'networks.aliases',
    fixed_addresses: 'networks.ipv4_address',
    after: (service) => dependenciesOf(service, service.after, ' (healthy or completed)'),
    after_started: (service) => dependenciesOf(service, service.after_started, ''),
    routes: ({ routes = [] }) => routes.map(routeOf),
    mode: 'deploy.mode',
    replicas: 'deploy.replicas',
    metadata: 'deploy.labels',
    'resources.cpu_millicores': ['deploy.resources.limits.cpus', (value) => String(value / 1000)],
    'resources.memory_bytes': ['deploy.resources.limits.memory', bytesText],
    'placement.constraints': 'deploy.placement.constraints',
    'placement.spread': 'deploy.placement.preferences.spread',
    'placement.max_per_node': 'deploy.placement.max_replicas_per_node',
    'update.order': 'deploy.update_config.order',
    'health.type': healthTypeOf,
    'health.command': ({ health }) => [{ key: 'healthcheck.test', text: inWords(health?.command) }],
    'health.interval_s': ['healthcheck.interval', seconds],
    'health.timeout_s': ['healthcheck.timeout', seconds],
    'health.start_period_s': ['healthcheck.start_period', seconds],
    'health.start_interval_s': ['healthcheck.start_interval', seconds],
    'health.unhealthy_after': 'healthcheck.retries',
    // These follow from other keys, or the cluster writes them. `describeDatabases` has sentences for `databases`.
    name: notShown,
    stack: notShown,
    kind: notShown,
    protocol: notShown,
    restart: notShown,
    stopped: notShown,
    promoted: notShown,
    returned_to: notShown,
    databases: notShown,
    'metadata.photoncloud.built_as': notShown,
    'run.pinned_image': notShown,
    'run.by_deployer': notShown,
    'run.image_volumes': notShown,
  }),
]);

const maxTextLength = 200;

/** Returns what differs between two records of a service. Without `before`, it is new, and all its keys are listed. */
export function composeDifferences(before: Service | undefined, after: Service): ComposeDifference[] {
  // `describeDatabases` says that a database replaces a variable.
  const replaced = requestedDatabasesOf(after).map(({ env }) => `environment.${env}`);
  const had = Map.groupBy(before ? settingsOf(before) : [], ({ key }) => key);
  const has = Map.groupBy(settingsOf(after), ({ key }) => key);
  const keys = [...new Set([...has.keys(), ...had.keys()])].filter((key) => !replaced.includes(key));

  if (before) return keys.flatMap((key) => compare(key, had.get(key) ?? [], has.get(key) ?? []));

  const settings = keys.flatMap((key) => has.get(key) ?? []);
  return settings.filter(({ key, text }) => key !== 'deploy.replicas' || text !== '1').map(asNew);
}

/** Formats a difference in one line: `image: wordpress:6.5 → wordpress:6.6`. */
export function describeComposeDifference({ after, before, key, words }: ComposeDifference): string {
  const values = [before, after].filter((text) => text !== undefined).join(' → ');
  return `${key}: ${[values, words].filter(Boolean).join(' ')}`;
}

/** Returns a note on a service with the compose key in place of the path at its start, such as `$.replicas`. */
export function withComposeKey(note: string): string {
  const keys: Record<string, string> = { 'run.volumes': 'volumes', 'run.publish': 'ports', 'run.image': 'image' };
  return note.replace(/^\$\.([\w.]+)(?=[[:])/, (_match, path: string) => {
    const rule = rules.get(path);
    return typeof rule === 'string' ? rule : (keys[path] ?? `x-photoncloud.${path}`);
  });
}

function asNew({ key, text }: Setting): ComposeDifference {
  return text === undefined ? { key, words: 'set' } : { key, after: shownTextOf(text) };
}

/** Returns the differences between the settings that a key had and has: changed, removed and added ones. */
function compare(key: string, oldSettings: readonly Setting[], newSettings: readonly Setting[]): ComposeDifference[] {
  const changed = newSettings.flatMap(({ hidden, text, words = 'changed' }) => {
    const previous = oldSettings.filter((setting) => setting.text === text);
    if (previous.length === 0 || previous.some((setting) => sameJson(setting.hidden, hidden))) return [];
    return { key, ...textField('after', text), words };
  });
  const removed = oldSettings.filter(({ text }) => !newSettings.some((setting) => setting.text === text));
  const added = newSettings.filter(({ text }) => !oldSettings.some((setting) => setting.text === text));

  if (removed.length === 1 && added.length === 1) {
    const from = textField('before', removed[0]?.text);
    const to = textField('after', added[0]?.text);
    return [...changed, from.before === to.after ? { key, ...to, words: 'changed' } : { key, ...from, ...to }];
  }
  return [
    ...changed,
    ...removed.map(({ text }) => ({ key, ...textField('before', text), words: 'removed' })),
    ...added.map(({ text }) => ({ key, ...textField('after', text), words: 'added' })),
  ];
}

function textField(name: 'before' | 'after', text: string | undefined): Pick<ComposeDifference, 'before' | 'after'> {
  return text === undefined ? {} : { [name]: shownTextOf(text) };
}

/** Returns a text without its passwords, and limited in length. */
function shownTextOf(text: string): string {
  const shown = withoutCredentials(text);
  return shown.length > maxTextLength ? `${shown.slice(0, maxTextLength).toWellFormed()}…` : shown;
}

/** Lists the fields of a service as settings to compare, under their names in a compose file. */
function settingsOf(service: Service): Setting[] {
  const fields = withoutDefaults('service', service) as Service;
  // Their defaults are worth a line such as `1 → 3`, and the record has another default for `restart` than Compose.
  const replicas = service.kind === 'job' || service.mode === 'global' ? undefined : (service.replicas ?? 1);
  const run = { ...fields.run, restart_policy: service.run?.restart_policy ?? 'always' };

  const visit = (path: string, key: string, value: unknown): Setting[] => {
    const rule = rules.get(path);
    if (value === undefined) return [];
    if (typeof rule === 'function') return rule(service);
    if (Array.isArray(rule)) return [{ key: rule[0], text: rule[1](value as number) }];

    const named = rule ?? key;
    if (!isObject(value)) return [value].flat().map((entry) => settingOf(named, entry));
    return Object.entries(value).flatMap(([name, field]) => visit(`${path}.${name}`, `${named}.${name}`, field));
  };
  const { run: _withoutPolicy, ...others } = fields;
  const all = Object.entries({ run, ...others, replicas });
  return all.flatMap(([name, value]) => visit(name, `x-photoncloud.${name}`, value));
}

/** Returns a setting to compare. Its text hides the values of environment variables, including those of hooks. */
function settingOf(key: string, value: unknown): Setting {
  if (key.includes('.env.')) return { key, hidden: value };
  if (typeof value === 'string') return { key, text: value };
  const json = JSON.stringify(value, (name, field: unknown) => (name === 'env' ? undefined : field));
  return { key, text: inWords(JSON.parse(json)), hidden: value };
}

function without(prefix: string, name: string): string {
  return name.startsWith(prefix) ? name.slice(prefix.length) : name;
}

/**
 * Returns the image of a service as a setting to compare. A note says that a tag names another image, so only the id of
 * a built image is compared.
 */
function imageOf(service: Service): Setting[] {
  return [{ key: 'image', text: imageNameOf(service) ?? '', hidden: service.run?.image, words: 'was built again' }];
}

function variablesOf(values: Readonly<Record<string, unknown>> = {}): Setting[] {
  return Object.entries(values).map(([name, hidden]) => ({ key: `environment.${name}`, hidden }));
}

function contentOf(key: string, text: string, hidden: unknown): Setting {
  return { key, text, hidden, words: 'has new content or settings' };
}

/** Lists the settings to compare for one secret of a service. The URL of a managed database has none. */
function secretOf(use: SecretUse, service: Service): Setting[] {
  const { env, name, target = name, variables } = use;
  if (variables) return variablesOf(variables);
  if (requestedDatabasesOf(service).some((database) => urlSecretOf(database).name === name)) return [];

  if (name.startsWith(deploymentSecretName('file', ''))) return [contentOf('file', target, use)];
  if (name.startsWith(deploymentSecretName('config', ''))) return [contentOf('file', target, use)];
  const own = without(deploymentSecretName('secret', ''), name);
  const isUsual = env === undefined && without('/run/secrets/', target) === own;
  return [contentOf('secrets', isUsual ? own : `${own} as ${env ?? target}`, use)];
}

function volumeOf(volume: NonNullable<Run['volumes']>[number], stack: string | undefined): Setting {
  const { origin, per_slot: isAnonymous, read_only: isReadOnly, source, target } = volume;
  const written = origin === undefined ? without(`${stack}_`, source) : without(`${stack}:`, origin);
  const parts = [...(isAnonymous ? [] : [written]), target, ...(isReadOnly ? ['ro'] : [])];
  return contentOf('volumes', parts.join(':'), volume);
}

function portOf({ address, host_port: hostPort, port, protocol }: Publication): Setting {
  const ip = address?.includes(':') ? `[${address}]` : address;
  const parts = ip === undefined ? [hostPort ?? [], port].flat() : [ip, hostPort ?? '', port];
  return { key: 'ports', text: `${parts.join(':')}${protocol === 'udp' ? '/udp' : ''}` };
}

function exposedOf({
  port,
  protocol: _followsRoutes,
  ...settings
}: NonNullable<Service['extra_ports']>[number]): Setting {
  return { key: 'expose', text: String(port), hidden: Object.keys(settings).length > 0 ? settings : undefined };
}

function restartOf({ kind, run }: Service): Setting[] {
  const policy = run?.restart_policy ?? 'always';
  // That is what a file without the key gets.
  if (policy === 'on-failure' || kind === 'job') return [];
  return [{ key: 'restart', text: policy === 'never' ? 'no' : policy }];
}

function healthTypeOf({ health }: Service): Setting[] {
  if (health?.type === 'none') return [{ key: 'healthcheck.disable', text: 'true' }];
  return health?.type === 'image' ? [] : [{ key: 'x-photoncloud.health.type', text: health?.type ?? '' }];
}

function dependenciesOf(service: Service, names: readonly string[] = [], condition: string): Setting[] {
  const databaseJobs = requestedDatabasesOf(service).map(jobNameOf);
  return names
    .filter((name) => !databaseJobs.includes(name))
    .map((name) => ({ key: 'depends_on', text: without(`${service.stack}-`, name) + condition }));
}

function routeOf(route: NonNullable<Service['routes']>[number]): Setting {
  const { host, listen, path = '', ...others } = route;
  const options = Object.entries(others).map(([name, value]) => `${name}: ${settingOf(name, value).text}`);
  const address = host === undefined ? `port ${listen}` : host + path;
  return { key: 'x-photoncloud.routes', text: options.length > 0 ? `${address} (${options.join(', ')})` : address };
}
