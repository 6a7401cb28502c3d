// The URLs at which services are published.
import type { Service } from '#model/core/generated.ts';
import { installPorts } from '#model/install/installation.ts';
import { isRehearsal } from '#model/stacks/clones.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { ingressPortsOf } from '#plan/explain/doctor/ingress.ts';
import { defaultTls } from '#plan/ingress/cluster/https.ts';

/**
 * Returns a function that lists the URLs of the HTTP routes of some services without redirects, the shortest first.
 * Any of `services` may choose the scheme of a host. A rehearsal has no URLs.
 */
export async function readUrls(
  context: OpContext,
  services: readonly Service[],
): Promise<(listed: readonly Service[]) => string[]> {
  const meta = await readRecord(context, 'cluster', []);
  const ingress = (await readRecords(context, 'node')).find(({ caddy }) => caddy !== undefined);
  const { plain: httpPort = installPorts.routes, secure: httpsPort } = ingress
    ? ingressPortsOf(ingress)
    : { secure: installPorts.secureRoutes };
  const rehearsals = (await readRecords(context, 'stack')).filter(isRehearsal);
  const tlsByHost = new Map(
    services.flatMap(({ routes = [] }) => routes.flatMap(({ host, tls }) => (tls ? [[host, tls] as const] : []))),
  );
  const urlOf = (host: string): string =>
    (tlsByHost.get(host) ?? defaultTls(host, meta)) !== 'off' && httpsPort !== undefined
      ? `https://${host}`
      : `http://${host}${httpPort === 80 ? '' : `:${httpPort}`}`;
  return (listed) =>
    listed
      .filter((service) => !rehearsals.some(({ stack }) => stack === service.stack))
      .flatMap(({ routes = [] }) => routes)
      .flatMap(({ host, path = '', redirect }) => (host === undefined || redirect ? [] : urlOf(host) + path))
      .sort((a, b) => a.length - b.length);
}

/**
 * Lists the URLs of the HTTP routes of a stack, with the scheme and the port of the ingress nodes.
 * @role viewer for stacks
 */
export async function stackUrls(context: OpContext, { stack }: { stack: string }): Promise<string[]> {
  const services = (await readRecords(context, 'service')).filter((record) => record.stack === stack);
  return (await readUrls(context, services))(services);
}

/** Returns the URL of the API and the dashboard: with `dashboard_host`, or else with a controller's address. */
export async function readControllerUrl(context: OpContext): Promise<{ url: string; isDashboardHost: boolean }> {
  const host = (await readRecord(context, 'cluster', []))?.dashboard_host;
  if (host !== undefined) return { url: `https://${host}`, isDashboardHost: true };

  const [url = ''] = (await readRecords(context, 'controller')).flatMap((record) => record.api);
  return { url, isDashboardHost: false };
}
