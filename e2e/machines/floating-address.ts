// The floating address of a cluster on booted machines.
import type { Output } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import type { FloatingState } from '#plan/ingress/floating-address.ts';
import type { ApiUser } from './cluster.ts';
import type { Machine } from './machine.ts';

export async function setFloatingAddress({ ctl }: ApiUser, address: string): Promise<Output> {
  const meta = JSON.parse((await ctl(['get', 'cluster', '-o', 'json'])).stdout) as object;
  return ctl(['apply', 'cluster', '-f', '-'], JSON.stringify({ ...meta, floating_address: address }));
}

/** Waits until `status` shows one holder and this many standbys. Returns the holder's name. */
export function settledHolder({ ctl }: ApiUser, standbys: number): Promise<string> {
  return waitFor(`a holder with ${standbys} standbys`, async () => {
    const { floating } = JSON.parse((await ctl(['status', '-o', 'json'])).stdout) as { floating: FloatingState | null };
    return floating?.holders.length === 1 && floating.standbys.length === standbys && floating.holders[0];
  });
}

/** Returns those of the machines that have the address now. */
export async function machinesWith(address: string, machines: readonly Machine[]): Promise<Machine[]> {
  const shown = await Promise.all(machines.map((machine) => machine.must(`ip -oneline address show to ${address}`)));
  return machines.filter((_, at) => shown[at] !== '');
}
