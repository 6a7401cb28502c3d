// Shows the host access that a change asks for, and gets the operator's confirmation.
// Guarantees: confirms only the requests that it has printed.
import { Option } from '@commander-js/extra-typings';
import { stringify } from 'yaml';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { type Consent, GrantNeeded } from '#ops/write/grant-requests.ts';
import type { AccessRequest } from '#plan/grants/request.ts';
import { revealVariables } from '#ops/secrets/variables.ts';
import { describeHostAccess, describeSecret, escapeInvisible } from '#plan/grants/describe-access.ts';
import type { Context } from '#cli/core/context.ts';
import { type Terminal, visible } from '#platform/terminal.ts';

/** Returns the option `--allow-host-access`. */
export function allowFlag() {
  return new Option(
    '--allow-host-access',
    'grant the host access that services ask for, such as bind mounts, without asking',
  ).default(false);
}

/** Returns the option `--later-revisions`. */
export function laterFlag() {
  return new Option(
    '--later-revisions',
    'let the grant hold for every later image and command, also those of deployers',
  ).default(false);
}

/** The values of `allowFlag` and `laterFlag`. */
export interface GrantFlags {
  allowHostAccess: boolean;
  laterRevisions?: boolean;
}

/**
 * Prints each request. `isUnreviewed`: the spec comes from the store and not from the operator's file, so all of it is
 * printed.
 */
export function printRequests(
  print: (text: string) => void,
  requests: readonly AccessRequest[],
  isUnreviewed = false,
): void {
  for (const request of requests) {
    const {
      access,
      executes,
      granted,
      later_revisions: coversLaterRevisions,
      placement,
      secrets = [],
      service,
    } = request;
    const { run } = executes;
    const nodeSelection = [
      ...(placement?.roles ?? []).map((role) => `the role ${role}`),
      ...(placement?.constraints ?? []),
    ].join(', ');
    const program = run?.image ?? run?.unit ?? run?.command?.join(' ');
    const grantScope = coversLaterRevisions
      ? 'every image and command that a deployer chooses'
      : `${program} with these settings`;
    const lines = [
      `service/${service} asks for access to the machine:`,
      ...access.map(
        (access) => `  - ${describeHostAccess(access)}${granted.includes(access) ? ' (granted before)' : ''}`,
      ),
      ...(run
        ? [
            `  A grant would hold for ${grantScope}, on ${nodeSelection === '' ? 'every node' : `nodes with ${nodeSelection}`}.`,
          ]
        : []),
      ...secrets.map((secret) => `  ${describeSecret(secret)}`),
      ...(run && listsSpec(request, isUnreviewed) ? yamlLines(executes).map((line) => `    ${line}`) : []),
    ];
    print(lines.map((line) => `${escapeInvisible(line)}\n`).join(''));
  }
}

/** Checks whether to print a request's whole spec: if it comes from the store, and the operator has not seen it. */
function listsSpec(request: AccessRequest, isUnreviewed: boolean): boolean {
  return (isUnreviewed || request.is_stored === true) && !request.is_seen;
}

/** Formats a value as YAML. Each text stays on one line, so that it can't look like another field. */
function yamlLines(value: unknown): string[] {
  return stringify(value, {
    lineWidth: 0,
    defaultStringType: 'QUOTE_DOUBLE',
    defaultKeyType: 'PLAIN',
    doubleQuotedAsJSON: true,
  })
    .trimEnd()
    .split('\n');
}

/** Asks a question, and returns whether the operator answers yes; undefined without a terminal. */
export async function confirm({ ask }: Terminal, question: string): Promise<boolean | undefined> {
  return ask && /^y(es)?$/i.test((await ask(`${question} [y/N] `)).trim());
}

/**
 * Runs an operation. If it throws `unconfirmed`, shows that message at a terminal, and runs it again if the user
 * agrees. If the message has changed while the user was reading it, asks again.
 */
export async function withConfirmation<R>(
  terminal: Terminal,
  yes: boolean,
  operation: (confirm: boolean) => Promise<R>,
): Promise<R> {
  for (let accepted: string | undefined; ;) {
    try {
      return await operation(yes);
    } catch (thrown) {
      if (!(thrown instanceof PhotonError) || thrown.code !== 'unconfirmed' || !terminal.ask) throw thrown;
      const effect = visible([thrown.where ?? [], thrown.message].flat().join(': '));
      if (effect === accepted) return operation(true);
      const question = `${accepted === undefined ? '' : 'This has changed meanwhile:\n'}${effect}\nContinue?`;
      if (!(await confirm(terminal, question))) throw new PhotonError('unconfirmed', 'nothing was changed');
      accepted = effect;
    }
  }
}

/** Returns the request with the values of the variables that `printRequests` lists. */
async function withValues({ ops }: Context, request: AccessRequest, isUnreviewed = false): Promise<AccessRequest> {
  const { executes, stack } = request;
  if (!executes.run || !listsSpec(request, isUnreviewed)) return request;
  const run = await revealVariables(executes.run, async ({ name, version }) =>
    Buffer.from((await ops.showSecret({ name, stack, version })).value, 'base64'),
  );
  return { ...request, executes: { ...executes, run } };
}

/** `isUnreviewed`: as for `printRequests`. `isOwn`: the flag covers only what the user's own files decide. */
export type ConsentFlags = GrantFlags & { isUnreviewed?: boolean; isOwn?: boolean };

/**
 * Runs an operation. If it needs a grant of host access, prints the requests, and runs it again once the operator has
 * confirmed them, at a prompt or by `--allow-host-access`. With `isOwn`, that flag covers only the user's own files:
 * stored input, which a deployer may have set, needs the prompt.
 */
export async function withConsent<R>(
  context: Context,
  { allowHostAccess: hasFlag, isOwn, isUnreviewed, laterRevisions = false }: ConsentFlags,
  operation: (consent: Consent) => Promise<R>,
): Promise<R> {
  const { terminal } = context;
  try {
    return await operation({ laterRevisions });
  } catch (thrown) {
    if (!(thrown instanceof GrantNeeded)) throw thrown;
    const mayHaveDeployerInput =
      isOwn === true && thrown.mayGrant && thrown.requests.some((request) => request.is_stored);
    if (mayHaveDeployerInput && !terminal.ask)
      throw new PhotonError(
        'invalid_argument',
        'this needs a grant, and uses kept files or variables that a deployer may have set; nothing was written',
        {
          next: `Run the command in a terminal to check them. For variables, you can also set each yourself: ${commandLine('setStackVariable', { stack: 'STACK', name: 'NAME' })}`,
        },
      );
    const allowHostAccess = hasFlag && !mayHaveDeployerInput;
    // A variable such as LD_PRELOAD decides what executes. With the flag the operator has decided, and a pipeline would
    // log the values.
    const needsValues = thrown.mayGrant && !allowHostAccess;
    const shown = needsValues
      ? await Promise.all(thrown.requests.map((request) => withValues(context, request, isUnreviewed)))
      : thrown.requests;
    printRequests(terminal.err, shown, isUnreviewed);
    if (!thrown.mayGrant || !(allowHostAccess || (await confirm(terminal, 'Grant this access?')))) throw thrown;
    return operation({ laterRevisions, confirmed: thrown.requests.map(({ id }) => id) }).catch((again: unknown) => {
      if (!(again instanceof GrantNeeded)) throw again;
      throw new PhotonError('conflict', 'the request changed after it was listed; nothing was written', {
        next: 'Run the command again',
      });
    });
  }
}
