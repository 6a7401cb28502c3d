// Completes the short names of the services of stacks. Operations that delete take only whole names.
import { PhotonError } from '#model/core/errors.ts';
import type { OpContext } from '#ops/core/context.ts';
import { servicesNamed } from '#plan/stacks/short-names.ts';
import { listKind, readOne } from './read.ts';
import { keyIdsOf, recordsIn } from '#plan/core/entries.ts';

/**
 * Returns the full name of a service: `shop-db` for `db`; the name itself if a service has it, even an invalid one, or
 * no stack. `orNode`: a node's id has precedence too. `orStack`: returns `stack/shop` for `shop`, if that is neither the
 * full nor the short name of a service. Throws `invalid_argument` if several stacks have a service of the name.
 * @role viewer for stacks
 */
export async function completeName(
  context: OpContext,
  { name, orNode, orStack }: { name: string; orNode?: boolean; orStack?: boolean },
): Promise<string> {
  if (!/^[\w.-]+$/.test(name)) return name;
  const all = await listKind(context, 'service');
  if (all.some((entry) => keyIdsOf(entry)[0] === name)) return name;
  const services = recordsIn(all);
  const names = servicesNamed(services, name).map((service) => service.name);
  const [first] = names;
  if (first === undefined && orStack === true && services.some(({ stack }) => stack === name)) return `stack/${name}`;
  if (first === undefined || (orNode === true && (await readOne(context, 'node', [name])))) return name;
  if (names.length === 1) return first;
  throw new PhotonError('invalid_argument', `several stacks have a service ${name}`, {
    expected: `one of ${names.join(', ')}`,
  });
}
