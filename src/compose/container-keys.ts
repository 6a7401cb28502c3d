// Keys of a service that only set options of its container.
import { commandLine, commandName } from '#model/core/advice.ts';
import { referenceOf } from '#plan/images/reference.ts';
import type { PullPolicy } from '#plan/stacks/pulls.ts';
import { normalizePath } from '#model/core/path.ts';
import { cpus, join, memoryReservation } from './deploy.ts';
import { fieldsOf, isOn, itemsOf, type Part, textOf } from './file/part.ts';
import { isReachedAs } from './names.ts';
import { bytesOf, numberOf, type Piece, type Rule, type Scope } from './scope.ts';

const texts = (part: Part): string[] => itemsOf(part).map(textOf).filter(Boolean);

/** Wraps a rule so that an empty text, as from an unset variable, counts as an absent key. */
const unlessEmpty =
  (rule: Rule): Rule =>
  (part, scope) =>
    part.value === '' ? {} : rule(part, scope);

const workingDir: Rule = (part, { report }) => {
  if (textOf(part).startsWith('/')) return { run: { working_dir: textOf(part) } };
  const path = normalizePath(`/${textOf(part)}`);
  report('note', part, 'working_dir', `Docker needs an absolute path, so ${path} is used`);
  return { run: { working_dir: path } };
};

const hostname: Rule = (part, { project, report, service }) => {
  const name = project.names.get(service);
  if (name && !isReachedAs(name, textOf(part)))
    report('ignored', part, 'the hostname as an alias', `calls must use ${name.record}`);
  return { run: { hostname: textOf(part) } };
};

/** The signals of Linux, from number 1 on. */
const signals = [
  ...'HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT'.split(' '),
  ...'CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS 32 33 RTMIN'.split(' '),
  ...Array.from({ length: 15 }, (_, at) => `RTMIN+${at + 1}`),
  ...Array.from({ length: 14 }, (_, at) => `RTMAX-${14 - at}`),
  'RTMAX',
];
const otherSignalNames = new Map(Object.entries({ CLD: 'CHLD', IOT: 'ABRT', POLL: 'IO' }));

const stopSignal: Rule = (part) => {
  const name = textOf(part).toUpperCase().replace(/^SIG/, '');
  return { run: { stop_signal: `SIG${signals[Number(name) - 1] ?? otherSignalNames.get(name) ?? name}` } };
};

const profileByOption = new Map([
  ['seccomp=unconfined', 'seccomp'],
  ['apparmor=unconfined', 'apparmor'],
  ['label=disable', 'selinux'],
] as const) as ReadonlyMap<string, 'seccomp' | 'apparmor' | 'selinux'>;

/** Converts Compose's `security_opt` into settings of the sandbox. Custom profiles are reported as ignored. */
const securityOpt: Rule = (part, { report }) => {
  const pieces = itemsOf(part).map((item): Piece => {
    const option = textOf(item).replace(/[:=]/, '=');
    if (option.startsWith('no-new-privileges'))
      return { run: { sandbox: { no_new_privileges: !option.endsWith('=false') } } };
    const profile = profileByOption.get(option);
    if (profile) return { run: { sandbox: { unconfined: [profile] } } };
    if (!['apparmor=docker-default', 'seccomp=builtin'].includes(option))
      report('ignored', item, `security_opt: ${textOf(item)}`, 'the default profiles of the engine apply');
    return {};
  });
  return join(pieces);
};

/** Converts `devices`, each given as `SOURCE[:TARGET][:PERMISSIONS]` or as fields. */
const devices: Rule = (part) => ({
  run: {
    devices: itemsOf(part).map((item) => {
      const keys = fieldsOf(item);
      const [shortSource = '', ...rest] = textOf(item).split(':');
      const shortPermissions = /^[rwm]+$/.test(rest.at(-1) ?? '') ? rest.pop() : rest[1];
      const source = textOf(keys.get('source')) || shortSource;
      const target = textOf(keys.get('target')) || rest[0];
      const permissions = textOf(keys.get('permissions')) || shortPermissions;
      return {
        source,
        ...(target && target !== source && { target }),
        ...(permissions && permissions !== 'rwm' && { permissions }),
      };
    }),
  },
});

/** Converts `runtime: nvidia` to the GPUs that `NVIDIA_VISIBLE_DEVICES` names, unless other keys request GPUs. */
function nvidiaGpus(part: Part, { keys, project, report }: Scope): Piece {
  const reserved = fieldsOf(fieldsOf(fieldsOf(keys.get('deploy')).get('resources')).get('reservations'));
  if (keys.has('gpus') || reserved.has('devices')) return {};
  const name = 'NVIDIA_VISIBLE_DEVICES';
  const variable = fieldsOf(keys.get('environment')).get(name);
  const variableValue =
    variable && variable.value !== null ? textOf(variable) : variable && project.variables.get(name);
  if (variableValue === undefined)
    report('note', part, 'runtime', `the app gets all GPUs; to choose some, set ${name} in environment`);
  return { run: { gpus: (variableValue ?? 'all').split(/, */).filter((gpu) => !['', 'none', 'void'].includes(gpu)) } };
}

/** Converts `runtime`. The machine's default runtime stays: an operator may have chosen one that isolates better. */
const runtime: Rule = (part, scope) => {
  const { report } = scope;
  if (textOf(part) === 'nvidia') return nvidiaGpus(part, scope);
  if (!['runc', 'io.containerd.runc.v2'].includes(textOf(part)))
    report('refused', part, 'runtime', 'the engine of the machine decides; for GPUs set gpus');
  return {};
};

const ipc: Rule = (part, { report }) => {
  if (textOf(part) === 'host') return { run: { ipc: 'host' } };
  if (!['private', 'shareable'].includes(textOf(part)))
    report('ignored', part, 'ipc', "each container has its own, or with host the machine's");
  return {};
};

/** Converts `dns` and keeps two servers: Docker asks three, and the first one resolves the names of services. */
const dns: Rule = (part, { report }) => {
  const servers = texts(part);
  if (servers.length > 2)
    report('ignored', part, `dns: ${servers.slice(2).join(', ')}`, 'a container asks only two servers of its own');
  return { run: { dns: servers.slice(0, 2) } };
};

const usualShares = 1024;

const cpuShares: Rule = (part, scope) => {
  const shares = numberOf(part, 'cpu_shares', scope);
  if (shares > usualShares)
    scope.report(
      'ignored',
      part,
      'cpu_shares',
      `no app gets more than the usual ${usualShares}; lower those of the other services`,
    );
  return shares > 0 && shares < usualShares ? { run: { cpu_shares: Math.max(2, shares) } } : {};
};

const usualPeriodUs = 100_000;

const cpuQuota: Rule = (part, scope) => {
  const period = scope.keys.get('cpu_period');
  const periodUs = (period && numberOf(period, 'cpu_period', scope)) || usualPeriodUs;
  return cpus({ ...part, value: numberOf(part, 'cpu_quota', scope) / periodUs }, scope);
};

function memoryLimitOf(scope: Scope): number | undefined {
  const limits = fieldsOf(fieldsOf(fieldsOf(scope.keys.get('deploy')).get('resources')).get('limits'));
  const limit = limits.get('memory') ?? scope.keys.get('mem_limit');
  return limit && bytesOf(limit, 'memory', scope);
}

/**
 * Reports `memswap_limit` as ignored, unless it equals the memory limit: that turns swap off, as the agent does anyway.
 */
const memswapLimit: Rule = (part, scope) => {
  const limit = memoryLimitOf(scope);
  if (limit && (textOf(part) === '-1' || bytesOf(part, 'memswap_limit', scope) !== limit))
    scope.report('ignored', part, 'memswap_limit', 'containers with a memory limit do not swap');
  return {};
};

/** Converts Compose's `logging` into limits of the log files. Other drivers and options are reported as ignored. */
const logging: Rule = (part, scope) => {
  const keys = fieldsOf(part);
  const why = `the engine of the machine decides; ${commandName('readLogs').text} shows the output`;
  if (!['', 'json-file', 'local'].includes(textOf(keys.get('driver')))) {
    scope.report('ignored', part, 'logging', why);
    return {};
  }
  const pieces = [...fieldsOf(keys.get('options'))].map(([name, option]): Piece => {
    const key = `logging.options.${name}`;
    if (name === 'max-size')
      return { run: { log_file_bytes: clampAndReport(1024, 2 ** 30, bytesOf(option, key, scope), option) } };
    if (name === 'max-file')
      return { run: { log_files: clampAndReport(1, 100, numberOf(option, key, scope), option) } };
    scope.report('ignored', option, key, why);
    return {};
  });
  return join(pieces);

  function clampAndReport(least: number, max: number, value: number, option: Part): number {
    const clamped = Math.max(least, Math.min(max, value));
    if (clamped !== value)
      scope.report('ignored', option, `logging: ${textOf(option)}`, `the nearest allowed value is used: ${clamped}`);
    return clamped;
  }
};

const pullPolicies = new Map<string, PullPolicy>([
  ['always', 'always'],
  ['missing', 'missing'],
  ['if_not_present', 'missing'],
  ['never', 'never'],
  ['build', 'never'],
]);

/**
 * Returns the `pull_policy` of a service. A period, such as `daily`, counts as `always`. Returns undefined if none is
 * set, or for `missing` with the tag `latest`.
 */
export function pullPolicyOf({ keys }: Scope): PullPolicy | undefined {
  const text = textOf(keys.get('pull_policy'));
  const policy = text === '' ? undefined : (pullPolicies.get(text) ?? 'always');
  // The Compose Specification pulls `latest` also with `missing`.
  return policy === 'missing' && referenceOf(textOf(keys.get('image'))).tag === 'latest' ? undefined : policy;
}

/** Reports how Compose's `pull_policy` differs from what a deployment does. It sets no field. */
const pullPolicy: Rule = (part, { keys, report }) => {
  const image = textOf(keys.get('image'));
  if (textOf(part) === 'never' && !keys.has('build') && !/^(localhost\/|sha256:)/.test(image)) {
    const instead = `to run only an image that the machines have, name it localhost/…, or use: ${commandLine('pushLocalImage', { image })}`;
    report(
      'ignored',
      part,
      'pull_policy: never for a new image',
      `it is pulled from its registry, and then kept; ${instead}`,
    );
  }
  if (!pullPolicies.has(textOf(part)))
    report(
      'note',
      part,
      'pull_policy',
      'each deployment checks the tag; for a schedule, set update.follow in x-photoncloud',
    );
  return {};
};

/** Accepts a key that has no effect with `docker compose up --detach` on Linux either. */
const withoutEffect: Rule = () => ({});

const rules = {
  user: (part) => ({ run: { user: textOf(part) } }),
  working_dir: workingDir,
  hostname,
  domainname: (part) => ({ run: { domainname: textOf(part) } }),
  stop_signal: stopSignal,
  security_opt: securityOpt,
  devices,
  device_cgroup_rules: (part) => ({ run: { device_cgroup_rules: texts(part) } }),
  runtime,
  ipc,
  tty: (part) => (isOn(part) ? { run: { tty: true } } : {}),
  stdin_open: (part) => (isOn(part) ? { run: { stdin_open: true } } : {}),
  dns,
  dns_search: (part) => ({ run: { dns_search: texts(part) } }),
  dns_opt: (part) => ({ run: { dns_options: texts(part) } }),
  cpu_shares: cpuShares,
  cpuset: (part) => ({ run: { cpuset: textOf(part) } }),
  cpu_quota: cpuQuota,
  // Read with cpu_quota.
  cpu_period: withoutEffect,
  mem_reservation: memoryReservation,
  memswap_limit: memswapLimit,
  logging,
  pull_policy: pullPolicy,
  attach: withoutEffect,
  develop: withoutEffect,
  cpu_count: withoutEffect,
  cpu_percent: withoutEffect,
} satisfies Record<string, Rule>;

export const containerKeys: Record<string, Rule> = Object.fromEntries(
  Object.entries(rules).map(([key, rule]) => [key, unlessEmpty(rule)]),
);
