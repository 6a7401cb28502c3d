// The records of stacks, as the store has them.
import { advise, commandFor, messageFields } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { existsWithoutServices } from '#model/stacks/existence.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkExists, type Found, listKind, readRecords } from '#ops/store/read.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { recordIn, keyIdsOf } from '#plan/core/entries.ts';

/** The valid records of one stack. */
export interface StackRecords {
  services: Found<'service'>[];
  policies: Found<'policy'>[];
  /** The rest of the cluster's services. */
  otherServices: Found<'service'>[];
}

function stackOf(found: Found<'service' | 'policy'>): string | undefined {
  return recordIn(found)?.stack;
}

/** Returns the services of each stack. Throws `invalid_argument` if the cluster does not exist. */
export async function servicesByStack(context: OpContext): Promise<Map<string, Found<'service'>[]>> {
  const services = await listKind(context, 'service');
  if (services.length === 0) await checkExists(context);
  const stacks = new Map<string, Found<'service'>[]>(
    (await readRecords(context, 'stack')).filter(existsWithoutServices).map(({ stack }) => [stack, []]),
  );
  for (const service of services) {
    const stack = stackOf(service);
    if (stack !== undefined) stacks.set(stack, [...(stacks.get(stack) ?? []), service]);
  }
  return stacks;
}

/** Reads the records of a stack. Warns of invalid records, whose stack is unknown. */
export async function* readStack(context: OpContext, name: string): AsyncGenerator<MessageEvent, StackRecords> {
  const [services, policies] = await Promise.all([listKind(context, 'service'), listKind(context, 'policy')]);
  for (const service of services) {
    const [id = ''] = keyIdsOf(service);
    if (!service.ok && id.startsWith(`${name}-`))
      yield {
        type: 'warning',
        ...messageFields(
          advise`service/${id} is left out, because its record is invalid; to fix it: ${commandFor('readForEdit', { kind: 'service', id })}`,
        ),
      };
  }
  const isInStack = (found: Found<'service' | 'policy'>): boolean => stackOf(found) === name;
  const otherServices = services.filter((found) => !isInStack(found));
  return { services: services.filter(isInStack), policies: policies.filter(isInStack), otherServices };
}

/** Reads a stack as `readStack` does, but throws `not_found` if there is none. */
export async function* findStack(context: OpContext, name: string): AsyncGenerator<MessageEvent, StackRecords> {
  const found = yield* readStack(context, name);
  if (found.services.length + found.policies.length > 0) return found;
  const stacks = await servicesByStack(context);
  if (stacks.has(name)) return found;
  const near = nearest(name, stacks.keys());
  throw new PhotonError(
    'not_found',
    `there is no stack ${name} in cluster ${context.clusterId}${near ? `; did you mean ${near}?` : ''}`,
    {
      next: advise`To list all stacks: ${commandFor('listStacks')}`,
    },
  );
}
