// The package oidc-provider with one client, `cluster`, and a user that fills in its forms.
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Provider } from 'oidc-provider';

/** The claims of a user. */
export type Account = Record<string, unknown>;
export type OidcProvider = Awaited<ReturnType<typeof startOidcProvider>>;

/** The caller must call `close`. */
export async function startOidcProvider(accounts: Record<string, Account>, callback: string) {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const clientSecret = 'the secret of the client';
  const grants = ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'];
  const provider = new Provider(issuer, {
    clients: [{ client_id: 'cluster', client_secret: clientSecret, redirect_uris: [callback], grant_types: grants }],
    claims: { email: ['email', 'email_verified'], groups: ['groups'] },
    features: { deviceFlow: { enabled: true } },
    pkce: { required: () => true },
    ttl: { AuthorizationCode: 3600 },
    findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub, ...accounts[sub] }) }),
  });
  const handle = provider.callback();
  const overrides = new Map<string, RequestListener>();
  server.on('request', (request, response) => {
    const override = overrides.get(request.url ?? '');
    if (override) override(request, response);
    else void handle(request, response);
  });
  return {
    /** By path: what responds instead of the provider. */
    overrides,
    issuer,
    clientSecret,
    /** Returns the address at which the browser ends. */
    logIn: (url: string, account: string) => fillForms(url, issuer, account),
    async close(): Promise<void> {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}

async function fillForms(first: string, issuer: string, account: string): Promise<string> {
  const cookies = new Map<string, string>();
  let url: string = first;
  let body: URLSearchParams | null = null;
  for (let step = 0; step < 20; step++) {
    if (!url.startsWith(`${issuer}/`)) return url;
    const headers = { cookie: [...cookies.values()].join('; '), connection: 'close' };
    const response: Response = await fetch(url, { method: body ? 'POST' : 'GET', body, headers, redirect: 'manual' });
    for (const [pair = ''] of response.headers.getSetCookie().map((cookie) => cookie.split(';')))
      cookies.set(pair.split('=')[0] ?? '', pair);
    const page = await response.text();
    const location = response.headers.get('location');
    if (response.status >= 400) throw new Error(page);
    const next = location ?? /<form[^>]* action="([^"]+)"/.exec(page)?.[1];
    if (next === undefined) return url;
    const hidden = [...page.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)].map(
      ([, name = '', value = '']) => [name, value],
    );
    url = new URL(next, url).href;
    body = location ? null : new URLSearchParams({ ...Object.fromEntries(hidden), login: account, password: 'any' });
  }
  throw new Error('the provider never ended the login');
}
