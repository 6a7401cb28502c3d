// Parses kinds and ids as operators write them on the command line and in manifests.
import { type Advice, advise, commandFor, commandName, textOf } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { idFields } from '#model/core/keys.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { nearest } from '#model/validation/did-you-mean.ts';

export const allKinds = Object.keys(kinds) as Kind[];

const byName = new Map<string, Kind>();
for (const kind of allKinds) {
  const info = kinds[kind];
  // Two kinds share the title CertificateBinding, so the title identifies neither.
  const titles =
    allKinds.filter((other) => kinds[other].title === info.title).length === 1 ? [info.title.toLowerCase()] : [];
  for (const name of [kind, ...titles, ...info.aliases]) byName.set(name, kind);
}

/** Finds a kind by its name, schema title or alias. Ignores case. */
export function findKind(name: string): Kind | undefined {
  return byName.get(name.toLowerCase());
}

/** Returns the kind with this name, as `findKind` does, but throws for an unknown name and suggests the nearest one. */
export function kindOf(name: string, where?: string): Kind {
  const kind = findKind(name);
  if (kind) return kind;
  const near = nearest(name, byName.keys());
  const problem = `${JSON.stringify(name)} is not a kind of record`;
  if (near !== undefined) throw new PhotonError('invalid_argument', `${problem}; did you mean ${near}?`, { where });
  throw new PhotonError('invalid_argument', problem, {
    where,
    expected: `one of ${allKinds.filter(isOperatorKind).join(', ')}`,
    next: advise`To list the other kinds: ${commandName('explainTopic')}`,
  });
}

/** Returns the `kind` of a document: the schema title if it is unique, else the name of the kind. */
export function documentKind(kind: Kind): string {
  return findKind(kinds[kind].title) === kind ? kinds[kind].title : kind;
}

/** Checks whether a name means jobs: services that run to completion. */
export function isJobName(name: unknown): boolean {
  return typeof name === 'string' && /^jobs?$/i.test(name);
}

/** Checks whether operators write the records of this kind. */
export function isOperatorKind(kind: Kind): boolean {
  return kinds[kind].operator;
}

/** Returns the program that writes records of a kind, for messages. */
export function writerOf(kind: Kind): string | Advice {
  if (
    ['liveness', 'node-report', 'instance-report', 'job-output', 'calls', 'tls-report', 'order-report'].includes(kind)
  )
    return 'the agent';
  if (kind === 'backup-target') return commandName('addBackupTarget');
  if (kind === 'backup-request' || kind === 'stack-backup') return commandName('runBackup');
  if (kind === 'rebalance') return commandFor('startRebalance');
  if (kind === 'reboot') return commandFor('reboot');
  if (kind === 'database-change')
    return advise`${commandName('startDatabaseUpgrade')}, ${commandName('startDatabaseRotation')} and ${commandName('startDatabaseRestore')}`;
  if (kind === 'takeover') return commandFor('deployFiles', { stack: 'STACK', takeOver: true });
  if (kind === 'deployment') return commandName('deployFiles');
  if (kind === 'catalog') return commandName('addCatalog');
  if (kind === 'alert-channel') return commandName('addAlertChannel');
  return kind === 'event' ? 'controllers and agents' : 'the controller';
}

/**
 * Throws `unsupported` for the records of secrets, users and credentials, even with `force`: a change needs checks of
 * its own.
 */
export function refuseSecrets(kind: Kind): void {
  if (kind === 'credential' || kind === 'user')
    throw new PhotonError(
      'unsupported',
      'users, tokens, sessions and passkeys have their own commands; nothing was changed',
      {
        where: kind,
        next: kind === 'user' ? advise`See: ${commandFor('listUsers')}` : advise`See: ${commandFor('listApiTokens')}`,
      },
    );
  if (kind !== 'secret' && kind !== 'secret-value') return;
  throw new PhotonError('unsupported', 'secrets have their own commands; nothing was changed', {
    where: kind,
    next: advise`To change one: ${commandFor('setSecret', { name: 'NAME' })}. To delete one: ${commandFor('deleteSecret', { name: 'NAME' })}`,
  });
}

/**
 * Parses a kind, and without `force` throws `unsupported` for one that only programs write. `verb` is for the message.
 */
export function writableKind(name: string, force: boolean | undefined, verb: 'write' | 'edit'): Kind {
  const kind = kindOf(name);
  refuseSecrets(kind);
  if (isOperatorKind(kind) || force === true) return kind;
  throw new PhotonError('unsupported', `${kinds[kind].title} is written by ${textOf(writerOf(kind))}`, {
    where: kind,
    next: `To ${verb} it anyway, use --force`,
  });
}

/**
 * Parses ids such as `creditservice/creditservice-0-abc`. Accepts fewer ids than the kind's key has, and the kind
 * before them, as ctl prints it: `node/node-1`.
 */
export function parseIds(kind: Kind, argument: string): string[] {
  // Events name a run `SERVICE.RUN`.
  const parts = argument.split(kind === 'job-run' ? /[./]/ : '/');
  const fields = idFields(kind);
  const [first = '', ...rest] = parts;
  const startsWithKind = first === kind || (parts.length > fields.length && findKind(first) === kind);
  const ids = startsWithKind && rest.length > 0 ? rest : parts;
  if (ids.length > fields.length || ids.includes('')) {
    throw new PhotonError('invalid_argument', `${JSON.stringify(argument)} is not a valid ${kind} id`, {
      expected: idsFormat(kind),
    });
  }
  return ids;
}

/** Returns the format of a kind's ids: `SERVICE/INSTANCE_ID`. */
export function idsFormat(kind: Kind): string {
  const fields = idFields(kind);
  return fields.length === 0 ? 'no id: there is one per cluster' : fields.map((field) => field.toUpperCase()).join('/');
}

/** Parses ids as `parseIds` does, but throws if the argument does not identify a single record. */
export function parseWholeIds(kind: Kind, argument: string): string[] {
  const ids = parseIds(kind, argument);
  if (ids.length === idFields(kind).length) return ids;
  throw new PhotonError('invalid_argument', `${JSON.stringify(argument)} is an incomplete ${kind} id`, {
    expected: idsFormat(kind),
  });
}

/** Returns the id of one record from a text such as `web` or `service/web`. Throws `invalid_argument`. */
export function idOf(kind: Kind, argument = ''): string {
  return parseWholeIds(kind, argument).join('/');
}

/** Returns the name of a record in messages: `service/creditservice`. */
export function nameOf(kind: Kind, ids: readonly string[]): string {
  return [kind, ...ids].join('/');
}
