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

type DnsSnapshot = Pick<NodeSnapshot, 'names' | 'firewall'>;

/** Plans to write the resolv.conf that all containers mount, if it is outdated and the store is trusted. */
export function planResolvConf(snapshot: NodeSnapshot): Steps {
  const content = snapshot.trustLevel === 'trusted' ? contentOf(snapshot) : undefined;
  if (content === undefined || content === snapshot.firewall?.resolvConf.text) return { actions: [], blocked: [] };
  const reason = 'the DNS server of containers, or the search domains of the machine, have changed';
  return { actions: [{ kind: 'write_resolv_conf', key: resolvConfKey, content, reason }], blocked: [] };
}

/** Returns the desired content of the containers' resolv.conf; undefined if the file must stay as it is. */
function contentOf(snapshot: DnsSnapshot): string | undefined {
  const { machine: machineText, text: currentText } = snapshot.firewall?.resolvConf ?? {};
  const server = serverOf(snapshot);
  if (server === undefined) return undefined;
  // While the machine's own file is unreadable, an existing file keeps its search domains and options.
  if (machineText === undefined && currentText !== undefined) return undefined;
  return resolvConfOf(server, machineText ?? '');
}

/**
 * Returns the DNS server to write into the resolv.conf of containers now; undefined if the file must stay as it is.
 * While service names work (`names`), that is the sidecar. Otherwise an existing file falls back to Docker's server,
 * once no earlier firewall rule can lead to the sidecar.
 */
function serverOf({ names, firewall }: DnsSnapshot): string | undefined {
  if (!firewall) return undefined;
  const { resolvConf, view } = firewall;
  const isFileMissing = resolvConf.text === undefined;
  if (!names) return isFileMissing || mayHaveNames(firewall) ? undefined : dockerDns;

  // Running containers change to another address only after the firewall.
  const hasRulesForRange = view.known && view.value.written?.range === names.range;
  return isFileMissing || hasRulesForRange ? names.dns : undefined;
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
    ...servers.map((address) => `nameserver ${address}`),
    ...(['', '.'].includes(search.join(' ')) ? [] : [`search ${search.join(' ')}`]),
  ];
  return `${[...lines, `options ${options.join(' ')}`].join('\n')}\n`;
}

/** Returns, for each line of a resolv.conf that starts with this keyword, the words after it, without comments. */
function linesOf(keyword: string, text: string): string[][] {
  const lines = text.split('\n').map((line) =>
    line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/),
  );
  return lines.filter(([first]) => first === keyword).map((words) => words.slice(1));
}

/**
 * Checks whether new containers must wait until the shared resolv.conf exists. If its write has failed, they do not
 * wait, and use Docker's DNS server.
 */
export function isResolvConfPending({ names, firewall, waits }: NodeSnapshot): boolean {
  return (
    names !== undefined && firewall !== undefined && firewall.resolvConf.text === undefined && !waits.has(resolvConfKey)
  );
}

/**
 * Returns the DNS settings with which a new container finds the names of services; none while names are off. The
 * container also mounts the agent's shared resolv.conf if that exists, unless it mounts its own or needs Docker's DNS
 * server.
 */
export function dnsOf({ names, firewall }: DnsSnapshot, run: Run): Pick<UnitSpec, 'dns' | 'resolvConf'> {
  if (!names) return {};

  const { path, text } = firewall?.resolvConf ?? {};
  const hasSharedFile = path !== undefined && text !== undefined;
  if (!hasSharedFile || hasOwnResolvConf(run) || needsDockersDns(run)) return { dns: [names.dns] };
  return { dns: [names.dns], resolvConf: path };
}

/**
 * Returns the resolv.conf for a container that joins the network namespace of another: the same file as that one, which
 * is the second argument. Otherwise Docker would mount this file, which all containers share, writable. Returns nothing
 * if the container joins no network, or mounts its own file.
 */
export function joinedResolvConfOf(
  run: Run,
  { resolvConf }: Pick<Unit, 'resolvConf'> = {},
): Pick<UnitSpec, 'resolvConf'> {
  return run.join?.network && resolvConf !== undefined && !hasOwnResolvConf(run) ? { resolvConf } : {};
}

/**
 * Checks whether a container mounts the shared resolv.conf from a previous data directory of the agent. If that file is
 * gone, the container would start without a DNS server.
 */
export function isResolvConfLost({ firewall }: DnsSnapshot, { run }: { run?: Run }, { resolvConf }: Unit): boolean {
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
  const usesOtherDns = (assignment: Assignment): boolean => {
    const { instance_id: id, run = {}, service } = assignment;
    const unit = units.find(({ labels }) => labels.service === service && labels.instance === id);
    if (unit?.state !== 'running' || unit.resolvConf !== undefined || unit.dns?.includes(names.dns)) return false;
    const isOnThisMachine = run.network === 'host' || networkOf(snapshot, service)?.bridge !== undefined;
    return isOnThisMachine && needsMesh(snapshot, assignment) && !hasOwnResolvConf(run);
  };
  return [...new Set(assignments.filter(usesOtherDns).map(({ service }) => service))].sort();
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
