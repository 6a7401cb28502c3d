// Reasons that are about calls between services: addresses, ports, sidecars and the firewall.
import { advise, commandFor } from '#model/core/advice.ts';
import { because, editMeta, listed, nodeLogsCommand } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { wireguardInterface, wireguardPort } from './wireguard.ts';

/** For an absent node of a WireGuard mesh, whose agent may well run. */
export const checkMeshPath = advise`run ${commandFor('diagnoseHere')} on the node: it must reach UDP port ${wireguardPort} of the control plane`;

function openKernelPath(cause: string): string {
  if (cause === 'nftables') return `remove "firewall-backend" from the node's daemon.json, and reboot the node`;
  if (cause === 'unsupported') return 'install the package conntrack on the node, and set net.ipv4.ip_forward=1';
  return "let the node's firewall forward connections with the mark 0x40000000";
}

const localCallsObstacles = {
  dropped: 'test packets do not get through the firewall between their bridges',
  nftables: "Docker's firewall backend is nftables, and test packets do not get through between their bridges",
  unsupported: 'the machine lacks the program conntrack, or forwards no packets',
};

const placeTogether = 'place both services on one node, with the constraint node.id==NODE in their placement';

/** Why the address of a container cannot be called although the policies allow the call, and what to do. */
const unroutedCauses = {
  no_network: {
    why: 'it is on another machine, and the cluster has no WireGuard network',
    next: advise`${placeTogether}, or turn the network on: ${commandFor('enableNetwork')}`,
  },
  no_path: {
    why: 'it is on another machine, to which WireGuard has no direct path',
    next: `${placeTogether}, or open UDP port ${wireguardPort} between the machines; wg show on a node lists the last handshakes`,
  },
  node: {
    why: 'it is on another machine, and a condition of one of the two nodes keeps their containers apart',
    next: advise`${placeTogether}, or resolve that condition. To see it: ${commandFor('listProblems')}`,
  },
  sidecars: {
    why: 'these calls must pass the sidecars, which know only names',
    next: 'call the service by its name, or remove what requires the sidecars: a strict policy, mtls_required, subsets or traffic.max_requests of the service, or policy.local_calls = false of the node',
  },
};
export type UnroutedCause = keyof typeof unroutedCauses;

const unroutedOf = (cause: unknown) =>
  unroutedCauses[Object.hasOwn(unroutedCauses, String(cause)) ? (cause as UnroutedCause) : 'no_path'];

const repairPath = advise`check the network and the firewalls between the two machines; to test their paths: ${commandFor('diagnoseCluster', { topics: ['network'] })}`;

const dropsByDefault = (chains: readonly string[]): string =>
  `nftables has the policy drop in the chain ${chains.join(', and in ')}`;

export const networkReasons = {
  // Virtual addresses and names.
  addresses_used_up: row(
    { range: 'text' },
    ({ range }) => `all virtual addresses of ${range} are in use, so the name of this service does not resolve`,
    advise`set a larger service_range: ${editMeta}; all services get new addresses`,
  ),
  in_service_range: row(
    { address: 'text' },
    ({ address }) =>
      `its address ${address} is in service_range, the network of the services' virtual addresses: other nodes may not reach it`,
    advise`set service_range to a network that no machine uses: ${editMeta}`,
  ),
  address_unknown: row(
    { keys: 'texts' },
    ({ keys }) =>
      `one of these invalid records may have the virtual address of this service, so its name does not resolve: ${keys.join(', ')}`,
    'correct or delete these records: the controller gives the service an address again',
  ),
  names_off: row(
    { range: 'text', network: 'text' },
    ({ range, network }) =>
      `containers here can't call services by name: the machine uses ${network}, which overlaps service_range ${range}`,
    advise`choose a network that no machine uses: set service_range with ${editMeta}`,
  ),
  names_missing: row(
    { services: 'texts' },
    ({ services }) =>
      `containers of ${services.join(', ')} can't call services by name: they were created while names did not work here`,
    advise`replace them: ${commandFor('restartService', { service: 'SERVICE' })}`,
  ),
  // Ports.
  /** `address`: where the port was to be opened; `problem`: the failure in words, if there was one. */
  port_taken: row(
    { port: 'number?', address: 'text?', problem: 'text?' },
    ({ port, address, problem }) =>
      problem ?? `${address ?? `port ${port ?? 'of the app'}`} is in use by another process`,
    (_, { port }) =>
      `free the port on the node${typeof port !== 'number' ? '' : ` (ss -ltunp 'sport = :${port}' shows the process)`}, or choose another: ports in a compose file, host_port in a record. Without a number, a free port is chosen`,
  ),
  port_conflict: row(
    { instance: 'text', node: 'text', port: 'number' },
    ({ instance, node, port }) => `${instance} was written with port ${port}, which another instance on ${node} uses`,
    'give one of the instances another port, or delete it',
  ),
  // Sidecars.
  call_denied: row(
    { source: 'text', target: 'text', node: 'text' },
    ({ source, target, node }) => `node ${node} has refused calls from ${source} to ${target}: no policy allows them`,
    (_, { source, target }) =>
      `if ${source} should call ${target}, apply an MTLSPolicy with source_service: ${source}, target_service: ${target} and access: allow; otherwise one with access: deny`,
  ),
  subset_empty: row(
    { subset: 'text' },
    ({ subset }) => `no instance is in the subset ${subset}, so calls to the service fail`,
    ({ service }) =>
      advise`wait if a failover is in progress; otherwise fix the app, or the check of the subset. Its output: ${commandFor('readLogs', { subjects: [service] })}; the sidecar logs the responses to its checks: ${commandFor('readLogs', { subjects: ['node/NODE'] })}`,
    'critical',
  ),
  mesh_off: row(
    {},
    () => 'services here need a sidecar, and mesh.enabled is false in the configuration of the agent',
    "set mesh.enabled in the agent's configuration, or mesh_mode: none in the service",
    'critical',
  ),
  /** `address`: where the sidecar is to take the app's calls, and another process listens. */
  sidecar_pending: row(
    { address: 'text?' },
    ({ address }) =>
      address === undefined
        ? 'the sidecar does not serve it yet'
        : `the sidecar can't take the app's calls at ${address}, which is in use by another process`,
    ({ node }) =>
      advise`wait a few seconds; if it stays, free that port or repair the sidecar of its node: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  sidecar_down: row(
    { problem: 'text' },
    ({ problem }) => problem,
    (about) => advise`fix that; the agent retries. The sidecar's log has the details: ${nodeLogsCommand(about)}`,
    'critical',
  ),
  sidecar_problem: row(
    { service: 'text', problem: 'text' },
    ({ service, problem }) => `${service}: ${problem}`,
    (about) => advise`fix that; the agent retries. The sidecar's log has the details: ${nodeLogsCommand(about)}`,
  ),
  sidecar_started: fact({ process: 'text' }, ({ process }) => `${process} started`),
  sidecar_restarted: fact({ process: 'text' }, ({ process }) => `${process} had exited and was restarted`),
  process_hung: fact(
    { process: 'text', seconds: 'number' },
    ({ process, seconds }) => `${process} did not respond for ${seconds} s, and was killed`,
  ),
  local_calls_off: row(
    { cause: 'text' },
    ({ cause }) => {
      const text = Object.hasOwn(localCallsObstacles, cause)
        ? localCallsObstacles[cause as keyof typeof localCallsObstacles]
        : cause;
      return `calls between its containers pass the sidecars, which are slower and carry UDP only to declared ports, and calls to their addresses fail: ${text}`;
    },
    (_, { cause }) =>
      `${openKernelPath(cause)}; or, to keep the sidecars, set policy.local_calls = false in the agent's configuration`,
    'notice',
  ),
  remote_calls_off: row(
    { nodes: 'texts' },
    ({ nodes }) =>
      `calls to the containers of ${nodes.join(', ')} pass the sidecars, and calls to their addresses fail: test packets do not get through`,
    `check that those nodes run, that UDP port ${wireguardPort} is open between the machines, and that their firewalls forward packets between the interface photoncloud0 and the bridges of Docker`,
    'notice',
  ),
  /** `fails`: `names` or `calls`. */
  sidecar_unreachable: row(
    { fails: 'text', chains: 'texts' },
    ({ chains, fails }) => {
      const effect =
        fails === 'names' ? 'they resolve no name, and their calls by name fail' : 'their calls through it fail';
      return `its containers do not reach their sidecar, so ${effect}${chains.length === 0 ? '' : `: ${dropsByDefault(chains)}`}`;
    },
    advise`check the firewall of the node; to test it, and to get the rule that it lacks, run there as root: ${commandFor('diagnoseHere')}`,
    'critical',
  ),
  services_cut_off: row(
    { services: 'texts' },
    ({ services }) => `the containers of ${listed(services)} do not reach their sidecar, so their calls by name fail`,
    'let the firewall of the node accept packets from all of its container ranges, on the interfaces br-*. If it does, the app sends more DNS queries than its limit allows',
  ),
  /** `calls`: results of `callText`. `cause`: `mtu`, if that is known. */
  node_unreachable: row(
    { peer: 'text', calls: 'texts', cause: 'text?' },
    ({ calls, cause, peer }) =>
      cause === 'mtu'
        ? `its path to ${peer} drops large packets, so these calls hang if they send any: ${listed(calls)}`
        : `it cannot reach ${peer}, so these calls fail: ${listed(calls)}`,
    repairPath,
    'critical',
  ),
  calls_fail: row(
    { source: 'text', node: 'text', target: 'text', peer: 'text' },
    ({ node, peer, source, target }) => `calls of ${source} on ${node} do not reach ${target} on ${peer}`,
    repairPath,
  ),
  call_unrouted: row(
    { source: 'text', target: 'text', address: 'text', cause: 'text' },
    ({ address, cause, source, target }) =>
      `calls of ${source} to ${address}, a container of ${target}, fail: ${unroutedOf(cause).why}`,
    (_, { cause }) => unroutedOf(cause).next,
  ),
  // Networks and the firewall of a node.
  network_pending: row(
    { service: 'text', problem: 'text?', advice: 'text?' },
    ({ service, problem }) => `${service} has no network on this node yet${because(problem)}`,
    (about) =>
      advise`wait; if it stays, check that the engine of the node runs. The log of the agent: ${nodeLogsCommand(about)}`,
  ),
  isolation_off: row(
    { problem: 'text' },
    ({ problem }) =>
      `the agent can't update its firewall rules, so apps may be open to the machine's users and network, and calls by name may fail: ${problem}`,
    'fix that cause on the node. The agent needs nftables and root, and no mesh.packet_filter = false in its configuration',
  ),
  process_unisolated: row(
    { problem: 'text' },
    ({ problem }) =>
      `its node starts no process while its firewall fails, because processes could call as other services: ${problem}`,
    'make nftables work on the node, where nft list tables must succeed; the process then starts by itself',
  ),
  module_unconfined: row(
    { problem: 'text' },
    ({ problem }) => `its node cannot keep the module from the other ports of the machine: ${problem}`,
    'run the agent as root, with nftables and mesh.packet_filter, and without process.user; the module then starts by itself',
  ),
  internal_open: row(
    { problem: 'text' },
    ({ problem }) => `its node cannot keep the container from other networks: ${problem}`,
    'install nftables on the node and turn on mesh.packet_filter, or remove run.internal of the service: in a compose file, internal of its network',
  ),
  firewall_failed: row(
    { problem: 'text' },
    ({ problem }) => `the agent can't keep its rules in ufw up to date: ${problem}`,
    'check ufw on the machine: ufw status. Until it works, new nodes may not reach this one',
  ),
  wireguard_failed: row(
    { problem: 'text' },
    ({ problem }) => `the agent can't keep its WireGuard interface up to date: ${problem}`,
    'check on the machine that wireguard-tools and nftables are installed, and that its agent runs as root',
  ),
  outside_range: row(
    { services: 'texts', range: 'text?' },
    ({ range, services }) =>
      `the containers of ${listed(services)} are not routed to other nodes: ${range === undefined ? 'the node uses no range' : `their bridges are outside the node's range, ${range}`}`,
    "remove docker.network_pool from the agent's configuration, or give the cluster a free and larger container_range. A bridge moves once its service has left the node; see docs/guides/sites.md#address-ranges-of-containers",
  ),
  range_in_use: row(
    { nodes: 'texts' },
    ({ nodes }) =>
      `the containers on ${listed(nodes)} are not routed from this node: a network of its machine overlaps their range`,
    advise`change that network, or set another container_range with: ${commandFor('readForEdit', { kind: 'cluster' })}`,
  ),
  docker_flushed: fact(
    {},
    () =>
      "another program removed Docker's rules from the firewall; the agent restored what its containers need, others need a restart of dockerd",
  ),
  // What doctor finds with real packets. `pool`: the network of all containers.
  no_network: row(
    { problem: 'text', advice: 'text?' },
    ({ problem }) => `no new service can start here: ${problem}`,
    "fix that on the node; the engine's log has the details",
    'critical',
  ),
  bridge_unknown: row(
    {},
    () =>
      "the agent does not find the engine's bridges, as with a rootless Docker, or with Podman without docker.engine",
    'use Docker or Podman as root. For Podman, set engine = "podman" under [docker] in the configuration of the agent',
    'critical',
  ),
  app_exposed: row(
    { callers: 'texts' },
    ({ callers }) => `${callers.join(' and ')} reached a container past its sidecar`,
    'check that the agent runs as root, and that no other program removes its table from nftables',
    'critical',
  ),
  app_unreachable: row(
    { pool: 'text' },
    () => 'this machine did not reach the port of a container',
    (_, { pool }) => `let the firewall pass connections to containers. With ufw: ufw allow out to ${pool}`,
    'critical',
  ),
  ports_exposed: row(
    { version: 'text' },
    ({ version }) =>
      `Docker ${version} lets machines of the same layer-2 network reach ports that are published on loopback, past the sidecar`,
    'update Docker to 28 or later, or close the ports: iptables -t raw -I PREROUTING ! -i lo -d 127.0.0.0/8 -j DROP',
  ),
  dns_blocked: row(
    { pool: 'text' },
    () => "a container got no response from the sidecar's DNS server",
    (_, { pool }) =>
      advise`let the firewall accept packets from containers. With ufw: ufw allow in on br-+ from ${pool}. Without a firewall, see the node's conditions: ${commandFor('clusterStatus')}`,
    'critical',
  ),
  calls_blocked: row(
    { pool: 'text' },
    () => 'a container resolved a name, but did not reach the sidecar at its address',
    (_, { pool }) => `let the firewall accept connections from containers. With ufw: ufw allow in on br-+ from ${pool}`,
    'critical',
  ),
  /** `chains`: each as `FAMILY TABLE CHAIN`. `hook`: `input` or `forward`. */
  chain_drops: row(
    { chains: 'texts', hook: 'text', pool: 'text' },
    ({ chains }) => dropsByDefault(chains),
    (_, { hook, pool }) =>
      `add these rules at the top of that chain in /etc/nftables.conf, and load that file again: ct state established,related accept; iifname "br-*" ip saddr ${pool} accept${hook === 'forward' ? `; ct status dnat accept; iifname "${wireguardInterface}" accept` : ''}`,
    'critical',
  ),
  proxmox_firewall: row(
    { pool: 'text' },
    () => 'the firewall of Proxmox VE is on, and drops packets to the host by default',
    (_, { pool }) =>
      `add IN ACCEPT -source ${pool} below [RULES] in /etc/pve/local/host.fw, and such a rule for the range of this node`,
    'critical',
  ),
  no_way_out: row(
    { hosts: 'texts', pool: 'text' },
    ({ hosts }) => `a container did not reach ${listed(hosts)}, although this machine does`,
    (_, { pool }) =>
      `let the firewall forward and masquerade packets from ${pool}, and check that net.ipv4.ip_forward is 1 and that the agent runs`,
    'critical',
  ),
  pair_blocked: row(
    { from: 'text', to: 'text', ports: 'texts' },
    ({ from, to, ports }) => `${from} could not connect to ${to}: ${ports.join(', ')}`,
    "let the firewalls pass TCP between the nodes, to the agent's API and to port_range, and check that the agent runs there",
    'critical',
  ),
  mtu_small: row(
    { nodes: 'texts', path: 'number', interface: 'number' },
    ({ nodes, path, interface: own }) =>
      `the path between ${nodes.join(' and ')} has an MTU of ${path}, but the interface has ${own}`,
    (_, { path }) => `nothing while ICMP passes; otherwise set the MTU of the interfaces to ${path}`,
  ),
  packets_dropped: row(
    { nodes: 'texts', path: 'number', interface: 'number' },
    ({ nodes, path, interface: own }) =>
      `the path between ${nodes.join(' and ')} silently drops packets above ${path} bytes, but the interface has an MTU of ${own}`,
    (_, { path }) =>
      `large calls and moves hang there: set the MTU of the interfaces to ${path}, or let the path pass larger packets or report them by ICMP`,
    'critical',
  ),
} as const;
