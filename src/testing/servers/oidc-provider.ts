// The package oidc-provider with the client `cluster`, and a user that fills in its forms.
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { type ClientMetadata, Provider } from 'oidc-provider';

/** The claims of a user. */
export type Account = Record<string, unknown>;
export type OidcProvider = Awaited<ReturnType<typeof startOidcProvider>>;

interface ProviderOptions {
  /** Serves HTTPS at this address. By default it serves HTTP on the loopback. */
  tls?: { host: string; cert: string; key: string };
  /** Ids of further clients, which have no secret. With any, ID tokens have all claims. */
  publicClients?: readonly string[];
  /** An account whose ID tokens expire after a second. */
  expiringAccount?: string;
}

/** The caller must call `close`. */
export async function startOidcProvider(
  accounts: Record<string, Account>,
  callback: string,
  { tls, publicClients = [], expiringAccount }: ProviderOptions = {},
) {
  const host = tls?.host ?? '127.0.0.1';
  const server = (tls ? createSecureServer(tls) : createServer()).listen(0, host);
  await once(server, 'listening');
  const issuer = `${tls ? 'https' : 'http'}://${host}:${(server.address() as AddressInfo).port}`;
  const clientSecret = 'the secret of the client';
  const grants = ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'];
  const flows = { redirect_uris: [callback], grant_types: grants };
  const others = publicClients.map(
    (id): ClientMetadata => ({ client_id: id, token_endpoint_auth_method: 'none', ...flows }),
  );
  const provider = new Provider(issuer, {
    clients: [{ client_id: 'cluster', client_secret: clientSecret, ...flows }, ...others],
    conformIdTokenClaims: others.length === 0,
    claims: { email: ['email', 'email_verified'], groups: ['groups'] },
    features: { deviceFlow: { enabled: true } },
    pkce: { required: () => true },
    ttl: {
      AuthorizationCode: 3600,
      IdToken: (context) => (context.oidc.account?.accountId === expiringAccount ? 1 : 3600),
    },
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
