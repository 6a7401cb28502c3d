// The request by which Caddy asks the sidecar about the password of a visitor, for a route with `basic_auth`.

export const passwordCheck = {
  /** With this method, Caddy sends no body. */
  method: 'GET',
  /** Caddy would keep the visitor's encoding of a longer path, and the visitor's `?` before an empty query. */
  target: '/?photoncloud-password',
  /** The accounts of the route, as `USER:HASH` with spaces between them. Caddy deletes it from all other requests. */
  accountsHeader: 'x-photoncloud-accounts',
  /** Has the `PasswordResult` in the response. */
  resultHeader: 'X-Photoncloud-Password',
} as const;

/** `limited`: the password was not checked, because too many others wait. */
export type PasswordResult = 'right' | 'wrong' | 'limited';

/** `USER:HASH`. Each step of the cost doubles the time for a password. 14 is Caddy's own default. */
export const accountLine = /^([A-Za-z0-9._@+-]{1,64}):(\$2[aby]\$(?:0[4-9]|1[0-4])\$[./A-Za-z0-9]{53})$/;
