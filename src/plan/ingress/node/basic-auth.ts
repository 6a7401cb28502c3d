// The accounts of routes with `basic_auth`, from their secrets. Pure.
// Guarantees: no account that passes here has a placeholder. No problem quotes the secret. Caddy
// keeps the accounts that the agent has not fetched again since its own start.
import { sha256Hex } from '#model/core/digest.ts';
import type { IngressTable } from '#model/core/generated.ts';
import { isObject } from '#model/core/json.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { accountLine } from '#model/ingress/password-check.ts';
import type { TableRoute } from '#model/ingress/route-options.ts';
import { secretScopeOf, secretKey, secretTitle } from '#model/secrets/secrets.ts';
import type { CaddySnapshot } from '#plan/core/node/snapshot.ts';

export type AccountSource = Partial<Pick<CaddySnapshot, 'running' | 'secrets'>>;
type Check = { handler: object } | { problem: string };

const maxAccounts = 100;

/** Has the accounts of a route in the handlers after the one that `passwordChecks` returns. */
export const accountsPlaceholder = '{http.vars.accounts}';

/** Parses the accounts of a route, one `USER:HASH` on each line, into a handler for Caddy, or returns the problem. */
function parseAccounts(id: string, text: string): Check {
  const accounts = new Map<string, string>();
  for (const [at, line] of text.split(/\r?\n/).entries()) {
    if (line === '' || line.startsWith('#')) continue;
    const [, username] = accountLine.exec(line) ?? [];
    if (!username) return { problem: `line ${at + 1} is not USER:HASH, with bcrypt and a cost of 14 at most` };
    if (accounts.has(username)) return { problem: `line ${at + 1} repeats a user` };
    if (accounts.size === maxAccounts) return { problem: `it has more than ${maxAccounts} users` };
    accounts.set(username, line);
  }
  if (accounts.size === 0) return { problem: 'it has no user' };
  return { handler: { '@id': id, handler: 'vars', accounts: [...accounts.values()].join(' ') } };
}

/** Collects the handlers with accounts in a configuration of Caddy, by their ids. */
function handlersIn(value: unknown, found = new Map<unknown, object>()): Map<unknown, object> {
  if (isObject(value) && value['handler'] === 'vars' && 'accounts' in value) found.set(value['@id'], value);
  else if (isObject(value) || Array.isArray(value)) for (const part of Object.values(value)) handlersIn(part, found);
  return found;
}

/**
 * Returns a function that gives Caddy's handler with the accounts of a route, or why there is none; undefined for a
 * route without `basic_auth`. Until the agent has fetched the secret, it reuses the handler that Caddy is running.
 */
export function passwordChecks(
  table: IngressTable,
  { running, secrets }: AccountSource,
): (route: TableRoute) => Check | undefined {
  let loaded: ReadonlyMap<unknown, object> | undefined;
  return ({ basic_auth: name, id: route, stack }) => {
    if (name === undefined) return undefined;
    const key = secretKey({ scope: secretScopeOf(stack), name });
    const id = `photoncloud-${route}-${sha256Hex(key).slice(0, 16)}`;
    const text = secrets?.get(key);
    if (text !== undefined) return parseAccounts(id, text);
    if (!table.secrets?.some((secret) => secretKey(secret) === key)) return { problem: 'it does not exist' };
    const handler = (loaded ??= handlersIn(running?.known && running.value)).get(id);
    return handler ? { handler } : { problem: 'no controller has sent it yet' };
  };
}

/**
 * Returns why the first route without usable accounts responds 503, with the ids of the others: only one reason, so
 * that a deployer cannot displace other conditions.
 */
export function accountsProblem(caddy: CaddySnapshot): Reason<'accounts_unusable'> | undefined {
  if (!caddy.table || !caddy.running.known) return undefined;
  const checkFor = passwordChecks(caddy.table, caddy);
  const [first, ...rest] = caddy.table.routes.flatMap((route) => {
    const check = checkFor(route);
    return check && 'problem' in check ? { ...route, problem: check.problem } : [];
  });
  if (!first) return undefined;
  const { basic_auth: name = '', host, path, problem, stack } = first;
  const others = rest.length > 0 ? rest.map(({ id }) => id) : undefined;
  return reasonOf('accounts_unusable', {
    host,
    path,
    secret: secretTitle({ scope: secretScopeOf(stack), name }),
    problem,
    others,
  });
}
