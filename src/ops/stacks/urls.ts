// The URLs at which a stack is published.
import { installPorts } from '#model/install/installation.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { ingressPortsOf } from '#plan/explain/doctor/ingress.ts';
import { defaultTls } from '#plan/ingress/cluster/https.ts';

/** Lists the URLs of the HTTP routes of a stack, with the scheme and the port of the ingress nodes. @role viewer for stacks */
export async function stackUrls(context: OpContext, { stack }: { stack: string }): Promise<string[]> {
  const { acme } = (await readRecord(context, 'cluster', [])) ?? {};
  const ingress = (await readRecords(context, 'node')).find(({ caddy }) => caddy !== undefined);
  const { plain = installPorts.routes, secure } = ingress ? ingressPortsOf(ingress) : { secure: installPorts.secureRoutes };
  const routes = (await readRecords(context, 'service')).flatMap((one) => (one.stack === stack ? (one.routes ?? []) : []));
  const urls = routes.flatMap(({ host, path = '' }) => {
    if (host === undefined) return [];
    const tls = routes.find((one) => one.host === host && one.tls !== undefined)?.tls ?? defaultTls(host, acme);
    const origin = tls !== 'off' && secure !== undefined ? `https://${host}` : `http://${host}${plain === 80 ? '' : `:${plain}`}`;
    return origin + path;
  });
  return urls.sort((a, b) => a.length - b.length);
}
