// Writes the rules for confined processes, which share the machine's network. Pure.
// Guarantees: on this machine they reach only DNS, virtual addresses, their own ports and those that their sidecar opens for them. The
// rules depend on neither the store nor a container engine, and the script changes only their chain.
import type { Assignment } from '#model/generated.ts';
import { knownUnits } from '#plan/node/engines.ts';
import { driversThat } from '#model/drivers.ts';
import { isConfined } from '#plan/node/process-users.ts';
import type { NodeSnapshot } from '#plan/node/snapshot.ts';
import type { PacketFilterSnapshot } from './view.ts';

/** The first line of the script. */
export const confinedHeading = '# confined processes\n';
/** Bit of the connection mark: a confined process has opened the connection to this machine. */
const confinedMark = '0x01000000';

/** A script for `nft -f`; empty if no process is confined. */
export function confinedText(
  snapshot: NodeSnapshot,
  { agentUid, range, sidecarUid = agentUid, users }: PacketFilterSnapshot,
  table: string,
): string {
  const { assignments, confinedUids, leaving, processUsers } = snapshot;
  if (!confinedUids) return '';
  const isChosen = (uid: number | undefined): uid is number => uid !== undefined && uid >= confinedUids.from && uid <= confinedUids.to;
  const units = driversThat(({ usesMachineUsers }) => usesMachineUsers).flatMap((driver) => knownUnits(snapshot, driver));
  // A unit keeps its user, also if the agent has lost its state and chooses another one.
  const uidsOf = ({ instance_id: id, service }: Assignment): number[] =>
    [users.get(processUsers?.get(service) ?? ''), units.find(({ labels }) => labels.instance === id)?.uid].filter(isChosen);
  const confined = [...assignments, ...leaving].filter((one) => isConfined(snapshot, one));
  // The units include those whose records are invalid or unknown.
  const uids = [...confined.flatMap(uidsOf), ...units.map(({ uid }) => uid).filter(isChosen)];
  if (uids.length === 0) return '';
  const ports = confined.flatMap((one) => uidsOf(one).flatMap((uid) => portsOf(one).map((port) => `${uid} . ${port}`)));
  const accepts = `ct mark & ${confinedMark} != 0 tcp flags & (syn | ack) == syn | ack`;
  const ofConfined = [
    'ct state invalid drop',
    'ct direction reply accept',
    // Listeners of this machine get these too.
    'fib daddr type { broadcast, multicast } reject',
    // Docker's bridges, with containers that publish their ports on loopback only, or not at all.
    ...['docker0', 'br-*'].map((name) => `oifname "${name}" reject`),
    // After a translation of the address, this is still the interface of the original one.
    'oifname != "lo" accept',
    'meta l4proto { tcp, udp } th dport 53 accept',
    `ct status dnat ct original ip daddr ${range} accept`,
    ...(ports.length === 0 ? [] : [`meta skuid . tcp dport ${setOf(ports)} ct mark set ct mark | ${confinedMark} accept`]),
    'meta l4proto tcp reject with tcp reset',
    'reject',
  ];
  const rules = [
    // A service chooses some of its ports, and another program may listen there.
    `${accepts} meta skuid { ${confinedUids.from}-${confinedUids.to} } accept`,
    `${accepts} meta skuid ${sidecarUid} accept`,
    `${accepts} drop`,
    ...ofConfined.map((rule) => `meta skuid ${setOf(uids)} ${rule}`),
  ];
  const chain = `inet ${table} confined`;
  const lines = [`add table inet ${table}`, `add chain ${chain} { type filter hook output priority 0; }`, `flush chain ${chain}`];
  return `${confinedHeading}${[...lines, ...rules.map((rule) => `add rule ${chain} ${rule}`)].join('\n')}\n`;
}

function portsOf({ app, extra_ports: extra = [], mesh }: Assignment): number[] {
  const ports = [app?.port, ...extra.map(({ app_port: port }) => port), mesh.control, ...(mesh.upstreams ?? []).map(({ bind }) => bind)];
  return ports.filter((port) => port !== undefined);
}

function setOf(elements: readonly (string | number)[]): string {
  return `{ ${[...new Set(elements.map(String))].sort().join(', ')} }`;
}
