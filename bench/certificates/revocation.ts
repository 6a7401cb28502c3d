// An operator revokes the certificate of a service. Measures from the start of the command until a sidecar refuses that
// certificate, and until it accepts the next one.
import { startCluster } from '#e2e/harness/cluster.ts';
import { demoAppPath } from '#e2e/harness/images.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { first } from '#e2e/scenarios/killing.ts';
import { callWith, held } from '#e2e/scenarios/security/stolen.ts';
import { apply, nodesOf, policyOf, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const rounds = 5;

export async function revocation(): Promise<Figure[]> {
  const cluster = await startCluster({ name: 'revocation', nodes: 1, caddy: false, isDirect: true });
  try {
    const run = { driver: 'process', command: [process.execPath, demoAppPath] };
    const services = ['caller', 'callee'].map((name) => serviceOf(name, { run }));
    await apply(cluster, ...nodesOf(cluster), ...services, policyOf('*', '*', 'strict', true));
    await readyInstances(cluster, 'caller', 1);
    const callee = first(await readyInstances(cluster, 'callee', 1));
    const current = () => held(first(cluster.agents), 'caller');
    const isAccepted = async (): Promise<boolean> => (await callWith(current(), callee)) === 200;
    await waitFor('the first call', isAccepted);
    const seconds = { refused: [] as number[], replaced: [] as number[] };
    for (let round = 0; round < rounds; round++) {
      const [stolen, since] = [current(), performance.now()];
      await cluster.ctlJson(['cert', 'revoke', 'service/caller', '--reason', 'benchmark']);
      await waitFor('the refusal', async () => (await callWith(stolen, callee)) !== 200);
      seconds.refused.push((performance.now() - since) / 1000);
      await waitFor('the next certificate', isAccepted);
      seconds.replaced.push((performance.now() - since) / 1000);
    }
    const within = (limit: number) =>
      ({ unit: 's', peer: 'limit', peerValue: limit, compared: 'value', target: { at_most: limit } }) as const;
    return [
      { name: 'revoked certificate refused', value: median(seconds.refused), ...within(2) },
      { name: 'next certificate accepted', value: median(seconds.replaced), ...within(5) },
    ];
  } finally {
    await cluster.stop();
  }
}
