// Decides the /etc/resolv.conf of containers. Pure.
// Guarantees: containers ask the sidecar themselves, because Docker's own DNS server ends with dockerd. All containers
// of an agent mount the same file, so running ones follow a change of `service_range`. If names stop working, the file
// leads to Docker's server.
import type { Assignment, Run } from '#model/core/generated.ts';
import { networkFilesOf } from '#model/apps/joins.ts';
import { knownUnits, networkDriverOf } from '#plan/core/node/engines.ts';
import type { Steps } from '#plan/core/node/local-instance.ts';
import { mayHaveNames } from '#plan/network/firewall/updates.ts';
import { needsMesh, networkOf } from '#plan/network/addresses/service-addresses.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { dockerDns, type Unit, type UnitSpec } from '#plan/core/unit.ts';

export const resolvConfKey = 'resolv-conf';

type Seen = Pick<NodeSnapshot, 'names' | 'firewall'>;

/** Writes the file if its content should change, and only while the store is trusted. */
export function planResolvConf(snapshot: NodeSnapshot): Steps {
  const content = snapshot.trustLevel === 'trusted' ? contentOf(snapshot) : undefined;
  if (content === undefined || content === snapshot.firewall?.resolvConf.text) return { actions: [], blocked: [] };
  const reason = 'the DNS server of containers, or the search domains of the machine, have changed';
  return { actions: [{ kind: 'write_resolv_conf', key: resolvConfKey, content, reason }], blocked: [] };
}

/** Returns the desired content of the containers' resolv.conf; undefined if the file must stay as it is. */
function contentOf(snapshot: Seen): string | undefined {
  const { machine, text } = snapshot.firewall?.resolvConf ?? {};
  const server = serverOf(snapshot);
  return server === undefined || (machine === undefined && text !== undefined)
    ? undefined
    : resolvConfOf(server, machine ?? '');
}

/** Returns the DNS server to write into the resolv.conf of containers now, or undefined if the file stays as it is. */
function serverOf({ names, firewall }: Seen): string | undefined {
  if (!firewall) return undefined;
  const { resolvConf, view } = firewall;
  const isNew = resolvConf.text === undefined;
  // Running containers change to another address only after the firewall.
  if (names) return isNew || (view.known && view.value.written?.range === names.range) ? names.dns : undefined;
  return isNew || mayHaveNames(firewall) ? undefined : dockerDns;
}

/**
 * Renders a resolv.conf as Docker does on a bridge: with the search domains and options of the machine's own file,
 * `machine`.
 */
export function resolvConfOf(server: string, machine: string): string {
  const search = linesOf('search', machine).at(-1) ?? [];
  const options = linesOf('options', machine).at(-1) ?? [];
  // Otherwise the name of a service would first be looked up in the search domains.
  if (!options.some((option) => /^ndots:\d+$/.test(option))) options.push('ndots:0');
  // A container on the host network has no server of Docker, and asks those of the machine.
  const servers = [server, ...(server === dockerDns ? linesOf('nameserver', machine).flat() : [])];
  const lines = [
    ...servers.map((server) => `nameserver ${server}`),
    ...(['', '.'].includes(search.join(' ')) ? [] : [`search ${search.join(' ')}`]),
  ];
  return `${[...lines, `options ${options.join(' ')}`].join('\n')}\n`;
}

/** Returns the words of each line with this keyword, without comments. */
function linesOf(keyword: string, text: string): string[][] {
  const lines = text.split('\n').map((line) =>
    line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/),
  );
  return lines.filter(([first]) => first === keyword).map((words) => words.slice(1));
}

/** Checks whether new containers must wait for the file. If it can't be written, they use Docker's server. */
export function isResolvConfPending({ names, firewall, waits }: NodeSnapshot): boolean {
  return (
    names !== undefined && firewall !== undefined && firewall.resolvConf.text === undefined && !waits.has(resolvConfKey)
  );
}

/** Returns the DNS settings with which a new container finds the names of services. */
export function dnsOf({ names, firewall }: Seen, run: Run): Pick<UnitSpec, 'dns' | 'resolvConf'> {
  const { path, text } = firewall?.resolvConf ?? {};
  return {
    ...(names && { dns: [names.dns] }),
    ...(names &&
      path !== undefined &&
      text !== undefined &&
      !hasOwnResolvConf(run) &&
      !needsDockersDns(run) && { resolvConf: path }),
  };
}

/**
 * Returns the resolv.conf for a container that joins a network. Without it, Docker would mount the file of all
 * containers, writable.
 */
export function joinedResolvConfOf(
  run: Run,
  { resolvConf }: Pick<Unit, 'resolvConf'> = {},
): Pick<UnitSpec, 'resolvConf'> {
  return run.join?.network && resolvConf !== undefined && !hasOwnResolvConf(run) ? { resolvConf } : {};
}

/**
 * Checks whether the container has the file of a previous data directory: without that file, it would start without a
 * DNS server.
 */
export function isResolvConfLost({ firewall }: Seen, { run }: { run?: Run }, { resolvConf }: Unit): boolean {
  return (
    firewall !== undefined &&
    resolvConf !== undefined &&
    resolvConf !== firewall.resolvConf.path &&
    !hasOwnResolvConf(run ?? {})
  );
}

/**
 * Returns the services with running containers that ask another DNS server than the sidecar, because names were off at
 * their creation.
 */
export function servicesWithoutNames(snapshot: NodeSnapshot): string[] {
  const { assignments, names } = snapshot;
  const units = knownUnits(snapshot, networkDriverOf(snapshot));
  if (!names) return [];
  const isNameless = (assignment: Assignment): boolean => {
    const { instance_id: id, run = {}, service } = assignment;
    const unit = units.find(({ labels }) => labels.service === service && labels.instance === id);
    if (unit?.state !== 'running' || unit.resolvConf !== undefined || unit.dns?.includes(names.dns)) return false;
    const isHere = run.network === 'host' || networkOf(snapshot, service)?.bridge !== undefined;
    return isHere && needsMesh(snapshot, assignment) && !hasOwnResolvConf(run);
  };
  return [...new Set(assignments.filter(isNameless).map(({ service }) => service))].sort();
}

/**
 * Checks whether Docker must write the file, and relay queries: the service has DNS settings, or may write some, as VPN
 * clients do; or it is on an external network, whose names only Docker knows.
 */
function needsDockersDns(run: Run): boolean {
  const {
    dns = [],
    dns_options: options = [],
    dns_search: search = [],
    external_networks: external = [],
    network,
    sandbox,
  } = run;
  return (
    [...dns, ...options, ...search, ...external].length > 0 ||
    (network === undefined && sandbox?.cap_add?.includes('NET_ADMIN') === true)
  );
}

/** Checks whether the service mounts its own /etc/resolv.conf. */
function hasOwnResolvConf(run: Run): boolean {
  return networkFilesOf(run).includes('/etc/resolv.conf');
}
