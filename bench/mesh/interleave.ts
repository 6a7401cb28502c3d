// Measures several proxies alternately, so that other load on the machine affects all of them alike. A proxy that fails
// is dropped, because its figures would be misleading; the others continue.
import type { Measure, Measurement, Values } from './measures.ts';
import type { Proxy } from './proxy.ts';

interface Participant {
  proxy: Proxy;
  turns: Measurement;
  found: Values[];
}

const logBytes = 1000;

/** Returns the values of each proxy that completed, by name. Calls `leftOut` with the reason for each dropped proxy. */
export async function measureAlternately(
  { begin, turns: inRound }: Measure,
  proxies: readonly Proxy[],
  rounds: number,
  leftOut: (reason: string) => void,
): Promise<Map<string, Values[]>> {
  let participants: Participant[] = [];
  const succeeds = async (proxy: Proxy, step: () => Promise<void>): Promise<boolean> => {
    try {
      await step();
      return true;
    } catch (thrown) {
      leftOut(reasonOf(proxy, thrown));
      return false;
    }
  };
  const each = async (step: (participant: Participant) => Promise<void>): Promise<void> => {
    for (const participant of participants) {
      if (await succeeds(participant.proxy, () => step(participant))) continue;
      participants = participants.filter((other) => other !== participant);
      // The reason was already reported; errors of the load generator add nothing.
      await participant.turns.end().catch(() => undefined);
    }
  };
  for (const proxy of proxies) {
    await succeeds(proxy, async () => void participants.push({ proxy, turns: await begin(proxy), found: [] }));
  }
  for (let turn = 0; turn < Math.max(1, inRound * rounds); turn++) {
    await each(async ({ turns, found }) => void found.push(await turns.turn()));
  }
  await each(({ turns }) => turns.end());
  return new Map(participants.map(({ proxy, found }) => [proxy.name, found]));
}

function reasonOf({ name, hops }: Proxy, thrown: unknown): string {
  const ended = hops.find((hop) => !hop.running());
  if (ended) return `${name}: ${ended.name} ended, its log: ${ended.log().slice(-logBytes)}`;
  return `${name}: ${thrown instanceof Error ? thrown.message : String(thrown)}`;
}
