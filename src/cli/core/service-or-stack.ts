// Finds out whether an argument names a service or a stack.
// Guarantees: never chooses between the two silently. `stack/NAME` always means the stack, and the full name of a service
// that service. A command that changes something refuses a stack's name that is the short name of another stack's service.
import { Argument } from '@commander-js/extra-typings';
import { PhotonError } from '#model/core/errors.ts';
import { idOf } from '#ops/store/kinds.ts';
import type { NameOwners } from '#ops/store/short-names.ts';
import type { Context } from './context.ts';

export type ServiceOrStack = { service: string; stack?: never } | { stack: string; service?: never };

/** Returns the argument whose value `findServiceOrStack` takes. */
export const serviceOrStackArgument = () => new Argument('<service|stack>');

/** Returns the stack that `stack/NAME` names; undefined for any other text. */
const stackIn = (subject: string): string | undefined => /^stack\/(.*)$/s.exec(subject)?.[1];

/**
 * Returns the stack, or the full name of the service. An unknown name counts as that of a service. Throws
 * `invalid_argument` if the name is ambiguous, and the command would `change` what it names.
 */
export async function findServiceOrStack(
  context: Context,
  text: string,
  purpose: 'read' | 'change',
): Promise<ServiceOrStack> {
  const namedStack = stackIn(text);
  if (namedStack !== undefined) return { stack: namedStack };
  const name = idOf('service', text);
  if (name !== text) return { service: await context.ops.completeName({ name }) };

  const owners = await context.ops.resolveName({ name });
  return choose(context, name, owners, purpose);
}

/** Returns the stack that a name means. Returns undefined for a service, and for any other text such as SERVICE/SLOT. */
export async function findStack(
  context: Context,
  text: string,
  purpose: 'read' | 'change',
): Promise<string | undefined> {
  return stackIn(text) ?? choose(context, text, await context.ops.resolveName({ name: text }), purpose).stack;
}

/**
 * Returns the stack that a name means for the commands of backups; undefined for a service. The stack `gitea` wins over
 * the short name of its own service, as the backup of that alone would lack the app's database.
 */
export async function findStackFirst(
  context: Context,
  text: string,
  purpose: 'read' | 'change',
): Promise<string | undefined> {
  const namedStack = stackIn(text);
  if (namedStack !== undefined) return namedStack;
  const owners = await context.ops.resolveName({ name: text });
  return owners.service === `${owners.stack}-${text}` ? owners.stack : choose(context, text, owners, purpose).stack;
}

/** Returns the subject of `why`, `logs` or `events`: `stack/NAME`, the full name of a service, or else the text itself. */
export async function completeSubject(context: Context, name: string, { orNode = false } = {}): Promise<string> {
  const { service, stack } = choose(context, name, await context.ops.resolveName({ name, orNode }), 'read');
  return stack === undefined ? service : `stack/${stack}`;
}

/**
 * Decides whether a name means a service or a stack. If both exist, takes the service and prints a note. For a change,
 * throws instead if the name is only the short name of a service in another stack.
 */
function choose(
  { terminal }: Context,
  name: string,
  { service, stack }: NameOwners,
  purpose: 'read' | 'change',
): ServiceOrStack {
  if (stack === undefined) return { service: service ?? name };
  if (service === undefined) return { stack };

  // For the service `gitea` of the stack `gitea`, scripts of release 2.0.0 say `gitea`, and the change stays in the stack.
  const isOfOtherStack = service !== name && service !== `${stack}-${name}`;
  if (purpose === 'change' && isOfOtherStack)
    throw new PhotonError('invalid_argument', `${name} is the name of a stack, and the short name of a service`, {
      expected: `stack/${stack} for the stack, or ${service} for the service`,
    });
  terminal.err(`note: ${name} means the service ${service}. For the stack, use stack/${stack}\n`);
  return { service };
}

/** Returns the error for a service that was given with `usage`, such as an option, which only a stack takes. */
export function needsStack(usage: string, service: string): PhotonError {
  return new PhotonError('invalid_argument', `${usage} needs a stack, and ${service} is a service`, {
    next: 'Name the stack as stack/NAME',
  });
}
