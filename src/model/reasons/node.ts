// Reasons that are about a node: why it takes no work, or can't do it.
import { row } from './row.ts';

const addressRefusals = {
  not_unicast: 'it is a loopback, link-local, multicast or reserved address',
  service_range: 'it is in service_range',
  container_range: 'it is in a network of containers',
  assigned: 'in a WireGuard mesh, the controller assigns all addresses',
  other_node: 'another node has it',
  server: 'a controller or the store has it',
  no_api: 'its agent serves no API, at which the controller could verify it',
  not_there: "its agent's API does not answer there",
};

/** Why a node does not get the address that it states. */
export type AddressRefusal = keyof typeof addressRefusals;

const localCallsObstacles = {
  dropped: 'test packets do not get through the firewall between their bridges',
  nftables: "Docker's firewall backend is nftables, and test packets do not get through between their bridges",
  unsupported: 'the machine lacks the program conntrack, or forwards no packets',
};

export const nodeReasons = {
  // Its agent and its engines.
  engine_unreachable: row({ problem: 'text', driver: 'text?', advice: 'text?' }, ({ problem }) => problem),
  engine_lost: row(
    { problem: 'text', advice: 'text?' },
    ({ problem }) => `its container does not run, and the agent can't start it: ${problem}`,
  ),
  processes_unknown: row({ problem: 'text' }, ({ problem }) => `the agent can't list its processes: ${problem}`),
  live_restore_off: row({}, () => 'dockerd runs without live-restore: if it restarts, every container here restarts'),
  limits_off: row({ limits: 'texts' }, ({ limits }) => `the machine can't enforce these limits of containers: ${limits.join(', ')}`),
  limits_ignored: row({ services: 'texts' }, ({ services }) => `containers of ${services.join(', ')} run without some of their limits`),
  disk_low: row({ path: 'text' }, ({ path }) => `the disk with ${path} is almost full`),
  no_space: row({ path: 'text' }, ({ path }) => `the disk with ${path} has no free space or inodes`),
  disk_read_only: row({ path: 'text' }, ({ path }) => `the disk with ${path} is read-only`),
  environment_mismatch: row(
    { agent: 'text', cluster: 'text' },
    ({ agent, cluster }) => `cluster.environment is ${agent} in the configuration of the agent; the cluster is ${cluster}, which counts`,
  ),
  address_gone: row(
    { address: 'text', current: 'text?' },
    ({ address, current }) =>
      `this machine no longer has its address ${address}; ${current === undefined ? 'it has none that peers can reach' : `it has ${current}`}`,
  ),
  address_refused: row({ address: 'text', cause: 'text' }, ({ address, cause }) => {
    const text = Object.hasOwn(addressRefusals, cause) ? addressRefusals[cause as AddressRefusal] : cause;
    return `the controller refuses the address ${address} that the node states: ${text}`;
  }),
  firewall_failed: row({ problem: 'text' }, ({ problem }) => `the agent can't keep its rules in ufw up to date: ${problem}`),
  wireguard_failed: row({ problem: 'text' }, ({ problem }) => `the agent can't keep its WireGuard interface up to date: ${problem}`),
  liveness_absent: row({ node: 'text' }, ({ node }) => `the agent of node ${node} lost its lease`),
  suspended: row(
    { part: 'text' },
    ({ part }) =>
      `it wrote more than its share of the store (${part}), so the controller took its permission to write and deleted its keys`,
  ),
  ahead: row({ seconds: 'number' }, ({ seconds }) => `its clock is ${seconds} s ahead of the controller's`),
  behind: row({ seconds: 'number' }, ({ seconds }) => `its clock is ${seconds} s behind the controller's`),
  // Its drain.
  in_progress: row({ left: 'number' }, ({ left }) =>
    left === 0 ? 'its data still moves' : `${left} ${left === 1 ? 'instance is' : 'instances are'} left on it`,
  ),
  /** `volumes`: those whose data is still there. */
  done: row({ volumes: 'texts' }, ({ volumes }) =>
    volumes.length === 0
      ? 'nothing is left on it; it can be removed'
      : `nothing runs on it; it still has the data of ${volumes.join(', ')}`,
  ),
  // Its reboot.
  reboot_draining: row({}, () => 'it is drained for a reboot'),
  reboot_ordered: row({}, () => 'its reboot is ordered, and it has not returned yet'),
  reboot_routes: row({}, () => 'it does not serve its routes yet after its reboot'),
  reboot_refused: row({ problem: 'text', requested_at: 'text' }, ({ problem }) => `its agent could not reboot the machine: ${problem}`),
  // Its certificates and its sidecar.
  identity_lost: row({ problem: 'text', advice: 'text?' }, ({ problem }) => problem),
  certificate_expired: row(
    { service: 'text', expired_at: 'text' },
    ({ service, expired_at }) => `the certificate of ${service} expired ${expired_at}`,
  ),
  certificate_revoked: row({ service: 'text?', problem: 'text?' }, ({ service, problem }) =>
    service === undefined
      ? 'its certificates are revoked'
      : `the certificate of ${service} on this node is revoked, and it gets no other: ${problem}`,
  ),
  mesh_off: row({}, () => 'services here need a sidecar, and mesh.enabled is false in the configuration of the agent'),
  isolation_off: row(
    { problem: 'text' },
    ({ problem }) =>
      `the agent can't protect apps from other users of the machine and from its network, and containers can't call services by name: ${problem}`,
  ),
  local_calls_off: row({ cause: 'text' }, ({ cause }) => {
    const text = Object.hasOwn(localCallsObstacles, cause) ? localCallsObstacles[cause as keyof typeof localCallsObstacles] : cause;
    return `calls between its containers pass the sidecars, which are slower and carry UDP only to declared ports: ${text}`;
  }),
  names_off: row(
    { range: 'text', network: 'text' },
    ({ range, network }) =>
      `containers here can't call services by name: the machine uses ${network}, which overlaps service_range ${range}`,
  ),
  names_missing: row(
    { services: 'texts' },
    ({ services }) => `containers of ${services.join(', ')} can't call services by name: they were created while names did not work here`,
  ),
  sidecar_problem: row({ service: 'text', problem: 'text' }, ({ service, problem }) => `${service}: ${problem}`),
  // Its routes.
  caddy_off: row({}, () => 'this node has the role ingress, and caddy.mode is off in the configuration of its agent'),
  accounts_unusable: row(
    { host: 'text', path: 'text', secret: 'text', problem: 'text' },
    ({ host, path, secret, problem }) => `${host}${path} answers 503, because basic_auth cannot use ${secret}: ${problem}`,
  ),
  caddy_too_old: row({}, () => 'its Caddy lacks the PROXY protocol, and refuses connections that use it'),
  local_name_pending: row({ host: 'text' }, ({ host }) => `${host} is not announced on the local network yet`),
  local_name_taken: row(
    { host: 'text', node: 'text' },
    ({ host, node }) => `${node} could not announce ${host}: another device on its network has this name`,
  ),
  local_name_reserved: row(
    { host: 'text', node: 'text' },
    ({ host, node }) => `${host} is not announced: it is the name of ${node}, which serves no routes on a local network`,
  ),
  local_name_failed: row({ host: 'text', problem: 'text' }, ({ host, problem }) => `could not announce ${host}: ${problem}`),
  https_pending: row({ host: 'text' }, ({ host }) => `${host} has no certificate yet`),
  https_failed: row({ host: 'text', problem: 'text' }, ({ host, problem }) => `could not get a certificate for ${host}: ${problem}`),
  https_unusable: row({ host: 'text', problem: 'text' }, ({ host, problem }) => `${host} lacks its current certificate: ${problem}`),
  https_expired: row({ host: 'text', expired_at: 'text' }, ({ host, expired_at }) => `the certificate of ${host} expired ${expired_at}`),
  host_elsewhere: row({ host: 'text', addresses: 'texts' }, ({ host, addresses }) =>
    addresses.length === 0 ? `${host} does not resolve` : `${host} resolves to ${addresses.join(', ')}, not to an ingress node`,
  ),
} as const;
