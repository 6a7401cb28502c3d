// Findings of routes: certificates of host names, TCP and UDP routes, `.local` names, and the floating address.
import type { Node } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { explain, explainReason } from '#model/explain/reasons.ts';
import { editCommand } from '#model/core/commands.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import { floatingProblemOf, type FloatingState, floatingStateOf } from '#plan/ingress/floating-address.ts';
import { type IndexedFacts, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, quiet, serviceSubject } from './finding.ts';
import { hostCertificates } from './https.ts';
import { localNameStates } from './local-names.ts';
import { streamStates } from './streams.ts';

/** Finds the problems of routes, of the floating address, and of Caddy's version. */
export function ingressFindings(facts: IndexedFacts): ClusterFinding[] {
  const { liveness, meta } = facts.tables;
  const nodes = recordsOf(facts.tables.nodes);
  const floating = floatingStateOf(meta?.record, nodes, liveness, facts.nowMs);
  return [
    ...hostFindings(facts),
    ...streamFindings(facts),
    ...localNameFindings(facts),
    ...dashboardFindings(facts),
    ...(floating ? floatingFindings(floating, nodes, liveness) : []),
    ...caddyVersionFindings(nodes),
  ];
}

/** The operator needs this long to get a certificate that nothing renews. */
const replaceBeforeMs = 30 * 86_400_000;

/** Finds what is wrong with the HTTPS certificates of host names. */
function hostFindings({ all, nowMs, tables }: IndexedFacts): ClusterFinding[] {
  const stacks = new Map(
    recordsOf(tables.statuses).flatMap(({ hosts }) => hosts?.names.map((name) => [name, hosts.stack]) ?? []),
  );
  return hostCertificates(all, nowMs).flatMap(({ expires_at: end = '', host, node_id: node, problems, state, tls }) => {
    const scope = { host, node, stack: stacks.get(host) };
    const findings = problems.map((problem) => {
      const subject = problem.reason === 'host_elsewhere' ? 'cluster' : `node/${node}`;
      return findingOf(subject, problem, { ...scope, since: problem.reason === 'https_expired' ? end : undefined });
    });

    const isDue = tls === 'secret' && state === 'valid' && (parseTimestamp(end) ?? 0) - nowMs < replaceBeforeMs;
    if (isDue) findings.push(findingOf('cluster', explain('https_expires', { host, expires_at: end }), scope));
    return findings;
  });
}

/**
 * Finds the TCP and UDP routes that are pending or have no ingress node. A condition reports the other causes. A
 * pending route is quiet, which means that `problems` does not list it.
 */
function streamFindings({ silent, tables }: IndexedFacts): ClusterFinding[] {
  const ingress = recordsOf(tables.nodes).filter(({ roles }) => roles?.includes(ingressRole));
  const alive = ingress.filter(({ node_id: id }) => tables.liveness.has(id));
  // Such a node has a finding of its own, and its sidecar may still serve the routes.
  const isAgentMissing = ingress.some(({ node_id: id }) => silent.has(id));

  return recordsOf(tables.services).flatMap((record) => {
    const { name: service } = record;
    const { missing } = streamStates(record, alive, tables.statuses.get(service)?.record.conditions);
    return missing.flatMap(({ node, reason }) => {
      const about = { node: node ?? 'NODE', edit: editCommand('node', node ?? 'NODE') };
      const finding = findingOf(serviceSubject(service), reason, { service, about });
      if (reason.reason === 'routes_pending') return quiet(finding);
      if (reason.reason !== 'no_ingress') return [];
      return isAgentMissing ? quiet(finding) : finding;
    });
  });
}

/**
 * Finds the `.local` names of routes that are not announced. If no live node uses such names, the findings are quiet:
 * `problems` does not list them.
 */
function localNameFindings({ tables: { liveness, nodes: table, statuses } }: IndexedFacts): ClusterFinding[] {
  const nodes = recordsOf(table);
  const findings = [...statuses].flatMap(([service, { record }]) => {
    const { problems } = localNameStates(record.hosts?.names ?? [], nodes, liveness);
    return problems.map((problem) => findingOf(serviceSubject(service), problem, { service }));
  });
  const isInUse = nodes.some(({ local_names: names, node_id: id }) => names && liveness.has(id));
  return isInUse ? findings : findings.map(quiet);
}

function dashboardFindings({ tables }: IndexedFacts): ClusterFinding[] {
  const host = tables.meta?.record.dashboard_host;
  const isServed = recordsOf(tables.ingress).some(({ dashboard }) => dashboard);
  return !host || isServed ? [] : [findingOf('cluster', explain('dashboard_unserved', { host }))];
}

/** Finds a floating address without a holder or with several, and the nodes that cannot take it now. */
export function floatingFindings(
  state: FloatingState,
  nodes: readonly Node[],
  alive: Pick<ReadonlySet<string>, 'has'>,
): ClusterFinding[] {
  const waiting = nodes.flatMap(({ floating, node_id: node }) => {
    if (floating?.state !== 'waiting' || !alive.has(node)) return [];
    const reason = explain('floating_waiting', { address: state.address, node });
    return quiet(findingOf(`node/${node}`, reason, { node, since: floating.since }));
  });
  const problem = floatingProblemOf(state, nodes, alive);
  return problem ? [findingOf('cluster', explainReason(problem)), ...waiting] : waiting;
}

/** Finds the nodes whose Caddy cannot keep WebSockets open during a reload. */
export function caddyVersionFindings(nodes: readonly Node[]): ClusterFinding[] {
  return nodes
    .filter(({ caddy }) => caddy && !caddy.features.includes('stream_close_delay'))
    .map(({ node_id: node }) => quiet(findingOf(`node/${node}`, explain('caddy_outdated', { node }))));
}
