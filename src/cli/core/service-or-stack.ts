// Finds out whether an argument names a service or a stack.
// Guarantees: a plain name means the service if both have it, even if it is only the service's short name. `stack/NAME`
// always means the stack.
import { Argument } from '@commander-js/extra-typings';
import { PhotonError } from '#model/core/errors.ts';
import { idOf } from '#ops/store/kinds.ts';
import type { Context } from './context.ts';

export type ServiceOrStack = { service: string; stack?: never } | { stack: string; service?: never };

/** Returns the argument whose value `findServiceOrStack` takes. */
export const serviceOrStackArgument = () => new Argument('<service|stack>');

/** Returns the stack that `stack/NAME` names; undefined for any other text. */
export const stackIn = (subject: string): string | undefined => /^stack\/(.*)$/s.exec(subject)?.[1];

/** Returns the stack, or the full name of the service. An unknown name counts as that of a service. */
export async function findServiceOrStack({ ops }: Context, text: string): Promise<ServiceOrStack> {
  const namedStack = stackIn(text);
  if (namedStack !== undefined) return { stack: namedStack };

  const name = idOf('service', text);
  const completed = await ops.completeName({ name, orStack: name === text });
  const stack = stackIn(completed);
  return stack === undefined ? { service: completed } : { stack };
}

/** Returns the error for a service that was given with `usage`, such as an option, which only a stack takes. */
export function needsStack(usage: string, service: string): PhotonError {
  return new PhotonError('invalid_argument', `${usage} needs a stack, and ${service} is a service`, {
    next: 'Name the stack as stack/NAME',
  });
}
