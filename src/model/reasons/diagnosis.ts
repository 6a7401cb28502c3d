// Reasons that only `doctor` finds: on this machine, and among the certificates and the rights of the cluster.
import { runtimeName } from '#model/container-engines.ts';
import { bytesText } from '#model/bytes.ts';
import { row } from './row.ts';

/** Names in a sentence: the first few, and how many more. */
function listed(names: readonly string[]): string {
  const most = 4;
  const more = names.length - most;
  return names.slice(0, most).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

export const diagnosisReasons = {
  record_skipped: row({ key: 'text' }, ({ key }) => `${key}: the record is invalid and was skipped`),
  // Files with keys.
  file_owner: row(
    { path: 'text', owner: 'number', uid: 'number' },
    ({ path, owner, uid }) => `${path}: its owner is user ${owner}, not ${uid}`,
  ),
  directory_writable: row({ path: 'text', mode: 'text' }, ({ path, mode }) => `${path}: other users can add files there (mode ${mode})`),
  /** `renew`: the command that replaces the key. */
  key_readable: row(
    { path: 'text', mode: 'text', renew: 'text' },
    ({ path, mode }) => `${path}: other users can use this key (mode ${mode})`,
  ),
  // Certificates of this machine. `holder`: `node/ID` or `service/NAME`.
  certificate_missing: row({ holder: 'text' }, ({ holder }) => `${holder} has no complete certificate`),
  certificate_mismatch: row({ holder: 'text', path: 'text' }, ({ holder, path }) => `${holder}: ${path} is not the key of its certificate`),
  certificate_refused: row(
    { holder: 'text', path: 'text', problem: 'text' },
    ({ holder, path, problem }) => `${holder}: peers refuse ${path}: ${problem}`,
  ),
  certificate_unassigned: row({ holder: 'text' }, ({ holder }) => `${holder} has a certificate and no assignment here`),
  certificate_replaced: row({ holder: 'text' }, ({ holder }) => `${holder}: a newer certificate was issued than the one in use`),
  certificate_unrecorded: row(
    { holder: 'text', fingerprint: 'text' },
    ({ holder, fingerprint }) => `${holder}: the store does not know its certificate ${fingerprint}: revoking ${holder} would miss it`,
  ),
  root_missing: row(
    { ca: 'text' },
    ({ ca }) => `the trust bundle lacks the root ${ca}: this node refuses peers with a certificate below it`,
  ),
  root_untrusted: row({ ca: 'text' }, ({ ca }) => `the trust bundle still has the root ${ca}, which the cluster no longer trusts`),
  // Certificates of all live nodes.
  node_certificate_expired: row({ holder: 'text' }, ({ holder }) => `${holder}: its certificate expired, so it cannot request another`),
  certificates_expired: row({ holders: 'texts' }, ({ holders }) => `expired: ${listed(holders)}`),
  renewal_late: row({ holders: 'texts' }, ({ holders }) => `not renewed in time: ${listed(holders)}`),
  revoked_in_use: row({ holders: 'texts' }, ({ holders }) => `revoked, and still in use: ${listed(holders)}`),
  revoked_soon: row({ holders: 'texts' }, ({ holders }) => `revoked soon: ${listed(holders)}`),
  issuer_replaced: row(
    { ca: 'text', holders: 'texts' },
    ({ ca, holders }) => `issued by the CA ${ca}, which no longer signs: ${listed(holders)}`,
  ),
  // The CA. `what`: `the root ID`, `the issuing CA ID`.
  ca_expired: row({ what: 'text' }, ({ what }) => `${what} has expired`),
  ca_expires: row({ what: 'text', after: 'text' }, ({ what, after }) => `${what} expires in ${after}`),
  ca_broken: row({ path: 'text', problem: 'text' }, ({ path, problem }) => `${path}: ${problem}`),
  ca_unnamed: row({}, () => 'the store names no CA that signs for the cluster'),
  ca_missing: row(
    { path: 'text', ca: 'text' },
    ({ path, ca }) => `${path} lacks the CA ${ca}, which signs for the cluster: a controller here cannot sign`,
  ),
  // Routes.
  ingress_unreachable: row(
    { node: 'text', address: 'text', problem: 'text' },
    ({ node, address, problem }) => `could not reach the Caddy of node ${node} at ${address}: ${problem}`,
  ),
  route_failed: row(
    { node: 'text', host: 'text', path: 'text', service: 'text', problem: 'text' },
    ({ node, host, path, problem }) => `could not fetch ${host}${path} through node ${node}: ${problem}`,
  ),
  // The machine.
  clock_differs: row(
    { by: 'text', direction: 'text' },
    ({ by, direction }) => `the clock of this machine is about ${by} ${direction} those of the live nodes`,
  ),
  data_in_memory: row({}, () => 'data_dir is in memory: a reboot deletes the identity of the node and its assignments'),
  connections_reset: row({}, () => 'net.ipv4.tcp_migrate_req is 0: each change of routes can reset a connection that waits at Caddy'),
  ports_exposed: row(
    { version: 'text' },
    ({ version }) =>
      `Docker ${version} lets machines of the same layer-2 network reach ports that are published on loopback, past the sidecar`,
  ),
  runc_old: row(
    { version: 'text' },
    ({ version }) => `${runtimeName(version)} may lack the fixes for CVE-2025-31133 and related faults, so the agent refuses some mounts`,
  ),
  kill_mode: row(
    { unit: 'text', mode: 'text' },
    ({ unit, mode }) => `${unit} has KillMode=${mode}: a restart of the agent stops every process that it started`,
  ),
  // Real packets of containers. `pool`: the network of all containers.
  no_network: row({ problem: 'text', advice: 'text?' }, ({ problem }) => `no new service can start here: ${problem}`),
  bridge_unknown: row(
    {},
    () => "the agent does not find the engine's bridges, as with a rootless Docker, or with Podman without docker.engine",
  ),
  app_exposed: row({ callers: 'texts' }, ({ callers }) => `${callers.join(' and ')} reached a container past its sidecar`),
  app_unreachable: row({ pool: 'text' }, () => 'this machine did not reach the port of a container'),
  dns_blocked: row({ pool: 'text' }, () => "a container got no answer from the sidecar's DNS server"),
  calls_blocked: row({ pool: 'text' }, () => 'a container resolved a name, but did not reach the sidecar at its address'),
  pair_blocked: row(
    { from: 'text', to: 'text', ports: 'texts' },
    ({ from, to, ports }) => `${from} could not connect to ${to}: ${ports.join(', ')}`,
  ),
  mtu_small: row(
    { nodes: 'texts', path: 'number', interface: 'number' },
    ({ nodes, path, interface: own }) => `the path between ${nodes.join(' and ')} has an MTU of ${path}, but the interface has ${own}`,
  ),
  packets_dropped: row(
    { nodes: 'texts', path: 'number', interface: 'number' },
    ({ nodes, path, interface: own }) =>
      `the path between ${nodes.join(' and ')} silently drops packets above ${path} bytes, but the interface has an MTU of ${own}`,
  ),
  reboot_pending: row(
    { node: 'text', runs: 'text', causes: 'texts' },
    ({ node, runs, causes }) => `${node} runs ${runs}, and needs a reboot: ${causes.join(', and ')}`,
  ),
  no_way_out: row(
    { hosts: 'texts', pool: 'text' },
    ({ hosts }) => `a container did not reach ${listed(hosts)}, although this machine does`,
  ),
  // The store.
  share_crowded: row(
    { node: 'text', part: 'text', bytes: 'number', limit: 'number' },
    ({ node, part, bytes, limit }) =>
      `node ${node} uses ${bytesText(bytes)} of the ${bytesText(limit)} that the store has for its ${part}; the store refuses more`,
  ),
  backup_failed: row(
    { controller: 'text', step: 'text' },
    ({ controller, step }) => `the controller ${controller} could not ${step} its backup`,
  ),
  backup_not_copied: row({}, () => 'no target has received the backup of the cluster, which has the key to all other backups'),
  backup_old: row(
    { controller: 'text', at: 'text' },
    ({ at, controller }) => `the newest backup of the controller ${controller} is from ${at}`,
  ),
  recovery_keys_differ: row({}, () => 'the controllers encrypt their backups for different recovery keys'),
  sealed: row(
    { key: 'text' },
    ({ key }) =>
      `the cluster is sealed: no controller has the master key ${key}. Apps continue; changes of secrets wait, as do instances whose node lacks their secrets`,
  ),
  master_key_lost: row(
    { controllers: 'texts', key: 'text' },
    ({ controllers, key }) =>
      `no running controller has the master key ${key} (${controllers.join(', ')}), so no secret can be read or set`,
  ),
  master_key_missing: row(
    { controller: 'text', key: 'text' },
    ({ controller, key }) => `the controller ${controller} lacks the master key ${key}`,
  ),
  key_rotation_interrupted: row({ key: 'text' }, ({ key }) => `a rotation waits: no running controller has the next master key ${key}`),
  store_open: row({ store: 'text' }, ({ store }) => `${store} has no access control: anyone who can reach it has full access`),
} as const;
