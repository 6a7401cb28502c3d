// Explains the failure of a command that got a stack for a service, a service for a stack, or either for a kind.
// Guarantees: acts only after a command has failed. It looks names up with the user's own operations, so it shows none
// that the user's roles hide.
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { kindsOfServices } from '#model/activities/activity.ts';
import { type Advice, advise, commandFor, joinAdvice } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { idFields } from '#model/core/keys.ts';
import { follow } from '#ops/core/stream.ts';
import { findKind } from '#ops/store/kinds.ts';
import type { Context } from './context.ts';

/** A name in a command line, and what the command takes at that place. */
interface NameUse {
  name: string;
  takes: 'service' | 'stack';
}

/** Matches `shop` alone, and in `stack/shop`, `shop/0` and `shop=2`. */
const leadingName = /^(?:service\/|stack\/)?([\w.-]+)/;
const beforeColon = /^([\w.-]+):/;

/** By the name of an argument in the definition of its command: the pattern that finds the service in its value. */
const serviceArguments: Readonly<Record<string, RegExp>> = {
  service: leadingName,
  services: leadingName,
  server: leadingName,
  job: leadingName,
  replicas: leadingName,
  path: beforeColon,
  destination: beforeColon,
};

type Forms = Record<NameUse['takes'], (name: string) => Advice>;

const stackStatus = (stack: string): Advice => commandFor('stackStatus', { stack });

/** For each command whose first argument is a kind of record: how to do the same with a service, and with a stack. */
const formsByCommand: Readonly<Record<string, Forms>> = {
  get: { service: (name) => commandFor('getRecords', { kind: 'service', ids: [name] }), stack: stackStatus },
  describe: { service: (name) => commandFor('describeRecords', { kind: 'service', ids: [name] }), stack: stackStatus },
  edit: {
    service: (id) => commandFor('readForEdit', { kind: 'service', id }),
    stack: (stack) => commandFor('editStackFile', { stack }),
  },
  delete: {
    service: (name) => commandFor('deleteRecords', { kind: 'service', ids: [name] }),
    stack: (stack) => commandFor('deleteStack', { stack }),
  },
};

/** Returns the error to report for a failed command: one that says what a name is instead, or else `thrown`. */
export async function explainWrongName(context: Context, command: Command, thrown: unknown): Promise<unknown> {
  if (!(thrown instanceof PhotonError)) return thrown;
  try {
    if (thrown.code === 'invalid_argument') return (await findNameAsKind(context, command)) ?? thrown;
    if (thrown.code === 'not_found') return (await findSwappedName(context, command)) ?? thrown;
    return thrown;
  } catch {
    // The failure of the command matters more than that of a lookup.
    return thrown;
  }
}

/** Returns the forms of a command that takes a kind of record; undefined for any other command. */
function formsOf(command: Command): Forms | undefined {
  return command.registeredArguments[0]?.name() === 'kind' ? formsByCommand[command.name()] : undefined;
}

/** Returns the error for a service or a stack in the place of a kind, as in `delete shop`. */
async function findNameAsKind({ ops }: Context, command: Command): Promise<PhotonError | undefined> {
  const forms = formsOf(command);
  const [name = ''] = command.args;
  if (!forms || findKind(name)) return undefined;

  const { service, stack } = await ops.resolveName({ name });
  const choices: Advice[] = [];
  if (service !== undefined) choices.push(advise`For the service: ${forms.service(service)}`);
  if (stack !== undefined) choices.push(advise`For the stack: ${forms.stack(stack)}`);
  if (choices.length === 0) return undefined;

  return new PhotonError('invalid_argument', `${command.name()} needs a kind of record, and ${name} is a name`, {
    next: joinAdvice(choices, '. '),
  });
}

/**
 * Returns the error for the first argument that names a stack instead of a service, or the reverse. Undefined if an
 * earlier one names nothing: that is the likely cause.
 */
async function findSwappedName(context: Context, command: Command): Promise<PhotonError | undefined> {
  for (const { name, takes } of namesIn(command)) {
    const { service, stack } = await context.ops.resolveName({ name });
    if (service === undefined && stack === undefined) return undefined;
    if (takes === 'service' && service === undefined && stack !== undefined) return stackError(context, stack);
    if (takes === 'stack' && stack === undefined && service !== undefined)
      return serviceError(context, command, name, service);
  }
  return undefined;
}

/** Returns the names in a command line that must be those of an existing service or stack. */
function namesIn(command: Command): NameUse[] {
  // It creates its stack, which may get the name of a service.
  if (command.name() === 'deploy') return [];
  if (command.name() === 'cancel') return activityNamesIn(command);
  return formsOf(command) ? recordNamesIn(command) : argumentNamesIn(command);
}

/** Returns the name in `KIND NAME` or `KIND/NAME`, if the activities of that kind belong to a service. */
function activityNamesIn({ args }: Command): NameUse[] {
  const [word, name] = args.flatMap((text) => text.split('/'));
  return name !== undefined && kindsOfServices.some((kind) => kind === word) ? [{ name, takes: 'service' }] : [];
}

/** Returns the names in those arguments that the command defines as a service or a stack. */
function argumentNamesIn({ args, registeredArguments }: Command): NameUse[] {
  // In `STACK SERVICE`, the service is one of that stack, so other stacks say nothing about it.
  const beginsWithStack = registeredArguments[0]?.name().split('|').includes('stack') === true;
  return args.flatMap((text, at): NameUse[] => {
    const argument = (registeredArguments[at] ?? registeredArguments.at(-1))?.name() ?? '';
    if (argument === 'stack') return [{ name: text, takes: 'stack' }];
    if (beginsWithStack) return [];
    const name = serviceArguments[argument]?.exec(text)?.[1];
    return name === undefined ? [] : [{ name, takes: 'service' }];
  });
}

/** Returns the ids in `KIND ID…` or `KIND/ID`, if the id of that kind is the name of a service or a stack. */
function recordNamesIn({ args }: Command): NameUse[] {
  const [word = '', ...names] = args.flatMap((text) => text.split('/'));
  const kind = findKind(word);
  const takes = kind === undefined || kind === 'service' ? kind : idFields(kind).join('/');
  return takes === 'service' || takes === 'stack' ? names.map((name) => ({ name, takes })) : [];
}

async function stackError({ ops }: Context, stack: string): Promise<PhotonError> {
  const services = await follow(ops.selectServices({ stack }), () => undefined);
  if (services.length === 0) return new PhotonError('not_found', `${stack} is a stack, and has no services yet`);

  const names = services.map(({ name }) => name).join(', ');
  return new PhotonError('not_found', `${stack} is a stack; its services are ${names}`, { next: 'Name one of them' });
}

/** Returns the error for a service in the place of a stack. `name` may be the short name of `service`. */
async function serviceError({ ops }: Context, command: Command, name: string, service: string): Promise<PhotonError> {
  const [found] = (await ops.getRecords({ kind: 'service', ids: [service] })).records;
  const stack = found?.record['stack'];
  if (typeof stack !== 'string')
    return new PhotonError('not_found', `${name} is a service, and belongs to no stack`, {
      next: advise`To see its state: ${commandFor('explainSubject', { subject: service })}`,
    });

  const takesServices = command.registeredArguments[1]?.name() === 'service';
  return new PhotonError('not_found', `${name} is a service of the stack ${stack}`, {
    next: takesServices
      ? `Name the stack before the service: ${stack} ${name}`
      : advise`To see that stack: ${stackStatus(stack)}`,
  });
}
