// Rules that JSON Schema can't express, because they concern several fields of a record. They are checked after the schema.
import { addressKindOf, calledName, isLoopback, isUnspecified, normalizedIp, isNumericHost } from '#model/core/address.ts';
import { specIdOf } from '#model/core/digest.ts';
import { abilitiesOf, driverFields, driverOfRun, driversThat } from '#model/core/drivers.ts';
import { constraintsOf, parseConstraint } from '#model/placement/constraints.ts';
import {
  calledProtocolOf,
  claimedPortsOf,
  dataVolumes,
  containerOptionsOf,
  extraPortsOf,
  hasEveryPort,
  healthOf,
  updateOf,
  slotSuffix,
} from '#model/apps/defaults.ts';
import type { Assignment, ClusterMeta, Grant, IngressTable, MTLSPolicy, Node, Run, RunSpec, Service } from '#model/core/generated.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import { parseServiceRange, serviceRangeOf } from '#model/network/service-range.ts';
import { wireguardRangeOf } from '#model/network/wireguard.ts';
import { checkBackup } from '#model/backups/rules.ts';
import { childPath, type Problem, type Refuse, show } from './problem.ts';
import { checkRouteOptions } from '#model/ingress/route-option-rules.ts';
import { checkSecrets } from '#model/secrets/rules.ts';
import { isNetworkFile } from '#model/apps/joins.ts';
import { isRuntimePath, normalizePath } from '#model/core/path.ts';
import { isHttpRoute, streamName, streamsOf } from '#model/ingress/routes.ts';
import { checkModule } from '#model/apps/module-rules.ts';
import { checkStreams } from '#model/ingress/stream-rules.ts';
import { checkUnit } from '#model/apps/unit-rules.ts';

/** Service name of the mesh on ingress nodes. No Service record may have it. */
export const reservedService = 'ingress';
/** People, as callers in policies: they use `photoncloud-ctl port-forward`. No Service record may have this name. */
export const peopleCaller = 'port-forward';

/** Rules that a record breaks although its schema accepts it. */
export function checkRules(kind: Kind, record: AnyRecord): Problem[] {
  const problems: Problem[] = [];
  const refuse: Refuse = (path, found, rule, message) => problems.push({ path, found: show(found), rule, message });
  if (kind === 'service') checkService(record as Service, refuse);
  else if (kind === 'grant') checkGrant(record as Grant, refuse);
  else if (kind === 'node') checkNode(record as Node, refuse);
  else if (kind === 'assignment') checkAssignment(record as Assignment, refuse);
  else if (kind === 'run-spec') checkRunSpec(record as RunSpec, refuse);
  else if (kind === 'ingress') checkIngress(record as IngressTable, refuse);
  else if (kind === 'cluster') checkCluster(record as ClusterMeta, refuse);
  else if (kind === 'policy') checkPolicy(record as MTLSPolicy, refuse);
  if (kind === 'service' || kind === 'cluster') checkBackup(record as Service | ClusterMeta, refuse);
  return problems;
}

function checkService(service: Service, refuse: Refuse): void {
  if (service.name === reservedService) {
    refuse('$.name', service.name, 'reserved', `${reservedService} is reserved for the mesh on ingress nodes; choose another name`);
  }
  if (service.name === peopleCaller)
    refuse('$.name', service.name, 'reserved', `${peopleCaller} is reserved for people in policies; choose another name`);
  checkStack(service, refuse);
  if (service.udp_ports && !hasEveryPort(service))
    refuse('$.udp_ports', service.udp_ports, 'stack', 'are for the containers of a stack that have a sidecar and a bridge; leave them out');
  checkJob(service, refuse);
  checkGlobal(service, refuse);
  if (service.kind !== 'job' && calledProtocolOf(service) === undefined) checkPortless(service, refuse);
  const version = service.metadata?.['version'];
  if (version !== undefined && version.length > 128) {
    refuse(
      '$.metadata.version',
      version,
      'maxLength',
      `is copied to the instances and must have at most 128 characters; found ${version.length}`,
    );
  }
  checkExtraPorts(service, refuse);
  if (service.run) checkRun(service.run, service, refuse);
  checkUpdate(service, refuse);
  checkManagedOnly(service, refuse);
  checkHealth(service, refuse);
  checkRoutes(service, refuse);
  checkTls(service, refuse);
  checkRouteOptions(service, refuse);
  checkStreams(service, refuse);
  checkUpstreams(service, refuse);
  checkConstraints(service, refuse);
}

/** The content of expressions is checked in `expressions.ts`. */
function checkConstraints(service: Service, refuse: Refuse): void {
  for (const { path, text } of constraintsOf(service)) {
    const constraint = parseConstraint(text);
    const forms = 'label==value, label!=value, label in (a, b), = EXPRESSION, beside SERVICE or not beside SERVICE';
    if (!constraint) refuse(path, text, 'constraint', `must be ${forms}; found ${show(text)}`);
    if (constraint?.form !== 'affinity') continue;
    if (constraint.service === service.name)
      refuse(path, text, 'self', 'must name another service; to keep replicas apart, set placement.max_per_node');
    else if (service.mode === 'global') refuse(path, text, 'global', 'is not for mode global; choose its nodes by their labels');
  }
}

function checkStack({ aliases, name, networks, stack }: Service, refuse: Refuse): void {
  if (networks && stack === undefined) refuse('$.networks', networks, 'stack', 'connect stacks; set stack, or leave them out');
  if (stack !== undefined && !name.startsWith(`${stack}-`))
    refuse('$.name', name, 'stack', `must start with ${stack}-, because the service belongs to the stack ${stack}; found ${name}`);
  if (aliases && stack === undefined)
    refuse('$.aliases', aliases, 'stack', 'are for the services of the same stack; set stack, or leave them out');
}

/** A service that nothing calls has no ports at all: with a protocol or other ports, one was forgotten. */
function checkPortless({ drain_s, health, ports, protocol, run, traffic }: Service, refuse: Refuse): void {
  if (!run || protocol !== 'tcp' || Object.keys(ports).length > 0) {
    const message = `must have the port of the protocol: ${protocol}; found ${show(ports)}. If nothing calls the service, leave out both ports and protocol`;
    refuse('$.ports', ports, 'protocol_port', message);
    return;
  }
  const probe = health?.type !== undefined && ['http', 'tcp', 'grpc'].includes(health.type) ? health.type : undefined;
  const needPort = { traffic, 'health.type': probe, 'health.path': health?.path, 'run.host_port': run.host_port };
  for (const [path, value] of Object.entries(needPort)) {
    if (value === undefined) continue;
    refuse(`$.${path}`, value, 'port', 'needs a port, and this service has none; set protocol and ports, or leave it out');
  }
  if (drain_s !== undefined)
    refuse('$.drain_s', drain_s, 'port', 'is for connections, which a service without ports does not get; set run.stop_timeout_s instead');
}

/** Callers choose a port by its number, and a node has each of its ports only once. */
function checkExtraPorts(service: Service, refuse: Refuse): void {
  const { extra_ports: extra = [], ports, protocol, run } = service;
  const main = ports[protocol];
  if (extra.length === 0) return;
  if (main === undefined) {
    const message = 'need a main port, which gets the calls to all other ports; set protocol and ports';
    return refuse('$.extra_ports', extra, 'protocol_port', message);
  }
  const inside = extra.map(({ port }, at) => ({ path: `$.extra_ports[${at}].port`, port }));
  refuseDuplicates([{ path: `$.ports.${protocol}`, port: main }, ...inside], ({ port }) => String(port), refuse, 'is the same port');
  const fixed = extra.map(({ host_port: port }, at) => ({ path: `$.extra_ports[${at}].host_port`, port }));
  const onNode = [{ path: '$.run.host_port', port: run?.host_port }, ...fixed].filter(({ port }) => port !== undefined);
  refuseDuplicates(onNode, ({ port }) => String(port), refuse, 'is the same port of the node');
}

/** The fields that a job does not have. */
export const serviceOnly = [
  'mode',
  'replicas',
  'stopped',
  'last_update',
  'returned_to',
  'promoted',
  'routes',
  'update',
  'health',
  'disconnect',
  'recover',
  'restart',
  'pre_stop',
  'backup',
  'extra_ports',
] as const;

/** A job has no replicas, receives no calls and is not replaced while it runs. A service has no runs. */
function checkJob(service: Service, refuse: Refuse): void {
  const isJob = service.kind === 'job';
  for (const field of isJob ? serviceOnly : (['job', 'schedule'] as const)) {
    if (service[field] === undefined) continue;
    const message = isJob ? 'is for long-running services; leave it out of a job' : 'is for jobs; leave it out or set kind to job';
    refuse(`$.${field}`, service[field], isJob ? 'service_only' : 'job_only', message);
  }
  if (isJob && !service.run) refuse('$.run', undefined, 'required', 'is missing: a job needs a program to run');
  if (isJob && service.run?.restart_policy !== undefined)
    refuse('$.run.restart_policy', service.run.restart_policy, 'service_only', 'is for long-running services; set job.retries instead');
  for (const field of ['after', 'after_started'] as const) {
    const at = service[field]?.indexOf(service.name) ?? -1;
    if (at >= 0) refuse(childPath(`$.${field}`, at), service.name, 'self', 'must not contain the service itself');
  }
}

function checkGlobal({ mode, placement = {}, recover, replicas, run }: Service, refuse: Refuse): void {
  if (mode !== 'global') return;
  if (!run) refuse('$.mode', mode, 'run', 'has no effect without run, because the agent does not start this app; leave it out');
  const { max_per_node: most, preferences, spread } = placement;
  const counts = { replicas, recover, 'placement.spread': spread, 'placement.max_per_node': most, 'placement.preferences': preferences };
  for (const [path, value] of Object.entries(counts))
    if (value !== undefined)
      refuse(`$.${path}`, value, 'global', 'is not for mode global, which runs one instance on each node; leave it out');
}

function checkDriver(run: Run, refuse: Refuse): void {
  const driver = driverOfRun(run);
  const { fields, hasImage } = abilitiesOf(run);
  if (hasImage && run.image === undefined) refuse('$.run.image', undefined, 'required', `is missing: driver ${driver} needs an image`);
  if (!hasImage && run.unit === undefined && !run.command?.[0])
    refuse('$.run.command', run.command, 'required', `must name the program to run: driver ${driver} needs a command`);
  for (const field of driverFields) {
    if (run[field] === undefined || fields.includes(field)) continue;
    const others = driversThat((other) => other.fields.includes(field)).join(' or ');
    refuse(`$.run.${field}`, run[field], 'docker_only', `is for driver ${others} only; leave it out or use driver ${others}`);
  }
}

/** The helper that waits for a process survives only these, and SIGKILL ends both anyway. */
const processSignals = ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGKILL'];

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
  const ofNetwork = ['network', 'publish', 'hostname', 'dns', 'extra_hosts', 'ipv6', 'internal', 'cloud_metadata'] as const;
  for (const field of [...(network ? ofNetwork : []), ...(pid ? (['pid'] as const) : [])])
    if (field in containerOptionsOf(run) || (field === 'publish' && run.publish?.length))
      refuse(`$.run.${field}`, run[field], 'network', `conflicts with run.join; set it in ${service}`);
}

function checkRun(run: Run, service: Service, refuse: Refuse): void {
  checkDriver(run, refuse);
  checkJoin(run, service, refuse);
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
    refuse('$.run.stop_signal', signal, 'enum', `of a process must be one of ${processSignals.join(', ')}; found ${signal}`);
  for (const [at, volume] of (run.volumes ?? []).entries()) {
    if (!abilitiesOf(run).isContainer && !abilitiesOf(run).isModule && volume.source !== volume.target)
      refuse(
        `$.run.volumes[${at}].source`,
        volume.source,
        'same_path',
        'must be the same as target: a process sees a path of its node at the same place',
      );
    if (!volume.source.startsWith('/') && isRuntimePath(volume.target))
      refuse(
        `$.run.volumes[${at}].target`,
        volume.target,
        'runtime',
        'must not put a named volume at /dev, /proc or /sys; choose another path',
      );
    if (volume.external && volume.source.startsWith('/'))
      refuse(`$.run.volumes[${at}].external`, true, 'external', 'is for named volumes; leave it out for a path');
    for (const field of ['content', 'file', 'per_slot', 'pool', 'size_bytes'] as const)
      if (volume[field] && (volume.external || (volume.source.startsWith('/') && field !== 'file')))
        refuse(`$.run.volumes[${at}].${field}`, volume[field], field, "is for the cluster's own volumes; leave it out");
    // Otherwise a deployer could prepare the volume that a later deployment of an operator will use.
    const [, hash] = /^[^/]*\.sha-([0-9a-f]{32})$/.exec(volume.source) ?? [];
    if (hash !== undefined && !(volume.read_only && volume.content?.startsWith(hash)))
      refuse(`$.run.volumes[${at}].source`, volume.source, 'content', 'is named after its content, so it needs that content and read_only');
    // A grant reserves the volumes of all slots by one name.
    if (!volume.source.startsWith('/') && slotSuffix.test(volume.source))
      refuse(`$.run.volumes[${at}].source`, volume.source, 'slot', 'must not end in .slot-N: such volumes belong to one slot');
    if (/^(\/.*|[a-zA-Z0-9][a-zA-Z0-9_.-]*)$/s.test(volume.source)) continue;
    refuse(
      `$.run.volumes[${at}].source`,
      volume.source,
      'pattern',
      `must be an absolute path or the name of a volume; found ${show(volume.source)}`,
    );
  }
  const mounts = [...(run.volumes ?? []).entries()].map(([at, { target }]) => ({ path: `$.run.volumes[${at}].target`, target }));
  for (const field of ['files', 'tmpfs'] as const)
    for (const [at, { path }] of (run[field] ?? []).entries()) mounts.push({ path: `$.run.${field}[${at}].path`, target: path });
  for (const [at, { source, target = source }] of (run.devices ?? []).entries()) mounts.push({ path: `$.run.devices[${at}]`, target });
  for (const [at, target] of (run.volume_paths ?? []).entries()) {
    const path = `$.run.volume_paths[${at}]`;
    if (isRuntimePath(target)) refuse(path, target, 'runtime', 'must not put a volume at /dev, /proc or /sys; choose another path');
    mounts.push({ path, target });
  }
  refuseDuplicates([...mounts, ...checkSecrets(run, mounts, refuse)], ({ target }) => normalizePath(target), refuse, 'is mounted twice');
  // Docker would then give a joiner the file of its target instead of its own, and writable.
  for (const [at, { path }] of (run.tmpfs ?? []).entries())
    if (isNetworkFile(path)) refuse(`$.run.tmpfs[${at}].path`, path, 'file', 'is a file of each container; choose a directory');
  const limits = (run.ulimits ?? []).map(({ name }, at) => ({ path: `$.run.ulimits[${at}]`, name }));
  refuseDuplicates(limits, ({ name }) => name, refuse, 'sets the same limit');
  for (const [name, value] of Object.entries(run.labels ?? {})) {
    if (name.startsWith('photoncloud.'))
      refuse(childPath('$.run.labels', name), value, 'reserved', 'is set by the agent; choose another name');
  }
  checkEnv(run, service, refuse);
  checkPublish(run, service, refuse);
}

function checkPublish({ host_port: main, network, publish = [] }: Run, service: Service, refuse: Refuse): void {
  if (publish.length > 0 && network !== undefined)
    refuse('$.run.publish', publish, 'network', `has no effect with network ${network}; leave it out`);
  const others = [main, ...extraPortsOf(service).map((one) => one.host_port), ...(service.upstreams ?? []).map(({ bind }) => bind)];
  const fixed = publish.flatMap(({ address = '', host_port: port, protocol = 'tcp' }, at) => {
    const path = `$.run.publish[${at}].host_port`;
    // Docker's proxy would listen on all addresses, and share the port of a running program.
    if (addressKindOf(address) === 'multicast')
      refuse(
        `$.run.publish[${at}].address`,
        address,
        'multicast',
        `must be an address of the machine; found the multicast address ${address}`,
      );
    if (port === undefined && isLoopback(address)) refuse(path, port, 'required', 'is missing: a grant for loopback names the port');
    if (port === undefined) return [];
    if (protocol === 'tcp' && others.includes(port))
      refuse(path, port, 'unique', `is also a host_port of the service, or the bind of an upstream: ${port}`);
    return [{ path, name: `${port}/${protocol} on ${normalizedIp(address) ?? 'all addresses'}` }];
  });
  refuseDuplicates(fixed, ({ name }) => name, refuse, 'is the same port of the node');
}

/** Variables that the agent sets may be set in a record only to the same value. */
function checkEnv(run: Run, service: Service, refuse: Refuse): void {
  const variables = [
    ...Object.entries(run.env ?? {}).map(([name, value]) => ({ path: `$.run.env.${name}`, name, value })),
    ...(run.secrets ?? []).flatMap(({ env, variables: listed = {} }, at) => [
      ...(env === undefined ? [] : [{ path: `$.run.secrets[${at}].env`, name: env, value: env }]),
      ...Object.keys(listed).map((name) => ({ path: childPath(`$.run.secrets[${at}].variables`, name), name, value: name })),
    ]),
  ];
  refuseDuplicates(variables, ({ name }) => name, refuse, 'sets the same variable');
  for (const { name, path, value } of variables) {
    if (name.startsWith('PHOTONCLOUD_')) refuse(path, value, 'reserved', 'is set by the agent; choose another name');
    // A container listens where its image decides. Without a port, the agent sets none.
    if (abilitiesOf(run).isContainer || calledProtocolOf(service) === undefined) continue;
    const extra = extraPortsOf(service).find(({ port }) => name === `PORT_${port}`);
    if ((name === 'PORT' || extra) && value !== String((extra ?? run).host_port))
      refuse(path, value, 'reserved', 'is set by the agent to the port that the app listens on; leave it out');
  }
}

/** Why two revisions of a service can't run side by side and share its calls. */
function canaryObstacle(service: Service): string | undefined {
  const { mode, run, update } = service;
  const [[volume], [port]] = [dataVolumes(run), claimedPortsOf(service)];
  if (mode === 'global') return 'a global service has one instance on each node';
  if (volume) return `only one can write to the volume ${volume.source}`;
  if (port !== undefined) return `only one can have port ${port} of a machine (a route has no such limit)`;
  if (run?.unit !== undefined) return `a machine has only one unit ${run.unit}`;
  if (run?.join) return `each shares the namespaces of an instance of ${run.join.service}`;
  if (update?.max_surge === 0) return 'max_surge is 0';
  return update?.order === 'stop-first' ? 'the order is stop-first' : undefined;
}

function checkUpdate(service: Service, refuse: Refuse): void {
  const { update } = service;
  if (!update) return;
  if (update.follow && !/^(?!sha256:)[^@]+$/.test(service.run?.image ?? ''))
    refuse('$.update.follow', update.follow, 'follow', 'needs a tag in run.image, without a digest; leave it out');
  const obstacle = update.canary ? canaryObstacle(service) : undefined;
  if (obstacle) refuse('$.update.canary', update.canary, 'rollout', `needs instances beside the old ones, but ${obstacle}; leave it out`);
  const { order, max_surge, max_unavailable, min_ready_s, deadline_s } = updateOf(service);
  if (update.max_surge === 0 && update.max_unavailable === 0) {
    refuse(
      '$.update',
      update,
      'rollout',
      'max_surge and max_unavailable must not both be 0, because no instance could be replaced; raise one of them',
    );
  } else if (order === 'start-first' && max_surge === 0) {
    refuse(
      '$.update.max_surge',
      max_surge,
      'rollout',
      'must be at least 1 with order start-first: the new instance starts while the old one still runs',
    );
  } else if (order === 'stop-first' && max_unavailable === 0) {
    const why = update.order ? 'with order stop-first' : 'because a fixed host port or a writable volume needs stop-first';
    refuse(
      '$.update.max_unavailable',
      max_unavailable,
      'rollout',
      `must be at least 1 ${why}: the old instance stops before the new one is ready`,
    );
  }
  if (min_ready_s >= deadline_s) {
    refuse(
      '$.update.min_ready_s',
      min_ready_s,
      'rollout',
      `must be less than deadline_s (${deadline_s}), or every rollout exceeds its deadline; found ${min_ready_s}`,
    );
  }
}

/** Some fields are instructions for the agent, which can follow them only for apps that it runs itself. */
function checkManagedOnly(service: Service, refuse: Refuse): void {
  const { after, after_started, disconnect, health, pre_stop, run } = service;
  const protocol = calledProtocolOf(service);
  const found = {
    $after: after,
    $after_started: after_started,
    $disconnect: disconnect,
    $pre_stop: pre_stop,
    $backup: service.backup,
    $databases: service.databases,
    '$health.restart_after_s': health?.restart_after_s,
  };
  for (const [path, value] of Object.entries(found)) {
    if (value === undefined || run) continue;
    refuse(path.replace('$', '$.'), value, 'run', 'has no effect without run, because the agent does not start this app; leave it out');
  }
  if (service.recover && disconnect?.stop_after_s === undefined)
    refuse('$.recover', service.recover, 'disconnect', 'needs disconnect.stop_after_s, so that the instance on a lost node stops first');
  if (pre_stop && service.protocol !== 'http')
    refuse('$.pre_stop', pre_stop, 'protocol', `is called over HTTP and needs protocol http; found ${protocol ?? 'no ports'}`);
  if (health?.restart_after_s !== undefined && healthOf({ health, protocol }).type === 'none')
    refuse('$.health.restart_after_s', health.restart_after_s, 'probe', 'needs a probe; found type none');
}

function checkHealth(service: Service, refuse: Refuse): void {
  const { health, run } = service;
  if (!health) return;
  const { type, healthy_after } = healthOf({ health, protocol: calledProtocolOf(service) });
  const isInside = type === 'command' || type === 'image';
  const { hasImage, schedulesChecks } = abilitiesOf(run ?? {});
  if (isInside && !run) refuse('$.health.type', type, 'run', 'needs an app that the agent starts; use http, tcp or grpc');
  if (type === 'image' && !hasImage) refuse('$.health.type', type, 'docker_only', 'needs an image; use command, http, tcp or grpc');
  if (type === 'command' && !health.command) refuse('$.health.command', undefined, 'required', 'is missing: type command needs a program');
  if (type !== 'command' && health.command)
    refuse('$.health.command', health.command, 'health_type', `is for type command; found type ${type}`);
  if (isInside && schedulesChecks && healthy_after > 1)
    refuse('$.health.healthy_after', healthy_after, 'health_type', `must be 1 with type ${type}: Docker needs only one pass`);
  if (health.path !== undefined && type === 'http' && !health.path.startsWith('/')) {
    refuse('$.health.path', health.path, 'pattern', `of an http probe must start with a slash; found ${show(health.path)}`);
  }
}

function checkRoutes(service: Service, refuse: Refuse): void {
  const routes = service.routes ?? [];
  if (service.protocol === 'tcp' && routes.some((route) => isHttpRoute(route) && route.port === undefined)) {
    refuse('$.routes', routes, 'protocol', `requires protocol http or grpc; found ${calledProtocolOf(service) ?? 'no ports'}`);
  }
  const extra = new Map(extraPortsOf(service).map(({ port, protocol }) => [port, protocol]));
  for (const [at, { host, port }] of routes.entries()) {
    if (host === undefined) continue;
    const protocol = port === undefined ? 'http' : extra.get(port);
    if (protocol !== undefined && protocol !== 'tcp') continue;
    const found = protocol === undefined ? `${port}, which is not there` : `protocol ${protocol}`;
    refuse(`$.routes[${at}].port`, port, 'protocol', `must be one of extra_ports with protocol http or grpc; found ${found}`);
  }
  const claims = routes.flatMap(({ host, path = '/' }, at) =>
    host === undefined ? [] : [{ path: `$.routes[${at}]`, claim: host + path }],
  );
  refuseDuplicates(claims, ({ claim }) => claim, refuse, 'has the same host and path');
  const streams = streamsOf(service).map(({ at, stream }) => ({ path: `$.routes[${at}]`, ...stream }));
  refuseDuplicates(streams, streamName, refuse, 'listens at the same port');
}

function checkTls({ routes = [] }: Service, refuse: Refuse): void {
  for (const [at, { host, tls, tls_secret: secret }] of routes.entries()) {
    if (host === undefined) continue;
    const path = `$.routes[${at}].tls`;
    const first = routes.find((route) => route.host === host);
    if (first?.tls !== tls || first?.tls_secret !== secret)
      refuse(path, tls, 'tls', `must be the same in all routes of ${host}, with its secret`);
    else if ((tls === 'secret') !== (secret !== undefined)) refuse(path, tls, 'tls', 'must be secret exactly if the route has tls_secret');
    else if (tls !== undefined && tls !== 'off' && isNumericHost(host)) refuse(path, tls, 'tls', `needs a host name; found ${host}`);
    else if (tls === 'acme' && host.startsWith('*'))
      refuse(path, tls, 'tls', 'cannot be acme for a wildcard, which needs a DNS challenge; use secret or internal');
  }
}

function checkUpstreams(service: Service, refuse: Refuse): void {
  const upstreams = (service.upstreams ?? []).map((upstream, at) => ({ ...upstream, path: `$.upstreams[${at}]` }));
  if (upstreams.length > 0 && service.mesh_mode === 'none') {
    refuse('$.upstreams', service.upstreams, 'mesh_mode', 'need the sidecar; found mesh_mode none');
  }
  refuseDuplicates(upstreams, calledName, refuse, 'has the same service');
  refuseDuplicates(
    upstreams.filter(({ bind }) => bind !== undefined),
    ({ bind }) => String(bind),
    refuse,
    'has the same bind port',
  );
}

function refuseDuplicates<T extends { path: string }>(
  entries: readonly T[],
  nameOf: (entry: T) => string,
  refuse: Refuse,
  what: string,
): void {
  const seen = new Map<string, string>();
  for (const entry of entries) {
    const name = nameOf(entry);
    const first = seen.get(name);
    if (first === undefined) seen.set(name, entry.path);
    else refuse(entry.path, name, 'unique', `${what} as ${first}: ${name}`);
  }
}

function checkGrant({ access, later_revisions: isLasting = false, spec_sha256: spec }: Grant, refuse: Refuse): void {
  if (isLasting && spec !== undefined) refuse('$.spec_sha256', spec, 'grant', 'has no effect with later_revisions; leave one of them out');
  // Nothing executes for a registered instance.
  if (!isLasting && spec === undefined && access.some((one) => !one.startsWith('loopback:')))
    refuse('$.spec_sha256', undefined, 'required', 'is missing: copy it from photoncloud-ctl why SERVICE, or set later_revisions');
}

function checkNode(node: Node, refuse: Refuse): void {
  if (isUnspecified(node.ip)) refuse('$.ip', node.ip, 'address', `must be an address that other nodes can reach; found ${node.ip}`);
  const range = node.port_range;
  if (range && range.from > range.to) {
    refuse('$.port_range', range, 'range', `from must not be above to; found ${range.from} to ${range.to}`);
  }
}

function checkAssignment(assignment: Assignment, refuse: Refuse): void {
  if (!assignment.managed) return;
  if (!assignment.run && assignment.spec_id === undefined)
    refuse('$.run', undefined, 'required', 'is missing: a managed assignment needs a program to run');
  if (!assignment.app) refuse('$.app', undefined, 'required', 'is missing: a managed assignment needs the address of its app');
}

function checkRunSpec({ run, spec_id: id }: RunSpec, refuse: Refuse): void {
  try {
    if (specIdOf(run) === id) return;
  } catch {
    // Unknown fields that are nested too deeply have no digest.
  }
  refuse('$.spec_id', id, 'digest', 'must be the digest of run; to change what runs, change the service');
}

function checkIngress(table: IngressTable, refuse: Refuse): void {
  const routes = table.routes.map((route, at) => ({ ...route, at: `$.routes[${at}]` }));
  refuseDuplicates(
    routes.map(({ at, id }) => ({ path: `${at}.id`, id })),
    ({ id }) => id,
    refuse,
    'is the same id',
  );
  refuseDuplicates(
    routes.map(({ at, host, path }) => ({ path: at, claim: host + path })),
    ({ claim }) => claim,
    refuse,
    'has the same host and path',
  );
}

function checkCluster(meta: ClusterMeta, refuse: Refuse): void {
  const form = 'must be an IPv4 network with a prefix of 8 to 28 bits, such as 10.211.0.0/16';
  for (const field of ['service_range', 'wireguard_range'] as const) {
    const range = meta[field];
    if (range !== undefined && !parseServiceRange(range)) refuse(`$.${field}`, range, 'network', `${form}; found ${show(range)}`);
  }
  const [services, mesh] = [serviceRangeOf(meta), parseServiceRange(wireguardRangeOf(meta) ?? '')];
  if (mesh && mesh.first < services.first + services.size && services.first < mesh.first + mesh.size)
    refuse('$.service_range', meta.service_range, 'network', `must not overlap the WireGuard mesh, ${wireguardRangeOf(meta)}`);
}

/** A policy says how calls are secured, for which it needs two fields, or whether they are allowed, or both. */
function checkPolicy({ access, mode, mtls_required: required, source_service: source }: MTLSPolicy, refuse: Refuse): void {
  if (source === peopleCaller && mode !== undefined)
    refuse('$.mode', mode, 'caller', `has no effect for ${peopleCaller}, whose connections are always secured; leave it out`);
  if (mode === undefined && required === undefined && access !== undefined) return;
  const missing = 'is missing: a policy needs mode and mtls_required, or only access';
  if (mode === undefined) refuse('$.mode', undefined, 'required', missing);
  if (required === undefined) refuse('$.mtls_required', undefined, 'required', missing);
}
