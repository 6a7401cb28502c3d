// The names of the records of a stack's services.
import { shortened } from '#model/apps/unit-names.ts';

/** Of a DNS label. */
const maxNameLength = 63;

/**
 * Returns the name `STACK-NAME`. If that is too long, a digest replaces the end of NAME: access rights depend on the
 * stack's part.
 */
export function nameInStack(stack: string, name: string): string {
  return `${stack}-${shortened(name, maxNameLength - stack.length - 1)}`;
}

/**
 * Checks whether a record of a stack is named after this name of a compose file, which may itself begin with that of
 * the stack.
 */
export function isNamedAfter(record: string, stack: string, name: string): boolean {
  const short = name.toLowerCase().replaceAll(/[._]/g, '-');
  const names = short.startsWith(`${stack}-`) ? [short, short.slice(stack.length + 1)] : [short];
  return names.some((name) => nameInStack(stack, name) === record);
}
