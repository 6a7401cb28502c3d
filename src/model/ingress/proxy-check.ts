// The request by which keepalived checks the path of visitors. Caddy passes it to the sidecar, which responds itself.

export const proxyCheck = {
  /** No route can have this name. */
  host: '_check',
  method: 'OPTIONS',
  path: '/.photoncloud/check',
  /** Caddy adds it to a response that has come from the sidecar. */
  header: 'X-Photoncloud-Check',
} as const;
