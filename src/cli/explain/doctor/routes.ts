// Sends the requests of `doctor ingress`.
// Guarantees: sends no credentials, and reads no body.
import { isIp } from '#model/core/address.ts';
import { routeErrorHeader } from '#model/ingress/route-options.ts';
import type { FetchRoute } from '#ops/explain/doctor/routes.ts';
import { openResponse } from '#platform/net/http-request.ts';

/** Does not verify certificates: this machine need not trust the CA of a route. */
export const fetchRoute: FetchRoute = async ({ address, host, isSecure, path, port }) => {
  const tls = isSecure && { protocol: 'https:', servername: isIp(host) ? '' : host, rejectUnauthorized: false };
  try {
    const { response } = await openResponse(
      { host: address, port, path, headers: { host, 'user-agent': 'photoncloud-doctor' }, ...tls },
      30_000,
    );
    const { headers, statusCode: status = 0 } = response.destroy();
    return { status, code: headers[routeErrorHeader.toLowerCase()]?.toString(), location: headers.location };
  } catch (thrown) {
    return { problem: thrown instanceof Error ? thrown.message.trim() : String(thrown) };
  }
};
