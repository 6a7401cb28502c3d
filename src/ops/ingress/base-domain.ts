// Sets the domain below which apps get their host names, and chooses such a name for a service.
// Guarantees: a change of the base domain adds, changes and deletes no route.
import { isHostName } from '#compose/added-routes.ts';
import { isNumericHost } from '#model/core/address.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { defaultHostOf, isBaseWildcard } from '#model/ingress/base-domain.ts';
import type { OpContext } from '#ops/core/context.ts';
import { changeRecord, readValid } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';

/** A host name has at most 253 characters, and the name of an app 63. */
const maxLength = 189;

/**
 * Sets the domain below which new web apps get their host names. Existing routes stay. Throws `invalid_argument`, and
 * `conflict` if a service has a route for its wildcard.
 * @role operator, changes
 */
export async function setBaseDomain(context: OpContext, { domain }: { domain: string }): Promise<{ changed: boolean }> {
  if (!isHostName(domain) || isNumericHost(domain) || domain.length > maxLength)
    throw new PhotonError('invalid_argument', `${JSON.stringify(domain)} is not a domain`, {
      expected: 'a name in lower case, without a scheme or a wildcard, such as apps.example.org',
    });
  if (domain.endsWith('.local'))
    throw new PhotonError('invalid_argument', `clients can't resolve names below ${domain}`, {
      next: 'For names such as shop.local, set the base domain to local',
    });
  await checkWildcardIsFree(context, domain);

  const { changed } = await changeRecord(context, 'cluster', [], (meta) => ({ ...meta, base_domain: domain }));
  return { changed };
}

/** Throws `conflict` if a service would lose its route for the wildcard of a new base domain. */
async function checkWildcardIsFree(context: OpContext, domain: string): Promise<void> {
  if ((await showBaseDomain(context)).domain === domain) return;
  const services = await readRecords(context, 'service');
  const holder = services.find(({ routes }) => routes?.some(({ host = '' }) => isBaseWildcard(host, domain)));
  if (!holder) return;

  throw new PhotonError('conflict', `*.${domain} is in use by service/${holder.name}; nothing was written`, {
    next: 'Choose another base domain, or first remove that route',
  });
}

/**
 * Removes the base domain, so that new apps get no host name by themselves. Existing routes stay.
 * @role operator, changes
 */
export async function unsetBaseDomain(context: OpContext): Promise<{ changed: boolean }> {
  const { changed } = await changeRecord(context, 'cluster', [], ({ base_domain: _domain, ...meta }) => meta);
  return { changed };
}

/** Returns the base domain, if the cluster has one. @role viewer for stacks */
export async function showBaseDomain(context: OpContext): Promise<{ domain?: string }> {
  const { base_domain: domain } = (await readValid(context, 'cluster', [])).record;
  return domain === undefined ? {} : { domain };
}

/**
 * Returns a host name below the base domain for a service: with the name of its stack, or with its own name if it has
 * no stack or another service has that host. Throws `not_found`, and `invalid_argument` without a base domain.
 * @role viewer for stacks
 */
export async function suggestDomain(context: OpContext, { service }: { service: string }): Promise<{ host: string }> {
  const { stack = service } = (await readValid(context, 'service', [service])).record;
  const { domain } = await showBaseDomain(context);
  const services = await readRecords(context, 'service');

  const stackHost = defaultHostOf(stack, domain);
  const isInUse = services.some(
    ({ name, routes }) => name !== service && routes?.some(({ host }) => host === stackHost),
  );
  const host = isInUse ? defaultHostOf(service, domain) : stackHost;
  if (host !== undefined) return { host };
  throw new PhotonError('invalid_argument', 'the host name is missing, and the cluster has no base domain', {
    next: advise`Add the host name, or let an operator set a base domain: ${commandFor('setBaseDomain', { domain: 'DOMAIN' })}`,
  });
}
