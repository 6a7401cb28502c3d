// Checks each route on each ingress node with a request.
// Guarantees: a node passes only if its Caddy answered for every route. Requests go only to the address in the node's
// record, whatever the node reports.
import { isUnspecified, normalizedIp } from '#model/core/address.ts';
import type { IngressTable, Node } from '#model/core/generated.ts';
import { installPorts } from '#model/install/installation.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { noRoute } from '#model/ingress/route-options.ts';
import { checkFindings, fail, notChecked, troubleOf, troubleOfFinding } from './finding.ts';
import { type Finding, isKnown, type Known, type Trouble } from '#plan/core/finding.ts';
import { caddyVersionFindings } from '#plan/explain/findings/ingress.ts';

/** A GET request to an ingress node. */
export interface RouteRequest {
  address: string;
  port: number;
  isSecure: boolean;
  host: string;
  path: string;
}

/** The head of the response, or why there is none. `code`: why Caddy or a sidecar answered instead of the app. */
export type RouteAnswer =
  { status: number; code?: string | undefined; location?: string | undefined } | { problem: string };

/** What one ingress node answered. */
export interface IngressFacts {
  node: Node;
  table: IngressTable;
  /** To a host name without a route; absent if it was not asked. */
  unrouted?: RouteAnswer | undefined;
  /** In the order of the table. Empty if the node's Caddy was not reached. */
  answers: RouteAnswer[];
}

/** Returns the HTTP and HTTPS ports of Caddy at the node's address. */
export function ingressPortsOf({ caddy, ip }: Node): { plain: number | undefined; secure: number | undefined } {
  const ports = (caddy?.listen ?? []).flatMap((address) => {
    const [, host = '', port] = /^\[?(.*?)\]?:([0-9]{1,5})$/.exec(address) ?? [];
    return port !== undefined && (host === '' || isUnspecified(host) || normalizedIp(host) === normalizedIp(ip))
      ? [Number(port)]
      : [];
  });
  const secure = ports.find((port) => port === installPorts.secureRoutes);
  return { plain: ports.find((port) => secure === undefined || port === installPorts.routes), secure };
}

/** Returns the host name with which to test a route: a wildcard is replaced by a label. */
export const sampleHostOf = (host: string): string => host.replace('*', 'photoncloud-doctor');

/** Checks whether a response is the one that our Caddy gives to a request without a route. */
export const isUnrouted = (answer: RouteAnswer): boolean => 'status' in answer && answer.code === noRoute;

/**
 * Checks the routes of ingress nodes. Returns one finding for each node whose routes all work, else one for each
 * problem.
 */
export function checkIngress(facts: Known<readonly IngressFacts[]>): Finding[] {
  if (!isKnown(facts)) return checkFindings('routes', [notChecked(facts)], 0, '');
  const serving = facts.value.filter(({ table }) => table.routes.length > 0);
  if (serving.length === 0)
    return checkFindings(
      'routes',
      [notChecked({ unknown: 'no ingress node has a route', next: 'add one, or the role ingress' })],
      0,
      '',
    );
  return serving.flatMap((ingress) => {
    const count = ingress.answers.length;
    const deniedCount = ingress.answers.filter(
      (answer) => 'status' in answer && [401, 403].includes(answer.status),
    ).length;
    const note = deniedCount === 0 ? '' : `; ${deniedCount} with 401 or 403`;
    return checkFindings(
      'routes',
      nodeTroubles(ingress),
      count,
      `node ${ingress.node.node_id} answered for ${count} of ${count} routes${note}`,
    );
  });
}

/** Warns about each node whose Caddy cannot keep websockets open during a reload. */
export function checkCaddyVersions(nodes: Known<readonly Node[]>): Finding[] {
  if (!isKnown(nodes)) return [];
  return checkFindings('caddy', caddyVersionFindings(nodes.value).map(troubleOfFinding), 0, '');
}

/** Returns what is wrong with an ingress node: it is unreachable or behind, its Caddy is too old, or routes fail. */
function nodeTroubles({
  answers,
  node: record,
  table,
  unrouted: answerWithoutRoute,
}: IngressFacts): (Trouble | undefined)[] {
  const { caddy, ingress_revision: appliedRevision, ip, node_id: node } = record;
  // A request for a host without a route shows whether our Caddy responds at all.
  if (answerWithoutRoute && !isUnrouted(answerWithoutRoute)) {
    const problem =
      'problem' in answerWithoutRoute
        ? answerWithoutRoute.problem
        : `another program answered ${answerWithoutRoute.status}`;
    return [
      troubleOf(
        reasonOf('ingress_unreachable', { node, address: `${ip}, port ${ingressPortsOf(record).plain}`, problem }),
        { node },
      ),
    ];
  }
  const isBehind = appliedRevision !== table.revision || !caddy;
  const behind = isBehind ? fail(reasonOf('ingress_behind', { node }), { node }) : undefined;
  if (answers.length === 0)
    return [
      behind ??
        notChecked({
          unknown: `the Caddy of node ${node} does not listen at ${ip}`,
          next: 'fetch its routes with curl',
        }),
    ];
  const lacksProtocol = table.proxies?.proxy_protocol && !caddy?.features.includes('proxy_protocol');
  const tooOld = lacksProtocol ? troubleOf(reasonOf('caddy_too_old')) : undefined;
  const routeTroubles = table.routes.map(({ host, path, service }, at) => {
    const problem = problemOf(answers[at]);
    return problem === undefined
      ? undefined
      : troubleOf(reasonOf('route_failed', { node, host, path, service, problem }), { node });
  });
  return [behind, tooOld && { ...tooOld, message: `node ${node}: ${tooOld.message}` }, ...routeTroubles];
}

/** Returns why a route failed: no response, an error of Caddy or a sidecar, or a 5xx status. Otherwise undefined. */
function problemOf(answer: RouteAnswer | undefined): string | undefined {
  if (!answer || 'problem' in answer) return answer?.problem;
  if (answer.code !== undefined) return `status ${answer.status} (${answer.code.slice(0, 40)})`;
  return answer.status >= 500 ? `status ${answer.status}` : undefined;
}
