// Sticky sessions of routes: a cookie names the instance of a client.
// Guarantees: all ingress nodes read the cookie alike, without shared state. It shows no name or address, and can only
// choose among the ready instances of the called service.
import { sha256Hex } from '#model/core/digest.ts';
import { oncePer } from '#model/core/once-per.ts';
import { stickyHeader } from '#model/ingress/route-options.ts';
import { parseCalledName } from '#model/core/address.ts';
import type { Fields } from '#mesh-agent/http1/headers.ts';
import type { Route } from './route-table.ts';

/** The session of one request. */
export interface Session {
  isAt(route: Route): boolean;
  /** Returns the field, with CR LF, that moves the client to the instance; empty if it is there. */
  cookieFor(route: Route): string;
}

const tokenOf = oncePer((route: Route) => sha256Hex(route.instanceId).slice(0, 16));

/** Returns the session of a request; undefined unless Caddy has marked it as sticky. */
export function sessionOf(target: string, fields: Fields): Session | undefined {
  if (fields.count(stickyHeader) === 0) return undefined;
  // Several services can share a host name.
  const name = `photoncloud-${sha256Hex(parseCalledName(target).service).slice(0, 8)}`;
  const cookies = (fields.get('cookie') ?? '').split(/[;,] */);
  const token = cookies.find((cookie) => cookie.startsWith(`${name}=`))?.slice(name.length + 1);
  const secure = fields.get('x-forwarded-proto') === 'https' ? '; Secure' : '';
  const isAt = (route: Route): boolean => tokenOf(route) === token;
  return {
    isAt,
    cookieFor: (route) =>
      isAt(route) ? '' : `set-cookie: ${name}=${tokenOf(route)}; Path=/; HttpOnly; SameSite=Lax${secure}\r\n`,
  };
}
