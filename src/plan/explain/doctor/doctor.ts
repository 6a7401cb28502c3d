// Diagnoses certificates, store access and this machine. Pure: the caller gathers the facts. Its own checks evaluate
// probes; for what the records show, it calls the finders in `findings/`, with the records that the caller may read.
// Guarantees: every check of a topic has a finding if there is anything to check; what could not be checked never
// passes.
import { advise, commandFor } from '#model/core/advice.ts';
import { checkAudit } from './audit.ts';
import { checkDirectory, checkExpiry } from './authorities.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { checkBackupTargets } from './backup-targets.ts';
import { checkClock } from './clock.ts';
import type { DoctorFacts } from './facts.ts';
import { checkFloatingAddress } from './floating-address.ts';
import { checkHardening } from './hardening.ts';
import { checkClusterKeys, checkKeyFiles } from './key-files.ts';
import { checkFindings, notChecked, troubleOf, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known } from '#plan/core/finding.ts';
import { checkCertificatesInUse } from './certificates.ts';
import { checkHolders } from './own-certificates.ts';
import { checkCaddyVersions, checkIngress } from './ingress.ts';
import { checkDaemons, checkFaults } from './faults.ts';
import { checkMachine, checkProxmoxHost } from './machine.ts';
import { checkNetwork, checkSidecarPaths } from './network.ts';
import { checkOs } from './os.ts';
import { checkPairs } from './pairs.ts';
import { noSinglePoint, type SinglePoint } from './single-points.ts';
import { checkBackups, checkMasterKey, checkStore } from './store.ts';

/** They send no request to an app. */
const usualTopics = ['cert', 'store', 'machine'] as const;
export const topics = [...usualTopics, 'availability', 'ingress', 'network', 'os'] as const;
export type Topic = (typeof topics)[number];

/**
 * Returns the topics of a plain `doctor`. With one member of the store, the operator has not asked for high
 * availability.
 */
export const defaultTopics = (voters: Known<readonly unknown[]> | undefined): readonly Topic[] =>
  voters && isKnown(voters) && voters.value.length > 1 ? [...usualTopics, 'availability'] : usualTopics;

const checksByTopic: Readonly<Record<Topic, (facts: DoctorFacts) => Finding[]>> = {
  cert: checkCertificates,
  store: ({ audit, nowMs, store }) => [
    ...checkStore(store),
    ...checkMasterKey(store),
    ...checkBackups(store, nowMs),
    ...checkBackupTargets(store),
    ...(audit && !store.isNode ? checkAudit(audit) : []),
  ],
  machine: checkHost,
  availability: ({ dataLosses, singlePoints }) => [
    ...checkIfKnown('availability', singlePoints, checkAvailability),
    ...checkIfKnown('data_loss', dataLosses, (losses) => losses.map(({ finding }) => finding)),
  ],
  ingress: (facts) => (facts.ingress ? [...checkIngress(facts.ingress), ...checkFloatingAddress(facts)] : []),
  network: ({ pairs, store: { nodes } }) =>
    checkIfKnown('pairs', pairs, (tried) => [
      ...checkPairs(tried),
      ...checkSidecarPaths(isKnown(nodes) ? nodes.value.filter(({ node_id: id }) => tried.has(id)) : []),
    ]),
  os: ({ systems }) => checkIfKnown('os', systems, checkOs),
};

/** Replaces the checks for which a node has no rights. */
const beyondNode = {
  unknown: 'a node may not read other nodes, the records of certificates, or users',
  next: advise`nothing on this machine; to check those, run ${commandFor('diagnoseHere')} as an operator`,
};

/** Runs the checks of the requested topics and returns their findings. A check whose facts are unknown never passes. */
export function diagnose(facts: DoctorFacts, asked: readonly Topic[]): Finding[] {
  const { agent, store } = facts;
  const unreadableRecords = store.broken.map((key) => troubleOf(reasonOf('record_skipped', { key })));
  const isPlainDoctor = usualTopics.every((topic) => asked.includes(topic));
  // This part of `ingress` sends no request, so a plain `doctor` has it too.
  const checksCaddy = isPlainDoctor || asked.includes('ingress');
  const needsAgent = usualTopics.some((topic) => asked.includes(topic));
  const agentUnknown = needsAgent ? troublesOf(agent, () => []) : [];

  return [
    ...checkFindings('agent', agentUnknown, 0, ''),
    ...checkFindings('records', unreadableRecords, 0, ''),
    ...(isPlainDoctor ? checkDaemons(store, isKnown(agent) ? agent.value.nodeId : undefined) : []),
    ...asked.flatMap((topic) => checksByTopic[topic](facts)),
    ...(checksCaddy ? checkCaddyVersions(store.nodes) : []),
    ...checkFindings(
      'cluster',
      store.isNode && asked.some((topic) => topic !== 'machine') ? [notChecked(beyondNode)] : [],
      0,
      '',
    ),
  ];
}

function checkIfKnown<T>(name: string, facts: Known<T> | undefined, check: (value: T) => Finding[]): Finding[] {
  if (!facts) return [];
  return isKnown(facts) ? check(facts.value) : checkFindings(name, [notChecked(facts)], 0, '');
}

function checkAvailability(points: readonly SinglePoint[]): Finding[] {
  const troubles = points.map(({ part: _part, ...point }) => ({ result: 'warn' as const, ...point }));
  return checkFindings('availability', troubles, 1, noSinglePoint);
}

/** Runs the doctor's checks of key files, certificates, their expiry, and the clock. */
function checkCertificates(facts: DoctorFacts): Finding[] {
  const { authorities, nowMs, store } = facts;
  const agent = isKnown(facts.agent) ? facts.agent.value : undefined;
  return [
    ...(agent
      ? [
          ...checkKeyFiles(
            'key_files',
            agent.secrets,
            agent.uid,
            advise`${commandFor('renewCertificates', { holder: 'service/NAME' })}, or node/${agent.nodeId}`,
          ),
          ...(agent.clusterKeys ? checkClusterKeys(agent.clusterKeys) : []),
          ...checkHolders(store, agent),
        ]
      : []),
    ...(authorities ? checkDirectory(store, authorities) : []),
    ...checkCertificatesInUse(facts, agent),
    ...checkExpiry(store, nowMs),
    ...checkClock(facts),
  ];
}

function checkHost({ agent, store }: DoctorFacts): Finding[] {
  if (!isKnown(agent)) return [];
  const { machine, nodeId } = agent.value;
  return [
    ...checkMachine(machine),
    ...checkHardening(machine.dockerd, store.meta),
    ...checkProxmoxHost(machine, store.nodes, nodeId),
    ...checkFaults(store, nodeId),
    ...checkNetwork(machine, store.nodes, nodeId),
  ];
}
