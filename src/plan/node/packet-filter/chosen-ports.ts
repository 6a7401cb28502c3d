// The rules for ports of the machine that belong to a process or its sidecar, but where another program may listen instead. Pure.
// Guarantees: they decide by both ends of a connection, so that such a program keeps its own clients. A listener with a full queue answers
// without its user, and is then refused. A connection that began for an app reaches no other program, also after the app's port has gone.

/** Bits of the connection mark: the app has yet to accept it; only the sidecar or root; any program but the sidecar. */
const marks = { forApp: '0x04000000', forSidecar: '0x08000000', notForSidecar: '0x10000000' };
const opens = 'tcp flags & (syn | ack) == syn';
const accepts = 'tcp flags & (syn | ack) == syn | ack';

const mark = (bit: string): string => `ct mark set ct mark | ${bit}`;
const has = (bit: string): string => `ct mark & ${bit} != 0`;
const to = (set: string): string[] => [`ip daddr . tcp dport @${set}`, `ip6 daddr . tcp dport @${set}6`];
/** Only at the ports of this table: the tables of all agents on a machine share the marks. */
const dropFrom = (set: string, bit: string): string[] =>
  [`ip saddr . tcp sport @${set}`, `ip6 saddr . tcp sport @${set}6`].map((port) => `${accepts} ${has(bit)} ${port} drop`);

/** For the packets of callers that must not use the `upstreams` of a process. */
export const strangerRules = to('upstream_ports').map((port) => `${opens} ${port} ${mark(marks.notForSidecar)}`);

/** For an output chain after the translation of addresses: a port that Docker publishes is not that of a process. */
export const translatedRule = `${has(marks.forApp)} ct status dnat meta l4proto tcp reject with tcp reset`;

/** For an output chain after those of `chosenPortRules`, which clear the mark: the tables of all agents on a machine share it. */
export const notTheAppRule = `oifname "lo" ${accepts} ${has(marks.forApp)} drop`;

/** For an output chain of their own, before the translation of addresses. `trusted`: the set of users that reach everything. */
export function chosenPortRules(sidecarUid: number, trusted: string): string[] {
  return [
    ...to('called_ports').map((port) => `${opens} meta skuid ${sidecarUid} ${port} ${mark(marks.forApp)}`),
    // For any user: probes and hooks look like other connections of root.
    ...to('fixed_ports').map((port) => `${opens} ${port} ${mark(marks.forApp)}`),
    ...['called_users', 'fixed_users'].map(
      (users) => `${accepts} ${has(marks.forApp)} meta skuid . tcp sport @${users} ct mark set ct mark ^ ${marks.forApp}`,
    ),
    ...to('upstream_ports').map((port) => `${opens} ${port} meta skuid . tcp dport @upstream_users ${mark(marks.forSidecar)} accept`),
    ...strangerRules.map((rule) => `meta skuid != @${trusted} ${rule}`),
    // A socket keeps its user: a sidecar may have got it from a previous one that ran as root.
    ...['ip saddr . tcp sport @opened_ports', 'ip6 saddr . tcp sport @opened_ports6'].map(
      (port) => `${accepts} ${has(marks.notForSidecar)} ${port} meta skuid @${trusted} drop`,
    ),
    `${accepts} ${has(marks.notForSidecar)} meta skuid != ${sidecarUid} accept`,
    ...dropFrom('upstream_ports', marks.notForSidecar),
    `${accepts} ${has(marks.forSidecar)} meta skuid @${trusted} accept`,
    ...dropFrom('upstream_ports', marks.forSidecar),
  ];
}
