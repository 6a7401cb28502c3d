// The protocol of the controllers' API for users. It imports nothing, so that the dashboard can use it.
//   POST /v1/operations/NAME   the input of an operation, as JSON → 200 with its result. NAME: `deploy-stack` for
//     `deployStack`
//   GET  /v1/changes           server-sent events: `changes` with ChangeNotice[], and `reset`
// An operation with progress answers with one OperationLine per line if the request accepts `application/x-ndjson`.
import type { WithActions } from '#model/core/advice.ts';

export const changesPath = '/v1/changes';

export const operationsPrefix = '/v1/operations/';

export function operationPath(name: string): string {
  return `${operationsPrefix}${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

export const mediaTypes = { lines: 'application/x-ndjson', error: 'application/problem+json' } as const;

/** The header of a response with the `cursor` of the next page; absent on the last page. */
export const nextCursorHeader = 'next-cursor';

/** An error as RFC 9457 defines it. */
export interface ApiError extends WithActions {
  /** `urn:photoncloud:error:CODE` */
  type: string;
  title: string;
  status: number;
  /** What failed, and why. */
  detail: string;
  /** A code of the error catalog. */
  code: string;
  /** The place of the fault: a record, a file or a JSON path. */
  path?: string;
  expected?: string;
  /** What the user can do. */
  advice?: string;
  request_id: string;
  /** With the code `git_denied`: the public key to add to the repository. */
  deploy_key?: string;
  /** The change needs host access. To grant it, repeat the request with the ids of the `requests` as `confirmed`. */
  grant_needed?: { requests: unknown[]; may_grant: boolean };
}

/** GET → ClusterAccess */
export const controllersPath = '/v1/controllers';

/** What a client needs to continue at another controller. */
export interface ClusterAccess {
  cluster_id: string;
  /** The addresses of their APIs. */
  controllers: string[];
  roots_pem: string;
}

/**
 * The header in which a client lists what it can be asked about: `directories`, `findImage`, `fetchRoute`, `converse`.
 */
export const portsHeader = 'photoncloud-ports';

/**
 * What an operation asks about its client's machine; see src/ops/caller.ts. Each read gives the next chunk in base64,
 * and null at the end.
 */
export type Question =
  | { what: 'measure' | 'writers'; path: string }
  | { what: 'is_missing'; previous_path: string }
  | { what: 'read_path'; path: string; stream: number }
  | { what: 'image_id' | 'image_arch' | 'image_sizes'; image: string }
  | { what: 'read_image'; image: string; stream: number }
  | { what: 'fetch_route'; request: { address: string; port: number; isSecure: boolean; host: string; path: string } }
  | { what: 'attach'; instance: { service: string; instance_id: string; node_id: string } }
  | { what: 'converse' };

export type Answer = { value: unknown } | { error: Pick<ApiError, 'advice' | 'code' | 'detail'> };

/** In bytes. A slow line must carry several within the time limit of a request. */
export const maxChunkBytes = 256 * 1024;

/** Returns the path to which a client posts an Answer, at the controller that has asked (→ 204). */
export function answerPath(id: string): string {
  return `/v1/answers/${id}`;
}

/** The last line has `result` or `error`. Empty lines keep the connection open. */
export type OperationLine<Progress = unknown, Result = unknown> =
  { progress: Progress } | { result: Result } | { error: ApiError } | { question: Question; id: string };

/**
 * A record that was written or deleted. The id of its event is the store's revision, and resumes the stream at any
 * controller.
 */
export interface ChangeNotice {
  type: 'changed' | 'deleted';
  kind: string;
  id: string;
}

/**
 * A browser gets one half of its session as a cookie, which all ports of the host receive. The page keeps the other
 * half, the key, in the storage of its origin, and sends it in this header.
 */
export const sessionKeyHeader = 'photoncloud-session-key';
/**
 * A page can't set a header of a websocket: it offers this prefix and the key as a subprotocol, after one that the
 * server can select.
 */
export const sessionKeyProtocol = `${sessionKeyHeader}.`;

export interface BrowserSession {
  key: string;
}

/** The page keeps `flow`, and opens `url`. */
export interface OidcLogin {
  url: string;
  flow: string;
}

/** Clients other than browsers send a session or an API token as `Authorization: Bearer`. */
export const loginPaths = {
  /** GET → LoginMethods */
  methods: '/v1/login/methods',
  /** POST `{token}`, the fragment of a link → BrowserSession */
  link: '/v1/login/link',
  /** POST PasswordLogin → BrowserSession */
  password: '/v1/login/password',
  /** The same for other clients → `{token}` */
  passwordToken: '/v1/login/password/token',
  /** POST → OidcLogin */
  oidc: '/v1/login/oidc',
  /** GET, from the provider: redirects to `/login` with the same query */
  oidcCallback: '/v1/login/oidc/callback',
  /** POST `{flow, query}` → BrowserSession */
  oidcSession: '/v1/login/oidc/session',
  /** POST → DeviceLogin */
  device: '/v1/login/device',
  /** POST `{device_code}` → DeviceSession */
  deviceSession: '/v1/login/device/session',
  /** POST → the options for the authenticator. Its response is the body for `passkey` → BrowserSession */
  passkeyOptions: '/v1/login/passkey/options',
  passkey: '/v1/login/passkey',
  /** POST: ends the session */
  logout: '/v1/logout',
} as const;

interface Device {
  /**
   * A random secret of at least 16 characters, which the client keeps and sends with each password. Once the user has
   * logged in with it, no attempts of other clients count against this one.
   */
  device?: string;
}

export interface PasswordLogin extends Device {
  name: string;
  password: string;
  /** Of the authenticator app, if the user has set up TOTP. */
  code?: string;
}

/**
 * A user's own login. A change needs a session from the last 10 minutes, and returns 204. Or it has the fragment of an
 * invitation as its bearer token: it then uses that up, and returns a BrowserSession.
 */
export const accountPaths = {
  /** GET → Account */
  account: '/v1/account',
  /** POST NewPassword */
  password: '/v1/account/password',
  /** POST → the options for the authenticator. Its response goes to `passkey`, as `{response, name?}` */
  passkeyOptions: '/v1/account/passkeys/options',
  passkey: '/v1/account/passkeys',
} as const;

export interface Account {
  name: string;
  has_password: boolean;
  has_totp: boolean;
  /** False: the user must log in again before a change. */
  may_change: boolean;
}

/** In characters. */
export const passwordLength = { min: 12, max: 256 } as const;

export interface NewPassword extends Device {
  /** Absent: it stays. */
  password?: string;
  /** A seed of 32 characters in base32, and its current code. Absent: TOTP stays as it is. False: turns it off. */
  totp?: { seed: string; code: string } | false;
  /** With an invitation: starts no session for a browser. */
  no_session?: boolean;
}

/** What works at this address, besides links and passwords. */
export interface LoginMethods {
  oidc: boolean;
  passkey: boolean;
}

/** The user opens `url` and confirms `user_code` there. Meanwhile the client polls with `device_code`. */
export interface DeviceLogin {
  device_code: string;
  user_code: string;
  url: string;
  interval_s: number;
  expires_in_s: number;
}

export type DeviceSession = { waiting: 'authorization_pending' | 'slow_down' } | { token: string; expires_at: string };
