// Logs users in at the cluster's OpenID Connect provider: browsers by the code flow with PKCE, the CLI by the device
// flow. If the cluster is sealed and has a tang server, an admin's login unseals it.
// Guarantees: each step may reach another controller. The provider's tokens are read once and never stored. An ID
// token counts only with the provider's signature. Each of its responses is bounded in size and time.
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type * as Library from 'openid-client';
import {
  type BrowserSession,
  type DeviceLogin,
  type DeviceSession,
  loginPaths,
  type OidcLogin,
} from '#api/user-protocol.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { oidcSecret } from '#model/secrets/secrets.ts';
import type { Holder, StoredProvider } from '#plan/access/credentials.ts';
import { admitClaims, groupsClaimOf } from '#plan/access/oidc.ts';
import { hasRole } from '#plan/access/principal.ts';
import { exchange } from '#platform/net/http-request.ts';
import { outsideRequestTo } from '#registry/client.ts';
import type { KeyApi } from '#controller/secrets/key-api.ts';
import { originOf } from './browser.ts';
import { type LoginOptions, startSession, textIn } from './logins.ts';

export interface OidcOptions extends LoginOptions {
  keys: Pick<KeyApi, 'recoverableKeys' | 'unsealByLogin'>;
}

/** As what the cluster logs users in at the provider. */
interface Client {
  id: string;
  /** A public client has none. */
  secret?: string;
  /** Set if a login with this client unseals the cluster. */
  tangUrl?: string;
}

interface Provider {
  library: typeof Library;
  config: Library.Configuration;
  settings: StoredProvider;
  scope: string;
  client: Client;
}

type Tokens = Library.TokenEndpointResponse & Library.TokenEndpointResponseHelpers;

/** How long the provider's description is used, so that strangers can't make the controller fetch it all the time. */
const freshMs = 60_000;
const bounds = { timeoutMs: 10_000, maxAnswerBytes: 512 * 1024 };

/** Adds the routes of a login with OIDC, for browsers and for the device flow. */
export function addOidcRoutes(app: FastifyInstance, options: OidcOptions): void {
  const oidc = new OidcLogins(options);
  const open = { onRequest: options.callers.admitStranger };
  app.post(loginPaths.oidc, open, async (request, reply) => void (await reply.send(await oidc.begin(request))));
  // The page finishes the login: only it has the flow, and only it can keep the key of the session.
  app.get(loginPaths.oidcCallback, ({ url }, reply) =>
    reply.redirect(`/login${new URL(url, 'https://invalid').search}`, 303),
  );
  app.post(
    loginPaths.oidcSession,
    open,
    async (request, reply) => void (await reply.send(await oidc.finish(request, reply))),
  );
  app.post(loginPaths.device, open, async (request, reply) => void (await reply.send(await oidc.beginDevice(request))));
  app.post(
    loginPaths.deviceSession,
    open,
    async (request, reply) => void (await reply.send(await oidc.pollDevice(request))),
  );
}

class OidcLogins {
  readonly #options: OidcOptions;
  #known: { of: string; untilMs: number; provider: Promise<Provider> } | undefined;

  constructor(options: OidcOptions) {
    this.#options = options;
  }

  /**
   * Begins a login. Only this page gets verifier and state, so no other can finish it, or be made to. A cookie would
   * reach other ports.
   */
  async begin(request: FastifyRequest): Promise<OidcLogin> {
    this.#options.callers.countAttempt(request);
    const { config, library, scope } = await this.#provider();
    const verifier = library.randomPKCECodeVerifier();
    const state = library.randomState();
    const nonce = library.randomNonce();
    const challenge = {
      code_challenge: await library.calculatePKCECodeChallenge(verifier),
      code_challenge_method: 'S256',
    };
    const parameters = { redirect_uri: originOf(request) + loginPaths.oidcCallback, scope, state, nonce, ...challenge };
    const url = await this.#ask(request, async () => library.buildAuthorizationUrl(config, parameters).href);
    return { url, flow: [verifier, state, nonce].join('.') };
  }

  /** Finishes a browser's login: exchanges the provider's code for tokens, and starts a session. */
  async finish(request: FastifyRequest, reply: FastifyReply): Promise<BrowserSession> {
    const { callers } = this.#options;
    callers.countAttempt(request);
    const [pkceCodeVerifier, expectedState, expectedNonce] = textIn(request, 'flow').split('.');
    if (!pkceCodeVerifier || !expectedState || !expectedNonce)
      throw callers.refusal(
        request,
        'oidc',
        'this login was used already, or began in another browser',
        'Log in again',
      );
    const provider = await this.#provider();
    const url = new URL(loginPaths.oidcCallback, originOf(request));
    url.search = textIn(request, 'query');
    const tokens = await this.#ask(request, () =>
      provider.library.authorizationCodeGrant(provider.config, url, { pkceCodeVerifier, expectedState, expectedNonce }),
    );
    return startSession(this.#options, reply, { ...(await this.#admit(request, provider, tokens)), name: 'oidc' });
  }

  /** Starts the device flow at the provider, and returns the code and the URL to show to the user. */
  async beginDevice(request: FastifyRequest): Promise<DeviceLogin> {
    this.#options.callers.countAttempt(request);
    const { config, library, scope } = await this.#provider();
    if (config.serverMetadata().device_authorization_endpoint === undefined)
      throw new PhotonError('unsupported', 'the OIDC provider has no device flow', {
        next: 'Switch it on there, or use an API token',
      });
    const begun = await this.#ask(request, () => library.initiateDeviceAuthorization(config, { scope }));
    const {
      device_code,
      expires_in,
      interval = 5,
      user_code,
      verification_uri,
      verification_uri_complete: url = verification_uri,
    } = begun;
    return { device_code, user_code, url, interval_s: interval, expires_in_s: expires_in };
  }

  /** Asks the provider whether the user has confirmed a device login. If so, it creates a session. */
  async pollDevice(request: FastifyRequest): Promise<DeviceSession> {
    this.#options.callers.countAttempt(request);
    const parameters = { device_code: textIn(request, 'device_code') };
    const provider = await this.#provider();
    const { config, library } = provider;
    const tokens = await this.#ask(request, () =>
      library
        .genericGrantRequest(config, 'urn:ietf:params:oauth:grant-type:device_code', parameters)
        .catch((thrown: unknown) => {
          const code = thrown instanceof library.ResponseBodyError ? thrown.error : undefined;
          if (code === 'authorization_pending' || code === 'slow_down') return code;
          throw thrown;
        }),
    );
    if (typeof tokens === 'string') return { waiting: tokens };
    const holder = await this.#admit(request, provider, tokens);
    const { record, secret } = await this.#options.credentials.create({
      type: 'session',
      ...holder,
      name: 'oidc, for the CLI',
    });
    return { token: secret, expires_at: record.expires_at ?? '' };
  }

  /**
   * Returns the user that gets a session. A login with the client for unsealing counts only if it unseals the cluster,
   * so that its success means just that.
   */
  async #admit(request: FastifyRequest, provider: Provider, tokens: Tokens): Promise<Holder> {
    const { callers, keys } = this.#options;
    const holder = await this.#holder(request, provider, tokens);
    const { tangUrl } = provider.client;
    if (tangUrl === undefined) return holder;

    const { roles, user } = holder;
    if (!hasRole({ name: user, roles }, 'admin'))
      throw callers.refusal(request, 'sealed', 'the cluster is sealed', 'Ask an admin to log in first', user);

    try {
      await keys.unsealByLogin(user, tangUrl, tokens.id_token ?? '');
    } catch (thrown) {
      const message = `could not unseal the cluster: ${asPhotonError(thrown).message}`;
      const next = advise`Check tang and its proxy, and log in again. Or give three shares: ${commandFor('unsealKey')}`;
      throw callers.refusal(request, 'unseal', message, next, user);
    }
    return holder;
  }

  /** Returns the user of these tokens. Some providers put groups into the ID token, others only into the user info. */
  async #holder(request: FastifyRequest, { config, library, settings }: Provider, tokens: Tokens): Promise<Holder> {
    const { callers } = this.#options;
    const signed = tokens.claims();
    if (!signed)
      throw callers.refusal(request, 'oidc', 'the OIDC provider sent no ID token', 'Allow the scope openid there');
    const isComplete = groupsClaimOf(settings.record) in signed && 'email' in signed;
    const asks = !isComplete && config.serverMetadata().userinfo_endpoint !== undefined;
    const info = asks
      ? await this.#ask(request, () => library.fetchUserInfo(config, tokens.access_token, signed.sub))
      : {};
    const admitted = admitClaims(settings, signed, info);
    if ('refusal' in admitted)
      throw callers.refusal(request, admitted.reason, admitted.refusal, admitted.next, admitted.user);
    return admitted;
  }

  /**
   * Calls the provider. Throws `api_unreachable`, and `api_denied` if the provider refuses, or its response is invalid.
   */
  async #ask<T>(request: FastifyRequest, call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (thrown) {
      if (!String((thrown as { code?: unknown }).code).startsWith('OAUTH_')) throw unreachable(thrown);
      const message = `the login at the OIDC provider failed: ${reasonOf(thrown)}`;
      throw this.#options.callers.refusal(
        request,
        'oidc',
        message,
        advise`Log in again, or ask an operator to check: ${commandFor('getRecords', { kind: 'oidc' })}`,
      );
    }
  }

  /**
   * Returns the cluster's OIDC provider. Its discovery is cached for a while, unless the settings or the client change.
   */
  async #provider(): Promise<Provider> {
    const { clock, credentials } = this.#options;
    const settings = await credentials.oidc();
    if (!settings)
      throw new PhotonError('not_found', 'this cluster has no OIDC provider', {
        next: 'Log in with an API token, or with a link',
      });
    const client = await this.#client(settings);
    const cacheKey = JSON.stringify([settings.record, settings.createRevision, client]);
    if (this.#known?.of === cacheKey && clock.monotonic() < this.#known.untilMs) return this.#known.provider;
    const provider = discover(settings, client);
    this.#known = { of: cacheKey, untilMs: clock.monotonic() + freshMs, provider };
    provider.catch(() => (this.#known = undefined));
    return provider;
  }

  /** Returns the client for a login now. While the cluster is sealed, the secret of the usual one can't be read. */
  async #client({ record: { client_id: id, unseal } }: StoredProvider): Promise<Client> {
    const { keys, vault } = this.#options;
    if (unseal && (await keys.recoverableKeys()).length > 0) return { id: unseal.client_id, tangUrl: unseal.tang_url };

    const version = await vault.current(oidcSecret);
    if (version === undefined) return { id };
    return { id, secret: (await vault.value({ ...oidcSecret, version })).toString().trim() };
  }
}

/** Fetches the configuration of an OIDC provider. */
async function discover(settings: StoredProvider, client: Client): Promise<Provider> {
  const library = await import('openid-client');
  const { issuer, scopes = ['email', 'groups'] } = settings.record;
  // The schema allows plaintext only within this machine.
  const transport = issuer.startsWith('http:') ? [library.allowInsecureRequests] : [];
  const authentication = client.secret === undefined ? library.None() : library.ClientSecretBasic(client.secret);
  try {
    const config = await library.discovery(new URL(issuer), client.id, undefined, authentication, {
      execute: [...transport, library.enableNonRepudiationChecks],
      [library.customFetch]: fetchBounded,
    });
    return { library, config, settings, client, scope: ['openid', ...scopes].join(' ') };
  } catch (thrown) {
    throw unreachable(thrown);
  }
}

/** Sends a request of the library, whose own `fetch` would read a response of any size. Rejects as `exchange`. */
async function fetchBounded(address: string, { body, headers, method }: Library.CustomFetchOptions): Promise<Response> {
  const form = body instanceof URLSearchParams ? body.toString() : undefined;
  const answer = await exchange({ ...outsideRequestTo(new URL(address)), method, headers }, bounds, form);

  const received = Object.entries(answer.headers).map(([name, value]) => [name, String(value)]);
  return new Response(answer.text || null, { status: answer.status, headers: Object.fromEntries(received) });
}

function unreachable(thrown: unknown): PhotonError {
  return new PhotonError('api_unreachable', `could not reach the OIDC provider: ${reasonOf(thrown)}`, {
    next: advise`Try again, or ask an operator to check its issuer: ${commandFor('getRecords', { kind: 'oidc' })}`,
  });
}

function reasonOf(thrown: unknown): string {
  const { cause, error, message } = thrown as Error & { error?: string };
  return (error ?? (cause instanceof Error ? cause.message : message)).slice(0, 200);
}
