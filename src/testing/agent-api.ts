// The real API of an agent, for the tests of a controller's API on a store in memory.
import { type AgentApi, openAgentApi } from '#agent/api/server.ts';
import { noFunctions } from '#agent/testing/no-functions.ts';
import type { TestApi } from '#controller/api/users/testing/api.ts';
import { keyOf } from '#model/core/keys.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';

/** Serves these functions as the node `n`, and registers it with its certificate. The caller must call `close`. */
export async function startAgentApi(
  api: TestApi,
  functions: Partial<Parameters<typeof openAgentApi>[0]>,
): Promise<AgentApi> {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256, notAfter } = selfSigned('n', { privateKey, now: Date.now(), lifetimeMs: dayMs });
  const credentials = async () => ({ certPem, keyPem, bundlePem: '' });
  const agent = await openAgentApi({
    ...api,
    ...noFunctions,
    listen: '127.0.0.1:0',
    credentials,
    policy: () => ({}),
    ...functions,
  });
  await api.put(keyOf(api.clusterId, 'node', 'n'), { node_id: 'n', ip: '127.0.0.1', api_port: agent.port });
  await api.put(keyOf(api.clusterId, 'node-certificate', 'n'), {
    subject: `spiffe://photoncloud/${api.clusterId}/node/n`,
    ca_id: '0123456789abcdef',
    last_rotated_at: timestamp(0),
    expires_at: timestamp(notAfter),
    fingerprint_sha256: fingerprintSha256,
  });
  return agent;
}
