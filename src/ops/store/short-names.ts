// Completes the short names of the services of stacks. Operations that delete take only whole names.
import { PhotonError } from '#model/core/errors.ts';
import type { OpContext } from '#ops/core/context.ts';
import { servicesNamed } from '#plan/stacks/short-names.ts';
import { type Found, listKind, readOne } from './read.ts';
import { keyIdsOf, recordsIn } from '#plan/core/entries.ts';

/**
 * Returns the full name of a service: `shop-db` for `db`; the name itself if a service has it, even an invalid one, or
 * no stack. `orNode`: a node's id has precedence too. Throws `invalid_argument` if several stacks have a service of the
 * name.
 * @role viewer for stacks
 */
export async function completeName(context: OpContext, input: { name: string; orNode?: boolean }): Promise<string> {
  if (!isPlainName(input.name)) return input.name;
  return (await findService(context, await listKind(context, 'service'), input)) ?? input.name;
}

/** What has a name. Both fields are absent if nothing has it. */
export interface NameOwners {
  /** The full name of the service. */
  service?: string | undefined;
  stack?: string | undefined;
}

/**
 * Returns the service that `completeName` finds for a name, and the stack of that name, even one that has no service
 * yet. Throws as `completeName`.
 * @role viewer for stacks
 */
export async function resolveName(context: OpContext, input: { name: string; orNode?: boolean }): Promise<NameOwners> {
  const { name } = input;
  if (!isPlainName(name)) return {};

  const [all, stackRecord] = await Promise.all([listKind(context, 'service'), readOne(context, 'stack', [name])]);
  const service = await findService(context, all, input);
  const isStack = stackRecord !== undefined || recordsIn(all).some(({ stack }) => stack === name);
  return { ...(service !== undefined && { service }), ...(isStack && { stack: name }) };
}

/**
 * Returns the full names of the services of the stack that a text means: `stack/NAME`, or a name that is not the full
 * name of a service. Returns none for any other text.
 */
export async function servicesOfStack(context: OpContext, text: string): Promise<string[]> {
  const name = text.replace(/^stack\//, '');
  if (!isPlainName(name)) return [];
  if (name === text && (await readOne(context, 'service', [name]))) return [];

  const services = recordsIn(await listKind(context, 'service'));
  return services.filter(({ stack }) => stack === name).map((service) => service.name);
}

const isPlainName = (name: string): boolean => /^[\w.-]+$/.test(name);

async function findService(
  context: OpContext,
  all: readonly Found<'service'>[],
  { name, orNode }: { name: string; orNode?: boolean },
): Promise<string | undefined> {
  if (all.some((entry) => keyIdsOf(entry)[0] === name)) return name;

  const names = servicesNamed(recordsIn(all), name).map((service) => service.name);
  if (names.length === 0 || (orNode === true && (await readOne(context, 'node', [name])))) return undefined;
  if (names.length === 1) return names[0];
  throw new PhotonError('invalid_argument', `several stacks have a service ${name}`, {
    expected: `one of ${names.join(', ')}`,
  });
}
