// Measures secrets, with a real etcd: how long the event loop of a controller is blocked while 100 nodes fetch 1,000
// secrets at once, and how much later an instance starts with a secret. There the agent, its request and its files are
// real, and Docker is simulated.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setFlagsFromString } from 'node:v8';
import { openMemoryFiles } from '#agent/secrets/memory-directory.ts';
import { SimulatedAuthority } from '#agent/testing/simulated/signer.ts';
import { assignmentOf } from '#agent/testing/testbed.ts';
import { paths } from '#api/protocol.ts';
import { createSigner } from '#api/signer-client.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import type { SecretUse } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { type Authorities, createAuthorities } from '#pki/ca/authority.ts';
import { systemClock } from '#platform/time/clock.ts';
import {
  blockFigure,
  clusterId,
  identities,
  type RunningApi,
  sendRequests,
  withApi,
} from '#bench/harness/controller-api.ts';
import { type Figure, median } from '#bench/harness/report.ts';
import { image, startAgent } from '#bench/harness/simulated-agent.ts';

const nodes = 100;
const perInstance = 10;
const starts = 15;
const limitMs = 50;

const put = ({ store }: RunningApi, key: string, record: object) =>
  store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);

async function createSecret({ vault }: RunningApi, name: string): Promise<SecretUse> {
  return { name, version: (await vault.put({ scope: '_', name, value: randomBytes(2048) }, 'bench')).version };
}

function assign(api: RunningApi, node: string, instance: string, uses: SecretUse[]): Promise<unknown> {
  const assignment = assignmentOf(instance, { run: { image, secrets: uses } }, node);
  return put(api, keyOf(clusterId, 'assignment', node, 'web', instance), assignment);
}

async function fetchAtOnce(api: RunningApi, authorities: Authorities): Promise<Figure> {
  for (let at = 1; at <= nodes; at++) {
    const uses: SecretUse[] = [];
    while (uses.length < perInstance) uses.push(await createSecret(api, `secret-${at}-${uses.length}`));
    await put(api, keyOf(clusterId, 'node', `node-${at}`), { node_id: `node-${at}`, ip: '127.0.0.1' });
    await assign(api, `node-${at}`, `web-${at}`, uses);
  }
  const senders = identities(authorities, nodes + 1).map((own, at) => ({
    ...own,
    bodies: [{ service: 'web', instance_id: `web-${at}` }],
  }));
  const requests = {
    port: api.port,
    ca: authorities.root.certPem,
    path: paths.instanceSecrets,
    nodes: senders.slice(1),
  };
  const bursts = [await sendRequests(requests, 0), await sendRequests(requests, 0), await sendRequests(requests, 0)];
  return blockFigure(
    `${nodes} nodes fetch ${nodes * perInstance} secrets at once`,
    median(bursts.map(({ blockMs }) => blockMs)),
    limitMs,
  );
}

async function startLater(api: RunningApi, authorities: Authorities): Promise<Figure> {
  const [{ cert: certPem, key: keyPem } = assert.fail()] = identities(authorities, 1);
  const credentials = () => Promise.resolve({ certPem, keyPem, bundlePem: authorities.root.certPem });
  const real = createSigner({
    api: `https://127.0.0.1:${api.port}`,
    credentials,
    clusterId,
    nodeId: 'node-0',
    clock: systemClock,
  });
  const memory = openMemoryFiles(`bench-${process.pid}`);
  await put(api, keyOf(clusterId, 'node', 'node-0'), { node_id: 'node-0', ip: '127.0.0.11', roles: ['worker'] });
  const signer = { secrets: real.secrets.bind(real) };
  const agent = await startAgent(0, api.endpoints, new SimulatedAuthority(clusterId, Date.now()), { memory, signer });
  const timeOf = async (instance: string, uses: SecretUse[]): Promise<number> => {
    const sinceMs = systemClock.monotonic();
    await assign(api, 'node-0', instance, uses);
    return (
      (await waitFor(`${instance} to start`, () => agent.host.starts.find((one) => one.instance === instance))).atMs -
      sinceMs
    );
  };
  try {
    // The first instance also waits for its network and its sidecar.
    await timeOf('first', []);
    const added: number[] = [];
    for (let at = 0; at < starts; at++)
      added.push(
        (await timeOf(`with-${at}`, [await createSecret(api, `own-${at}`)])) - (await timeOf(`without-${at}`, [])),
      );
    const limit = { peer: 'limit', peerValue: limitMs, compared: 'value', target: { at_most: limitMs } } as const;
    return { name: 'time that a secret adds to a start', value: median(added), unit: 'ms', ...limit };
  } finally {
    await agent.stop();
    await memory.remove(memory.root);
  }
}

export function secrets(): Promise<Figure[]> {
  // As for the section `identity`.
  setFlagsFromString('--semi-space-growth-factor=1');
  const authorities = createAuthorities({ clusterId, now: Date.now() });
  return withApi(authorities, async (api) => [await fetchAtOnce(api, authorities), await startLater(api, authorities)]);
}
