// Checks isolation, names and the way out of containers.
// Guarantees: each of them passes only after real packets have shown it.
import type { Node } from '#model/core/generated.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { MachineFacts, Packets } from './facts.ts';
import { checkFindings, notChecked, troubleOf, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known, type Trouble } from '#plan/core/finding.ts';

/** Checks the network of this machine's containers, including the name problems that its agent reports. */
export function checkNetwork({ isolation, trial }: MachineFacts, nodes: Known<readonly Node[]>, nodeId: string): Finding[] {
  const untried = trial
    ? troublesOf(trial, (one) => [
        'refusal' in one ? troubleOf(reasonOf('no_network', { problem: one.refusal, advice: one.advice })) : undefined,
      ])
    : [];
  const packets = trial && isKnown(trial) && 'app' in trial.value ? trial.value : undefined;
  const count = packets ? 1 : 0;
  const reported = troublesOf(nodes, (records) =>
    (records.find(({ node_id: id }) => id === nodeId)?.conditions ?? []).flatMap(({ message, type }): Trouble[] =>
      type === 'names_off' || type === 'names_missing' ? [{ result: 'warn', message, advice: adviceOn(type) }] : [],
    ),
  );
  return [
    ...checkRules(isolation),
    ...checkFindings('containers', untried, 0, ''),
    ...checkFindings(
      'isolation',
      [packets && isolationTrouble(packets)],
      count,
      'neither another user nor another service reached a container directly',
    ),
    ...checkFindings(
      'names',
      [packets && namesTrouble(packets), ...reported],
      count,
      'a container resolved a name, and reached the sidecar at its address',
    ),
    ...checkFindings('way_out', [packets && wayOutTrouble(packets)], count, 'a container reached another machine'),
  ];
}

function checkRules(isolation: MachineFacts['isolation']): Finding[] {
  const problems = { missing: 'its rules are not in the packet filter', off: 'mesh.packet_filter is false' };
  const troubles = troublesOf(isolation, (state) => [
    state === undefined || state === 'on' ? undefined : troubleOf(reasonOf('isolation_off', { problem: problems[state] })),
  ]);
  const count = isKnown(isolation) && isolation.value === undefined ? 0 : 1;
  return checkFindings('packet_filter', troubles, count, "the agent's rules are in the packet filter");
}

/** Adds the cause to a problem if the agent does not find the bridge: then no firewall rule can name it. */
function withCause({ hasBridge }: Packets, trouble: Trouble): Trouble {
  const { advice, message } = troubleOf(reasonOf('bridge_unknown'));
  return hasBridge ? trouble : { ...trouble, message: `${trouble.message}: ${message}`, advice };
}

function isolationTrouble(packets: Packets): Trouble | undefined {
  const { byRoot, byService, byUser } = packets.app;
  const callers = [...(byUser ? ['another user of this machine'] : []), ...(byService ? ['a container of another service'] : [])];
  if (callers.length > 0) return withCause(packets, troubleOf(reasonOf('app_exposed', { callers })));
  return byRoot ? undefined : withCause(packets, troubleOf(reasonOf('app_unreachable', { pool: packets.pool })));
}

function namesTrouble(packets: Packets): Trouble | undefined {
  const { names, pool } = packets;
  if (!names) return notChecked({ unknown: 'no sidecar runs yet', next: 'run the command again when a service runs here' });
  if (names.resolves && names.calls) return undefined;
  return withCause(packets, troubleOf(reasonOf(names.resolves ? 'calls_blocked' : 'dns_blocked', { pool })));
}

function wayOutTrouble({ outside: { hosts, isReached }, pool }: Packets): Trouble | undefined {
  if (hosts.length > 0) return isReached ? undefined : troubleOf(reasonOf('no_way_out', { hosts: [...hosts], pool }));
  return notChecked({
    unknown: 'this machine reaches no store or DNS server on another machine',
    next: 'nothing if the machine has no network beyond the cluster',
  });
}
