// Checks isolation, names and the way out of containers.
// Guarantees: each of them passes only after real packets have shown it.
import { adviceFields, adviceIn } from '#model/core/advice.ts';
import type { Node } from '#model/core/generated.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import type { MachineFacts, Packets } from './facts.ts';
import { checkFindings, notChecked, troubleOf, troubleOfFinding, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known, type Trouble } from '#plan/core/finding.ts';
import { conditionFinding } from '#plan/explain/findings/nodes.ts';

/**
 * Checks the network of this machine's containers, including the name problems that its agent reports. `trial` has what
 * real test packets to and from containers have shown, or why the test could not run.
 */
export function checkNetwork(
  { isolation, proxmox, trial }: MachineFacts,
  nodes: Known<readonly Node[]>,
  nodeId: string,
): Finding[] {
  const trialTroubles = trial
    ? troublesOf(trial, (trial) => [
        'refusal' in trial
          ? troubleOf(reasonOf('no_network', { problem: trial.refusal, advice: trial.advice }))
          : undefined,
      ])
    : [];
  const packets = trial && isKnown(trial) && 'app' in trial.value ? trial.value : undefined;
  const trialCount = packets ? 1 : 0;
  const conditions = (isKnown(nodes) && nodes.value.find(({ node_id: id }) => id === nodeId)?.conditions) || [];
  const reportedAs = (...types: string[]): Trouble[] =>
    conditions
      .filter(({ type }) => types.includes(type))
      .map((condition) => troubleOfFinding(conditionFinding(nodeId, condition)));
  // The agent knows why its rules are missing, and when they are outdated.
  const firewallTrouble = reportedAs('isolation_off')[0] ?? rulesTrouble(isolation);
  const likelyCause = packets?.hasBridge === false ? troubleOf(reasonOf('bridge_unknown')) : firewallTrouble;
  return [
    ...checkFindings(
      'packet_filter',
      [firewallTrouble],
      isKnown(isolation) && !isolation.value ? 0 : 1,
      "the agent's rules are in nftables",
    ),
    ...checkFindings('containers', trialTroubles, 0, ''),
    ...checkFindings(
      'isolation',
      [packets && isolationTrouble(packets, likelyCause)],
      trialCount,
      'neither another user nor another service reached a container directly',
    ),
    ...checkFindings(
      'names',
      [
        packets && namesTrouble(packets, likelyCause ?? reportedAs('names_off')[0] ?? inputDrop(proxmox, packets)),
        ...troublesOf(nodes, () => reportedAs('names_off', 'names_missing')),
      ],
      trialCount,
      'a container resolved a name, and reached the sidecar at its address',
    ),
    ...checkFindings('way_out', [packets && wayOutTrouble(packets)], trialCount, 'a container reached another machine'),
  ];
}

/** Returns a finding for each of these nodes whose own tests show that its containers do not reach their sidecar. */
export function checkSidecarPaths(nodes: readonly Node[]): Finding[] {
  const troubles = nodes.flatMap(({ conditions = [], node_id: node }) =>
    conditions
      .filter(({ type }) => type === 'sidecar_unreachable' || type === 'services_cut_off')
      .map((condition) => troubleOfFinding(conditionFinding(node, condition)))
      .map((trouble) => ({ ...trouble, message: `${node}: ${trouble.message}` })),
  );
  return checkFindings('sidecars', troubles, 0, '');
}

/** Returns the other firewall that most likely drops the packets from containers to this machine. */
function inputDrop(proxmox: MachineFacts['proxmox'], packets: Packets): Trouble | undefined {
  // It drops by a last rule, and not by the policy of a chain.
  if (proxmox && isKnown(proxmox) && proxmox.value?.hasFirewall)
    return troubleOf(reasonOf('proxmox_firewall', { pool: packets.pool }));
  return dropAt('input', packets);
}

/** Returns the chains of another firewall that drop by default at a hook, as the likely cause of lost packets. */
function dropAt(hook: 'forward' | 'input', { droppingChains, pool }: Packets): Trouble | undefined {
  const chains = droppingChains?.[hook] ?? [];
  return chains.length === 0 ? undefined : troubleOf(reasonOf('chain_drops', { chains, hook, pool }));
}

function rulesTrouble(isolation: MachineFacts['isolation']): Trouble | undefined {
  if (!isKnown(isolation)) return notChecked(isolation);
  const problems = { missing: 'its rules are not in nftables', off: 'mesh.packet_filter is false' };
  const { value: state = 'on' } = isolation;
  return state === 'on' ? undefined : troubleOf(reasonOf('isolation_off', { problem: problems[state] }));
}

/** Adds a known cause to a problem, whose own advice only guesses that another firewall blocks the packets. */
function withCause(cause: Trouble | undefined, trouble: Trouble): Trouble {
  return cause
    ? { ...trouble, message: `${trouble.message}: ${cause.message}`, ...adviceFields(adviceIn(cause)) }
    : trouble;
}

/** Returns a problem if another user or service has reached an app's port directly, or if even root could not. */
function isolationTrouble(packets: Packets, cause: Trouble | undefined): Trouble | undefined {
  const { byRoot, byService, byUser } = packets.app;
  const callers = [
    ...(byUser ? ['another user of this machine'] : []),
    ...(byService ? ['a container of another service'] : []),
  ];
  if (callers.length > 0) return withCause(cause, troubleOf(reasonOf('app_exposed', { callers })));
  return byRoot ? undefined : withCause(cause, troubleOf(reasonOf('app_unreachable', { pool: packets.pool })));
}

function namesTrouble({ names, pool }: Packets, cause: Trouble | undefined): Trouble | undefined {
  if (!names)
    return notChecked({ unknown: 'no sidecar runs yet', next: 'run the command again when a service runs here' });
  if (names.resolves && names.calls) return undefined;
  return withCause(cause, troubleOf(reasonOf(names.resolves ? 'calls_blocked' : 'dns_blocked', { pool })));
}

/** Returns a problem if a container could not reach the other machines that this machine itself reaches. */
function wayOutTrouble(packets: Packets): Trouble | undefined {
  const {
    outside: { hosts, isReached },
    pool,
  } = packets;
  if (hosts.length > 0 && isReached) return undefined;
  if (hosts.length > 0)
    return withCause(dropAt('forward', packets), troubleOf(reasonOf('no_way_out', { hosts: [...hosts], pool })));
  return notChecked({
    unknown: 'this machine reaches no store or DNS server on another machine',
    next: 'nothing if the machine has no network beyond the cluster',
  });
}
