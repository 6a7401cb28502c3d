// Checks a port of the machine before an app gets it.
// Guarantees: the kernel decides, by a bind. Its table of sockets only names the program, because many listeners can
// hide one there.
import { normalizedIp } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isSamePort, type MachinePort } from '#model/network/publish.ts';
import { nextStep } from '#model/explain/advice.ts';
import { hostPort } from '#plan/network/addresses/service-addresses.ts';
import { listenProblem } from '#platform/net/listen.ts';
import { boundPorts, processWithSocket } from '#platform/system/procfs.ts';

/**
 * Tests a port by binding it, and returns undefined if it is free. Throws `port_taken` if it is in use, naming the
 * process if known. Any other error of the bind is returned, not thrown.
 */
export async function checkPortFree(desired: MachinePort): Promise<Error | undefined> {
  const { addr, port, protocol } = desired;
  const problem = await listenProblem(addr, port, protocol);
  if (!problem) return undefined;
  const socket = boundPorts(protocol).find((bound) =>
    isSamePort(desired, { addr: normalizedIp(bound.address) ?? bound.address, port: bound.port, protocol }),
  );
  // An agent that is not root can't bind a port below 1024, so only the kernel's socket table shows its use.
  if (!socket && problem.code !== 'EADDRINUSE') return problem;

  const owner = socket && processWithSocket(socket.inode);
  const facts = { address: hostPort(socket?.address ?? addr, port), port };
  const name = owner ? `${owner.title} (pid ${owner.pid})` : 'another process';
  throw new PhotonError('port_taken', `${facts.address}${protocol === 'udp' ? '/udp' : ''} is in use by ${name}`, {
    facts,
    next: nextStep('port_taken', {}, facts),
  });
}
