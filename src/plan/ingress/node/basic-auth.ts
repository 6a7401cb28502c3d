// The accounts of routes with `basic_auth`, from their secrets. Pure.
// Guarantees: Caddy loads all accounts that pass here, and none has a placeholder. No problem quotes the secret. Caddy
// keeps the accounts that the agent has not fetched again since its own start.
import { sha256Hex } from '#model/core/digest.ts';
import type { IngressTable } from '#model/core/generated.ts';
import { isObject } from '#model/core/json.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { TableRoute } from '#model/ingress/route-options.ts';
import { secretScopeOf, secretKey, secretTitle } from '#model/secrets/secrets.ts';
import type { CaddySnapshot } from '#plan/core/node/snapshot.ts';

export type AccountSource = Partial<Pick<CaddySnapshot, 'running' | 'secrets'>>;
type Check = { handler: object } | { problem: string };

/**
 * Each step of the cost doubles the time for a password, which all routes of the node share. 14 is Caddy's own default.
 */
export const accountLine = /^([A-Za-z0-9._@+-]{1,64}):(\$2[aby]\$(?:0[4-9]|1[0-4])\$[./A-Za-z0-9]{53})$/;
const mostAccounts = 100;

function checkOf(id: string, text: string): Check {
  const accounts = new Map<string, { username: string; password: string }>();
  for (const [at, line] of text.split(/\r?\n/).entries()) {
    if (line === '' || line.startsWith('#')) continue;
    const [, username, password] = accountLine.exec(line) ?? [];
    if (!username || !password)
      return { problem: `line ${at + 1} is not USER:HASH, with bcrypt and a cost of 14 at most` };
    if (accounts.has(username)) return { problem: `line ${at + 1} repeats a user` };
    if (accounts.size === mostAccounts) return { problem: `it has more than ${mostAccounts} users` };
    accounts.set(username, { username, password });
  }
  if (accounts.size === 0) return { problem: 'it has no user' };
  // Without the cache, each request would wait for bcrypt.
  const provider = { accounts: [...accounts.values()], hash: { algorithm: 'bcrypt' }, hash_cache: {} };
  return { handler: { '@id': id, handler: 'authentication', providers: { http_basic: provider } } };
}

/** Collects the password handlers in a configuration of Caddy, by their ids. */
function handlersIn(value: unknown, found = new Map<unknown, object>()): Map<unknown, object> {
  if (isObject(value) && value['handler'] === 'authentication') found.set(value['@id'], value);
  else if (isObject(value) || Array.isArray(value)) for (const part of Object.values(value)) handlersIn(part, found);
  return found;
}

/**
 * Returns Caddy's handler that checks the passwords of a route, or why there is none; undefined for a route without
 * `basic_auth`.
 */
export function passwordChecks(
  table: IngressTable,
  { running, secrets }: AccountSource,
): (route: TableRoute) => Check | undefined {
  let loaded: ReadonlyMap<unknown, object> | undefined;
  return ({ basic_auth: name, id: route, stack }) => {
    if (name === undefined) return undefined;
    const key = secretKey({ scope: secretScopeOf(stack), name });
    const [id, text] = [`photoncloud-${route}-${sha256Hex(key).slice(0, 16)}`, secrets?.get(key)];
    if (text !== undefined) return checkOf(id, text);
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
