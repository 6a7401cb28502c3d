// Tests whether a machine is there, whatever runs on it.
import { connect } from 'node:net';

const patienceMs = 3000;

/**
 * Checks by a TCP connection whether a machine is up. A refused connection is an answer too, and so is a fault of this
 * machine, which says nothing about the other.
 */
export function machineAnswers(address: { host: string; port: number }): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ ...address, timeout: patienceMs });
    const end = (answers: boolean): void => {
      socket.destroy();
      resolve(answers);
    };
    socket.once('connect', () => end(true));
    socket.once('timeout', () => end(false));
    socket.once('error', ({ code }: NodeJS.ErrnoException) => end(code !== 'EHOSTUNREACH' && code !== 'ETIMEDOUT'));
  });
}
