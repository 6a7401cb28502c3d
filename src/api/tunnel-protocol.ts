// Tunnels of users to apps, in the API of an agent. Both sides import this.
//   GET /v1/tunnel/{service}/{instance_id}?port → 101, a websocket that carries one TCP connection
//     (src/platform/net/carry.ts)
// Without a request for a websocket, the answer is 200 if the tunnel would be allowed. Errors are those of
// agent-protocol.ts; 404 is sent too if the app does not accept the connection.

/** The instance and port to which a tunnel leads. */
export interface TunnelRequest {
  service: string;
  instanceId: string;
  /** Absent: that of the service. */
  port?: number;
}

/** Returns the path of the websocket. The names are not escaped. */
export function tunnelPath({ instanceId, port, service }: TunnelRequest): string {
  return `/v1/tunnel/${service}/${instanceId}${port === undefined ? '' : `?port=${port}`}`;
}

export const highestPort = 65_535;

/** Parses a request for a tunnel; undefined for any other URL. */
export function parseTunnelPath(text: string): TunnelRequest | undefined {
  const [, service, instanceId, digits] =
    /^\/v1\/tunnel\/([a-z0-9-]{1,63})\/([a-z0-9-]{1,100})(?:\?port=([1-9]\d{0,4}))?$/.exec(text) ?? [];
  if (service === undefined || instanceId === undefined || Number(digits ?? 0) > highestPort) return undefined;
  return { service, instanceId, ...(digits !== undefined && { port: Number(digits) }) };
}
