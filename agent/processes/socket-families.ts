// A seccomp filter for confined processes. The packet filter sees no vsock and the like, and knows the receiver only for TCP and UDP.
// Guarantees: a process creates only unix sockets, those for TCP, UDP and ping, and netlink sockets for routes. The other ways to a socket
// are closed: io_uring, and the system calls of another architecture, such as `socketcall`. So are the kernel's keyrings: all processes
// would share that of the agent, and a missing key makes the kernel start a program as root.
import { PhotonError } from '#model/core/errors.ts';

/** `audit`: how the kernel names the architecture. The others are numbers of system calls. */
type Calls = Record<'audit' | 'pivotRoot' | 'seccomp' | 'socket' | 'socketpair', number> & { keys: number[] };

const architectures: Partial<Record<string, Calls>> = {
  x64: { audit: 0xc000_003e, pivotRoot: 155, seccomp: 317, socket: 41, socketpair: 53, keys: [248, 249, 250] },
  arm64: { audit: 0xc000_00b7, pivotRoot: 41, seccomp: 277, socket: 198, socketpair: 199, keys: [217, 218, 219] },
};
const ioUringSetup = 425;
/** The calls of x32 have the architecture of x64. */
const firstOfX32 = 0x4000_0000;
const families = { unix: 1, inet: 2, inet6: 10, netlink: 16 };
const types = { stream: 1, datagram: 2 };
/** A pair of these stays connected to itself. One for datagrams can send to any address. */
const pairTypes = { stream: 1, packets: 5 };
const protocols = { usual: 0, icmp: 1, tcp: 6, udp: 17, icmp6: 58 };
const netlinkProtocols = { route: 0, sockets: 4 };
/** Offsets in `seccomp_data`. The kernel reads only the lower half of these arguments. */
const fields = { call: 0, architecture: 4, family: 16, type: 24, protocol: 32 };
const errors = { noSuchCall: 38, noSuchProtocol: 93, noSuchFamily: 97 };

/** Of classic BPF. A jump skips that many instructions. */
type Instruction = [code: number, ifTrue: number, ifFalse: number, value: number];

const load = (offset: number): Instruction => [0x20, 0, 0, offset];
const withoutFlags: Instruction = [0x54, 0, 0, 0xf];
const allow: Instruction = [0x06, 0, 0, 0x7fff_0000];
const fail = (error: number): Instruction => [0x06, 0, 0, 0x5_0000 + error];

/** Runs `then`, which must return, if the loaded value is one of these. */
function ifAny(values: readonly number[], then: readonly Instruction[]): Instruction[] {
  const last = values.length - 1;
  return [...values.map((value, at): Instruction => [0x15, last - at, at === last ? then.length : 0, value]), ...then];
}

function allowProtocols(allowed: Record<string, number>): Instruction[] {
  return [load(fields.protocol), ...ifAny(Object.values(allowed), [allow]), fail(errors.noSuchProtocol)];
}

function allowTypes(allowed: Record<string, number>, then: readonly Instruction[]): Instruction[] {
  return [load(fields.type), withoutFlags, ...ifAny(Object.values(allowed), then), fail(errors.noSuchProtocol)];
}

function filterOf(calls: Calls, hasUnix: boolean): Instruction[] {
  const ofSocket = [
    load(fields.family),
    ...(hasUnix ? ifAny([families.unix], [allow]) : []),
    ...ifAny([families.inet, families.inet6], allowTypes(types, allowProtocols(protocols))),
    ...ifAny([families.netlink], allowProtocols(netlinkProtocols)),
    fail(errors.noSuchFamily),
  ];
  const ofPair = [
    load(fields.family),
    ...ifAny([families.unix], hasUnix ? [allow] : allowTypes(pairTypes, [allow])),
    fail(errors.noSuchFamily),
  ];
  const missing = fail(errors.noSuchCall);
  const skipUnlessX32: Instruction = [0x35, 0, 1, firstOfX32];
  const ofNative = [
    load(fields.call),
    skipUnlessX32,
    missing,
    ...ifAny([ioUringSetup, ...calls.keys], [missing]),
    ...ifAny([calls.socket], ofSocket),
    ...ifAny([calls.socketpair], ofPair),
    allow,
  ];
  return [load(fields.architecture), ...ifAny([calls.audit], ofNative), missing];
}

/** Returns the numbers of this machine's system calls. Throws `process_failed` on other processors than x64 and arm64. */
export function systemCalls(): Calls {
  const calls = architectures[process.arch];
  if (calls) return calls;
  throw new PhotonError('process_failed', `could not confine a process: that needs x64 or arm64, and this machine is ${process.arch}`, {
    next: "Processes run unconfined with process.user in the agent's configuration",
  });
}

/**
 * Statements for Perl that install the filter, after `no_new_privs`. Unless the expression `mayUseUnix` is true, the only unix sockets are
 * connected pairs. Throws `process_failed` on other processors than x64 and arm64.
 */
export function limitSockets(mayUseUnix: string): string {
  const calls = systemCalls();
  const [usual, strict] = [true, false].map((hasUnix) => filterOf(calls, hasUnix).flat().join(','));
  // The flag 4 keeps older kernels from slowing the process down with a mitigation of speculative execution.
  return [
    `my $filter = pack("(SCCL)*", (${mayUseUnix}) ? (${usual}) : (${strict}));`,
    `syscall(${calls.seccomp}, 1, 4, pack("S x6 P", length($filter) / 8, $filter)) == 0`,
    'or die "could not limit the sockets of the process: $!\\n";',
  ].join(' ');
}
