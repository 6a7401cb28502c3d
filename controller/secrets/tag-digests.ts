// Asks registries what the tags of a stack name now, for a user who deploys it.
// Guarantees: uses only the logins that hold for this stack. A deployer causes no request to loopback beyond the grant
// of a service.
import type { DigestsRequest } from '#api/protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { hasRole, type Principal } from '#plan/access/principal.ts';
import { loopbackPortOf } from '#plan/images/registry-addresses.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import type { ServiceTag } from '#plan/secrets/registry-logins.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import type { ClusterStore } from '#platform/ports.ts';
import { RegistryClient } from '#registry/client.ts';
import { currentLogin } from '#store/secrets/logins.ts';
import type { Vault } from '#store/secrets/vault.ts';
import { getRecord } from '#store/read.ts';

interface Ports extends ClusterStore {
  vault: Vault;
}

const registries = new RegistryClient();

/**
 * Looks up the digest of each image tag at its registry, with the stack's login. A failed lookup gives a `problem`, or
 * a `refusal` if there is advice. Throws `api_denied` unless the user may deploy the stack.
 */
export function digestsFor(
  ports: Ports,
  principal: Principal,
  { stack, tags }: DigestsRequest,
): Promise<ImageAnswer[]> {
  const refusal = whyForbidden(principal, { type: 'operation', rule: { role: 'deployer', forStacks: true }, stack });
  if (refusal !== undefined) throw new PhotonError('api_denied', refusal);
  const answerFor = async ({ image, service }: ServiceTag): Promise<ImageAnswer> => {
    const host = registryHostOf(image);
    const port = loopbackPortOf(host);
    if (port !== undefined && !hasRole(principal, 'operator') && !(await isGranted(ports, stack, service, port)))
      return {
        refusal: `the registry ${host} is on loopback, which needs a grant`,
        advice: 'Ask an operator to deploy the stack',
      };
    try {
      return { digest: await registries.digestOf(image, await currentLogin(ports, host, stack)) };
    } catch (thrown) {
      const { message, next } = asPhotonError(thrown);
      return next === undefined ? { problem: message } : { refusal: message, advice: next };
    }
  };
  return Promise.all(tags.map(answerFor));
}

async function isGranted(ports: Ports, stack: string, name: string, port: number): Promise<boolean> {
  const [service, grant] = await Promise.all([getRecord(ports, 'service', name), getRecord(ports, 'grant', name)]);
  return service?.stack === stack && grant !== undefined && grant.access.includes(`loopback:${port}`);
}
