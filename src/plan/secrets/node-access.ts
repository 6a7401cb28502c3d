// Decides which logins, secrets of routes and internal certificates a node gets. Pure.
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, IngressTable, Node, Stack } from '#model/core/generated.ts';
import { proxyKey, secretKey, type SecretVersionId } from '#model/secrets/secrets.ts';
import { builderRole } from '#model/stacks/git.ts';
import { registryHostOf } from '#plan/images/reference.ts';

/** Returns why the node of this instance gets no login for the registry; undefined if it does. */
export function loginRefusal(
  { image_digest: digest, instance_id: instance, run = {}, service }: ImageUser,
  registry: string,
): string | undefined {
  const image = digest ?? run.image;
  if (image !== undefined && abilitiesOf(run).hasImage && registryHostOf(image) === registry) return undefined;
  return `the instance ${service}/${instance} has no image of this registry`;
}

/** Checks whether a node gets the logins of a stack for any registry: a Dockerfile may name each of them. */
export function mayBuildFor(node: Node | undefined, stack: Stack | undefined): boolean {
  return node?.roles?.includes(builderRole) === true && stack?.source?.git !== undefined;
}

/** A node, as the store has it now. */
export interface RoutingNode {
  id: string;
  exists: boolean;
  isAlive: boolean;
  table: IngressTable | undefined;
}

/** Returns why a node may not have this version of a secret, or a certificate for this host; undefined if it may. */
export function routeRefusal(
  { exists, id, isAlive, table }: RoutingNode,
  asked: SecretVersionId | { host: string },
): string | undefined {
  if (!exists) return `the node ${id} does not exist`;
  // Its table is not updated.
  if (!isAlive) return `the node ${id} has no lease`;
  if ('host' in asked)
    return table?.https?.hosts.some(({ host, tls }) => host === asked.host && tls === 'internal')
      ? undefined
      : `the node ${id} has no such host with tls internal`;
  if (secretKey(asked) === secretKey(proxyKey))
    return table?.dashboard ? undefined : `the node ${id} does not serve the dashboard`;
  const isUsed = table?.secrets?.some(
    (secret) => secretKey(secret) === secretKey(asked) && secret.version === asked.version,
  );
  return isUsed ? undefined : `no route of the node ${id} uses this version`;
}

/** What decides which login a node gets. */
export type ImageUser = Pick<Assignment, 'image_digest' | 'instance_id' | 'run' | 'service' | 'stack'>;
