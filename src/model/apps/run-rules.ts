// Rules for `run` of a service, and for the records that take it to a node.
import { specIdOf } from './revision.ts';
import { abilitiesOf, driverFields, driverOfRun, driversThat } from '#model/core/drivers.ts';
import type { Assignment, Run, RunSpec, Service } from '#model/core/generated.ts';
import { isRuntimePath, normalizePath } from '#model/core/path.ts';
import { childPath, type Refuse, refuseDuplicates } from '#model/core/problem.ts';
import { builtInNetworks } from '#model/network/defaults.ts';
import { checkPublish } from '#model/network/rules.ts';
import { checkSecrets } from '#model/secrets/rules.ts';
import { checkVolumes } from '#model/volumes/rules.ts';
import { calledProtocolOf, extraPortsOf } from '#model/network/ports.ts';
import { containerOptionsOf, hasExternalAddress } from './run.ts';
import { isNetworkFile } from './joins.ts';
import { checkModule } from './module-rules.ts';
import { checkUnit } from './unit-rules.ts';

/** Refuses a `run` that lacks what its driver needs, or has a field of another driver. */
function checkDriver(run: Run, refuse: Refuse): void {
  const driver = driverOfRun(run);
  const { fields, hasImage } = abilitiesOf(run);
  if (hasImage && run.image === undefined)
    refuse('$.run.image', undefined, 'required', `is missing: driver ${driver} needs an image`);
  if (!hasImage && run.unit === undefined && !run.command?.[0])
    refuse('$.run.command', run.command, 'required', `must name the program to run: driver ${driver} needs a command`);
  for (const field of driverFields) {
    if (run[field] === undefined || fields.includes(field)) continue;
    const others = driversThat((other) => other.fields.includes(field)).join(' or ');
    refuse(
      `$.run.${field}`,
      run[field],
      'docker_only',
      `is for driver ${others} only; leave it out or use driver ${others}`,
    );
  }
}

/** The helper that waits for a process survives only these, and SIGKILL ends both anyway. */
const processSignals = ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGKILL'];

/** Refuses a join of a service outside the stack, and settings that belong to the joined service. */
function checkJoin(run: Run, { mesh_mode: mode, name, ports, stack }: Service, refuse: Refuse): void {
  if (!run.join) return;
  const { network, pid, service } = run.join;
  if (stack === undefined || !service.startsWith(`${stack}-`) || service === name)
    refuse('$.run.join.service', service, 'stack', `must be another service of the same stack; found ${service}`);
  if (!network && !pid) refuse('$.run.join', run.join, 'required', 'must have network: true, pid: true, or both');
  if (network && (mode !== 'none' || Object.keys(ports).length > 0))
    refuse(
      '$.run.join.network',
      true,
      'network',
      `leaves all calls to ${service}; set mesh_mode to none, and leave out ports and protocol`,
    );
  const networkFields = [
    'network',
    'publish',
    'hostname',
    'dns',
    'extra_hosts',
    'ipv6',
    'internal',
    'isolated',
    'cloud_metadata',
    'external_networks',
  ] as const;
  for (const field of [...(network ? networkFields : []), ...(pid ? (['pid'] as const) : [])])
    if (field in containerOptionsOf(run) || (field === 'publish' && run.publish?.length))
      refuse(`$.run.${field}`, run[field], 'network', `conflicts with run.join; set it in ${service}`);
}

/**
 * Refuses an external network that is repeated, built into Docker or combined with `run.network`, and replicas with a
 * fixed address.
 */
function checkExternalNetworks(run: Run, { replicas = 1 }: Service, refuse: Refuse): void {
  const networks = (run.external_networks ?? []).map(({ name }, at) => ({
    path: `$.run.external_networks[${at}].name`,
    name,
  }));
  refuseDuplicates(networks, ({ name }) => name, refuse, 'is the same network');
  for (const { name, path } of networks) {
    if (builtInNetworks.includes(name))
      refuse(path, name, 'reserved', 'is built into Docker; name a network that was created');
    else if (run.network !== undefined)
      refuse(path, name, 'network', 'conflicts with run.network; leave out one of them');
  }
  if (replicas > 1 && hasExternalAddress(run))
    refuse(
      '$.replicas',
      replicas,
      'address',
      'must be 1, because the container has a fixed address on an external network',
    );
}

/** Applies all rules for the `run` of a service. */
export function checkRun(run: Run, service: Service, refuse: Refuse): void {
  checkDriver(run, refuse);
  checkJoin(run, service, refuse);
  checkExternalNetworks(run, service, refuse);
  checkModule(run, service, refuse);
  checkUnit(run, service, refuse);
  if (run.network === 'none' && (service.mesh_mode !== 'none' || Object.keys(service.ports).length > 0))
    refuse(
      '$.run.network',
      run.network,
      'network',
      'leaves the app without calls and callers; set mesh_mode to none, and leave out ports and protocol',
    );
  const { stop_signal: signal } = run;
  if (signal !== undefined && !abilitiesOf(run).isContainer && !processSignals.includes(signal))
    refuse(
      '$.run.stop_signal',
      signal,
      'enum',
      `of a process must be one of ${processSignals.join(', ')}; found ${signal}`,
    );
  checkVolumes(run, refuse);
  const mounts = [...(run.volumes ?? []).entries()].map(([at, { target }]) => ({
    path: `$.run.volumes[${at}].target`,
    target,
  }));
  for (const field of ['files', 'tmpfs'] as const)
    for (const [at, { path }] of (run[field] ?? []).entries())
      mounts.push({ path: `$.run.${field}[${at}].path`, target: path });
  for (const [at, { source, target = source }] of (run.devices ?? []).entries())
    mounts.push({ path: `$.run.devices[${at}]`, target });
  for (const [at, target] of (run.volume_paths ?? []).entries()) {
    const path = `$.run.volume_paths[${at}]`;
    if (isRuntimePath(target))
      refuse(path, target, 'runtime', 'must not put a volume at /dev, /proc or /sys; choose another path');
    mounts.push({ path, target });
  }
  refuseDuplicates(
    [...mounts, ...checkSecrets(run, mounts, refuse)],
    ({ target }) => normalizePath(target),
    refuse,
    'is mounted twice',
  );
  // Docker would then give a joiner the file of its target instead of its own, and writable.
  for (const [at, { path }] of (run.tmpfs ?? []).entries())
    if (isNetworkFile(path))
      refuse(`$.run.tmpfs[${at}].path`, path, 'file', 'is a file of each container; choose a directory');
  const limits = (run.ulimits ?? []).map(({ name }, at) => ({ path: `$.run.ulimits[${at}]`, name }));
  refuseDuplicates(limits, ({ name }) => name, refuse, 'sets the same limit');
  for (const [name, value] of Object.entries(run.labels ?? {})) {
    if (name.startsWith('photoncloud.'))
      refuse(childPath('$.run.labels', name), value, 'reserved', 'is set by the agent; choose another name');
  }
  checkEnv(run, service, refuse);
  checkPublish(run, service, refuse);
}

/** Refuses environment variables that are set twice, or that conflict with a value that the agent sets. */
function checkEnv(run: Run, service: Service, refuse: Refuse): void {
  const variables = [
    ...Object.entries(run.env ?? {}).map(([name, value]) => ({ path: `$.run.env.${name}`, name, value })),
    ...(run.secrets ?? []).flatMap(({ env, variables: listed = {} }, at) => [
      ...(env === undefined ? [] : [{ path: `$.run.secrets[${at}].env`, name: env, value: env }]),
      ...Object.keys(listed).map((name) => ({
        path: childPath(`$.run.secrets[${at}].variables`, name),
        name,
        value: name,
      })),
    ]),
  ];
  refuseDuplicates(variables, ({ name }) => name, refuse, 'sets the same environment variable');
  for (const { name, path, value } of variables) {
    if (name.startsWith('PHOTONCLOUD_')) refuse(path, value, 'reserved', 'is set by the agent; choose another name');
    // A container listens where its image decides. Without a port, the agent sets none.
    if (abilitiesOf(run).isContainer || calledProtocolOf(service) === undefined) continue;
    const extra = extraPortsOf(service).find(({ port }) => name === `PORT_${port}`);
    // A process gets `PORT` and `PORT_<number>` from the agent, so the service may only repeat its fixed host port.
    if ((name === 'PORT' || extra) && value !== String((extra ?? run).host_port))
      refuse(path, value, 'reserved', 'is set by the agent to the port that the app listens on; leave it out');
  }
}

export function checkAssignment(assignment: Assignment, refuse: Refuse): void {
  if (!assignment.managed) return;
  if (!assignment.run && assignment.spec_id === undefined)
    refuse('$.run', undefined, 'required', 'is missing: a managed assignment needs a program to run');
  if (!assignment.app)
    refuse('$.app', undefined, 'required', 'is missing: a managed assignment needs the address of its app');
}

/** Refuses a run spec whose id is not the digest of its content. */
export function checkRunSpec({ run, spec_id: id }: RunSpec, refuse: Refuse): void {
  try {
    if (specIdOf(run) === id) return;
  } catch {
    // Unknown fields that are nested too deeply have no digest.
  }
  refuse('$.spec_id', id, 'digest', 'must be the digest of run; to change what runs, change the service');
}
