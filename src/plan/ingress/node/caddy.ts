// Computes Caddy's routes from the node's ingress record, and the next write to Caddy. Pure.
// Guarantees: in an external Caddy, only the server `photoncloud` is written. Its last route answers all other requests
// with 404. Each plan has at most one write, and none if Caddy is unreachable or already has the desired routes. Routes
// to a new port wait until the sidecar listens there, but 10 s at most. A managed Caddy gets its routes and the
// configured ACME server in one write, so no other CA learns the host names.
import { explain } from '#model/explain/reasons.ts';
import type { Steps } from '#plan/core/node/local-instance.ts';
import type { IngressTable } from '#model/core/generated.ts';
import { noRoute, routeErrorHeader } from '#model/ingress/route-options.ts';
import type { AccountSource } from './basic-auth.ts';
import { proxySettings, routeHandlers } from './route-handlers.ts';
import { reservedService } from '#model/network/rules.ts';
import { dashboardRoutes } from './dashboard.ts';
import { proxyCheckRoutes } from './proxy-check.ts';
import { desiredTls, httpsServer } from './https.ts';
import {
  type CaddySnapshot,
  type CaddyServer,
  type CaddyWrite,
  meshProcessOf,
  type NodeSnapshot,
} from '#plan/core/node/snapshot.ts';
import { type LoadedPem, loadedPems, planRouteSecrets } from './route-secrets.ts';
import { loadedConfigOf, localAddressesIn } from '#plan/core/node/sidecar-config.ts';
import { sameJson } from '#model/core/json.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';

/** Path of the server `photoncloud` in Caddy's configuration. */
export const caddyServerPath = 'apps/http/servers/photoncloud';
const key = 'caddy';
/** Longest time that routes wait for the sidecar. */
const sidecarPatienceMs = 10_000;

const catchAll = {
  '@id': 'photoncloud-catch-all',
  handle: [
    {
      handler: 'static_response',
      status_code: 404,
      headers: { [routeErrorHeader]: [noRoute] },
      body: 'no such route\n',
    },
  ],
};

/**
 * Returns Caddy's path matcher for a path prefix: `/a` matches `/a` and `/a/b`, but not `/ab`. `/` needs one too: Caddy
 * would send the target `x:http://other/admin` on as `http://other/admin`, even after a rewrite.
 */
function pathMatcher(path: string): { path: string[] } {
  return { path: path.endsWith('/') ? [`${path}*`] : [path, `${path}/*`] };
}

/**
 * Returns Caddy's desired server, with HTTPS if it listens on port 443. `taken`: addresses where another process
 * listens instead of the sidecar; requests to their routes get a 503 response.
 */
export function desiredServer(table: IngressTable, caddy: Serving, taken: readonly string[]): CaddyServer {
  const listen = caddyAddressesOf(table, caddy);
  const handlersOf = routeHandlers(table, caddy, taken);
  const routes = table.routes.map((route) => ({
    '@id': `photoncloud-${route.id}`,
    match: [{ host: [route.host], ...pathMatcher(route.path) }],
    handle: handlersOf(route),
    terminal: true,
  }));
  const https = httpsServer(table, caddy, listen, desiredPems(table, caddy));
  const checks = table.floating ? proxyCheckRoutes(table, taken) : [];
  return {
    listen,
    ...https,
    ...proxySettings(table, caddy),
    routes: [...https.routes, ...dashboardRoutes(table, caddy), ...routes, ...checks, catchAll],
  };
}

/** Returns the certificates that Caddy should have loaded. */
export function desiredPems(table: IngressTable, caddy: Serving): LoadedPem[] {
  const loaded = caddy.running?.known ? valueAtPath(caddy.running.value, 'apps/tls/certificates/load_pem') : undefined;
  return loadedPems(table, caddy, (loaded ?? []) as LoadedPem[]);
}

function valueAtPath(value: unknown, path: string): unknown {
  let found = value;
  for (const part of path.split('/')) {
    if (found === null || typeof found !== 'object') return undefined;
    found = (found as Record<string, unknown>)[part];
  }
  return found;
}

interface Routed {
  caddy: NodeSnapshot['caddy'];
  mesh: Pick<NodeSnapshot['mesh'], 'served'>;
}

function takenOf({ served }: Routed['mesh']): readonly string[] {
  return served.get(reservedService)?.taken ?? [];
}

/** Returns the next write that brings Caddy to the desired routes; undefined if it has them. */
function nextWrite({ caddy, mesh }: Routed, table: IngressTable, running: unknown): CaddyWrite | undefined {
  const server = desiredServer(table, caddy, takenOf(mesh));
  const tls = desiredTls(table, caddy, server.listen, desiredPems(table, caddy));
  const differs = (path: string, value: unknown): boolean => !sameJson(valueAtPath(running, path), value);
  if (caddy.mode === 'managed' && differs('apps/tls', tls)) {
    const acmeRoots = table.https?.acme?.roots_pem;
    return {
      path: 'apps',
      value: { http: { servers: { photoncloud: server } }, ...(tls && { tls }) },
      ...(acmeRoots && { acmeRoots }),
    };
  }
  return differs(caddyServerPath, server) ? { path: caddyServerPath, value: server } : undefined;
}

/**
 * Returns the revision of the ingress record that Caddy runs; undefined if Caddy is unreachable or runs other routes.
 */
export function appliedRevision({ caddy, mesh }: Routed): number | undefined {
  const { table, running, mode } = caddy;
  if (mode === 'off' || !table || !running.known) return undefined;
  return nextWrite({ caddy, mesh }, table, running.value) ? undefined : table.revision;
}

/** Returns the milliseconds until routes no longer wait for the sidecar; undefined if they need not wait. */
export function routesDueInMs({ caddy, monotonicMs }: NodeSnapshot): number | undefined {
  const leftMs = caddy.behindSinceMs === undefined ? 0 : caddy.behindSinceMs + sidecarPatienceMs - monotonicMs;
  return leftMs > 0 ? leftMs : undefined;
}

/** Checks whether a route leads to a port that the sidecar has not opened yet. A stopped sidecar is not waited for. */
function isAheadOfSidecar({ assignments, mesh }: NodeSnapshot, table: IngressTable, running: unknown): boolean {
  const process = mesh.processes.known
    ? mesh.processes.value.get(meshProcessOf(mesh.isolation, reservedService))
    : undefined;
  if (process?.state !== 'running' || !assignments.some(({ service }) => service === reservedService)) return false;
  const open = new Set([...dialledIn(running), ...localAddressesIn(loadedConfigOf(mesh, reservedService))]);
  return table.routes.some(
    ({ auth_addr: auth, upstream_addr: to }) => !open.has(to) || (auth !== undefined && !open.has(auth)),
  );
}

/** Returns the addresses of all upstreams in a part of Caddy's configuration. */
function dialledIn(value: unknown): unknown[] {
  if (value === null || typeof value !== 'object') return [];
  return 'dial' in value ? [value.dial] : Object.values(value).flatMap(dialledIn);
}

/**
 * Plans the next step towards the desired routes of this node: fetch their secrets, start a managed Caddy, or write the
 * routes. For a limited time, the write waits for the secrets and the sidecar's ports.
 */
export function planCaddy(snapshot: NodeSnapshot): Steps {
  const { caddy, trustLevel } = snapshot;
  const steps: Steps = { actions: [], blocked: [] };
  if (caddy.mode === 'off') {
    if (caddy.table) steps.blocked.push({ key, ...explain('caddy_off') });
    return steps;
  }
  if (trustLevel === 'waiting') return steps;
  if (!caddy.table) {
    if (trustLevel === 'trusted' && !caddy.tableUnknown) planWithoutTable(snapshot, steps);
    return steps;
  }

  const fetches = planRouteSecrets(snapshot);
  steps.actions.push(...fetches);
  if (caddy.mode === 'managed' && !processRuns(snapshot, steps)) return steps;
  if (!caddy.running.known) {
    steps.blocked.push({ key, ...explain('caddy_unreachable', { problem: caddy.running.reason }) });
    return steps;
  }

  const write = nextWrite(snapshot, caddy.table, caddy.running.value);
  if (!write) return steps;
  const runningServer = valueAtPath(caddy.running.value, caddyServerPath);
  const waitLeftMs = routesDueInMs(snapshot);
  // One reload for the routes and all their secrets.
  if (waitLeftMs !== undefined && fetches.some((fetch) => !snapshot.waits.has(fetch.key))) return steps;
  if (waitLeftMs !== undefined && isAheadOfSidecar(snapshot, caddy.table, runningServer)) {
    steps.blocked.push({ key, ...explain('sidecar_pending'), retryAt: snapshot.nowMs + waitLeftMs });
    return steps;
  }
  const reason = runningServer === undefined ? 'Caddy has no routes of the cluster yet' : 'the routes have changed';
  steps.actions.push({ kind: 'put_routes', key, ...write, revision: caddy.table.revision, reason });
  return steps;
}

/** Returns whether Caddy is running. If not, it adds the step that starts it, or the reason why it must wait. */
function processRuns(snapshot: NodeSnapshot, steps: Steps): boolean {
  const { process } = snapshot.caddy;
  if (!process.known) {
    steps.blocked.push({ key, ...explain('processes_unknown', { problem: process.reason }) });
    return false;
  }
  if (process.value.state === 'running') return true;
  const remainingMs = (process.value.retryAtMs ?? 0) - snapshot.monotonicMs;
  if (remainingMs > 0) {
    const details = { problem: 'Caddy exited', failures: process.value.failures };
    steps.blocked.push({ key, ...explain('crashed', details), retryAt: snapshot.nowMs + remainingMs });
  } else {
    const restart = process.value.state === 'exited';
    steps.actions.push({
      kind: 'start_caddy',
      key,
      restart,
      reason: restart ? 'it exited' : 'this node serves routes',
    });
  }
  return false;
}

/** Plans for a node without routes: stops a managed Caddy, or removes the routes from another one. */
function planWithoutTable(snapshot: NodeSnapshot, steps: Steps): void {
  const { caddy } = snapshot;
  if (caddy.mode === 'managed') {
    if (caddy.process.known && caddy.process.value.state !== 'absent') {
      steps.actions.push({ kind: 'stop_caddy', key, reason: 'this node serves no routes' });
    }
    return;
  }
  if (caddy.running.known && valueAtPath(caddy.running.value, caddyServerPath) !== undefined) {
    steps.actions.push({ kind: 'remove_routes', key, reason: 'this node serves no routes' });
  }
}

export type Serving = Pick<CaddySnapshot, 'features' | 'files' | 'listen' | 'rootsPem'> & AccountSource;
