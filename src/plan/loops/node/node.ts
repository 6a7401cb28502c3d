// The node planner: derives all actions of an agent from one snapshot. Pure.
// Guarantees: the same snapshot gives the same plan, regardless of the order of its parts. Nothing unknown is deleted
// or stopped. After a plan is applied, the next plan is empty. Actions in backoff, or whose key is busy, are left out.
import { explainReason, reasonOfFailure } from '#model/explain/reasons.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import type { LocalInstance, Steps } from '#plan/core/node/local-instance.ts';
import { planImages } from '#plan/images/unused-images.ts';
import { inBootOrder } from '#plan/apps/instances/boot.ts';
import { planSecretRemovals, withSecrets } from '#plan/apps/instances/secrets.ts';
import { afterPreviousWriter } from '#plan/apps/instances/single-writer.ts';
import { planShutdown } from '#plan/apps/instances/shutdown.ts';
import { planCaddy, routesDueInMs } from '#plan/ingress/node/caddy.ts';
import { planKeepalived } from '#plan/ingress/node/keepalived.ts';
import { identityProblem, planIdentity } from '#plan/certificates/node-certificate.ts';
import { dueInMs, planInstance } from '#plan/apps/instances/next-step.ts';
import { planMesh, planNetworks, planSidecars } from '#plan/network/sidecars/sidecars.ts';
import { outageDueInMs } from '#plan/apps/instances/outage.ts';
import { databaseDueInMs, mainPortDueInMs, settlesInMs } from '#plan/apps/health/ready-without-port.ts';
import { replaceAtMs } from '#plan/certificates/replace-revoked.ts';
import { type NodePlan, type NodeSnapshot, waitName } from '#plan/core/node/snapshot.ts';
import { planFirewall } from '#plan/network/firewall/updates.ts';
import { planResolvConf } from '#plan/network/names/resolv-conf.ts';
import { planTrust } from '#plan/certificates/trust-bundle.ts';

/**
 * Plans all actions that the agent can take now, and lists what is blocked. An action whose key is busy is left out.
 * One that is in backoff after a failure is listed as blocked instead, once for each key. `work`:
 * `localInstancesOf(snapshot)`, if the caller has it.
 */
export function planNode(
  snapshot: NodeSnapshot,
  work: readonly LocalInstance[] = localInstancesOf(snapshot),
): NodePlan {
  const shutdown = snapshot.isShuttingDown ? planShutdown(snapshot, work) : undefined;
  const parts: Steps[] = [
    planTrust(snapshot),
    planIdentity(snapshot),
    planFirewall(snapshot, work),
    planResolvConf(snapshot),
    planNetworks(snapshot, work),
    planMesh(snapshot, work),
    shutdown?.sidecars ?? planSidecars(snapshot),
    ...work.map((instance) => planAmongOthers(snapshot, work, instance)),
    planSecretRemovals(snapshot, work),
    shutdown?.ingress ?? planCaddy(snapshot),
    ...(shutdown ? [] : [planKeepalived(snapshot)]),
  ];
  parts.push(
    planImages(
      snapshot,
      parts.flatMap((part) => part.actions),
    ),
  );

  const plan: NodePlan = { actions: [], blocked: parts.flatMap((part) => part.blocked) };
  const keysInBackoff = new Set<string>();
  for (const action of parts.flatMap((part) => part.actions)) {
    const backoff = snapshot.waits.get(waitName(action));
    if (snapshot.busy.has(action.key)) continue;
    if (!backoff || backoff.remainingMs <= 0) plan.actions.push(action);
    else if (!keysInBackoff.has(action.key)) {
      keysInBackoff.add(action.key);
      plan.blocked.push({
        key: action.key,
        ...explainReason(reasonOfFailure(backoff)),
        retryAt: snapshot.nowMs + backoff.remainingMs,
      });
    }
  }
  return plan;
}

/** Plans the steps of an instance, without a start that must wait for other instances or for its secrets. */
function planAmongOthers(snapshot: NodeSnapshot, all: readonly LocalInstance[], instance: LocalInstance): Steps {
  const steps = afterPreviousWriter(snapshot, all, instance, planInstance(snapshot, instance));
  return withSecrets(snapshot, instance, inBootOrder(snapshot, all, instance, steps));
}

/** Returns the milliseconds until the node needs another plan; undefined if time alone changes nothing. */
export function planAgainInMs(snapshot: NodeSnapshot, work: readonly LocalInstance[]): number | undefined {
  const waitsForStoreAfterBoot = snapshot.isFromLastBoot && snapshot.trustLevel === 'waiting';
  const delaysMs = [
    work.flatMap((instance) => instanceDelaysMs(snapshot, instance)),
    routesDueInMs(snapshot),
    retryDelaysMs(snapshot),
    pollDelaysMs(snapshot),
    certificateDelaysMs(snapshot),
    snapshot.isShuttingDown || waitsForStoreAfterBoot ? rebootAgainMs : undefined,
  ]
    .flat()
    .filter((ms) => ms !== undefined);

  return delaysMs.length === 0 ? undefined : Math.min(...delaysMs);
}

/** Returns the time left on each timer of an instance; undefined for a timer that does not run. */
function instanceDelaysMs(snapshot: NodeSnapshot, instance: LocalInstance): (number | undefined)[] {
  return [
    dueInMs(instance, snapshot.monotonicMs),
    outageDueInMs(snapshot, instance.assignment),
    settlesInMs(instance, snapshot.nowMs),
    databaseDueInMs(instance, snapshot.nowMs),
    // 0 means that the wait for the port is over.
    mainPortDueInMs(instance, snapshot.nowMs) || undefined,
  ];
}

/** Returns the time until each retry of a failed action, and until each restart of a sidecar, Caddy or keepalived. */
function retryDelaysMs({ caddy, keepalived, mesh, monotonicMs, waits }: NodeSnapshot): number[] {
  const delaysMs = [...waits.values()].map(({ remainingMs }) => remainingMs);

  const processes = mesh.processes.known ? [...mesh.processes.value.values()] : [];
  for (const process of [caddy.process, keepalived?.process]) if (process?.known) processes.push(process.value);
  for (const { retryAtMs } of processes) if (retryAtMs !== undefined) delaysMs.push(retryAtMs - monotonicMs);

  return delaysMs.filter((ms) => ms > 0);
}

/** Returns the time until the agent asks the sidecars and Caddy again, if they have not applied a change yet. */
function pollDelaysMs({ caddy, mesh, monotonicMs }: NodeSnapshot): number[] {
  return [mesh.pendingSinceMs, caddy.pendingSinceMs]
    .filter((sinceMs) => sinceMs !== undefined)
    .map((sinceMs) => askAgainInMs(monotonicMs - sinceMs));
}

/** Returns the time until each renewal that is near, and until a node without a valid identity checks for a new one. */
function certificateDelaysMs({ identity, mesh, monotonicMs, nodeId, nowMs }: NodeSnapshot): number[] {
  const delaysMs: number[] = [];
  for (const certificate of [identity?.certificate, ...mesh.certificates.values()]) {
    if (!certificate) continue;
    const replaceInMs = (replaceAtMs(certificate) ?? 0) - monotonicMs;
    const renewInMs = (certificate.renewAt ?? 0) - nowMs;
    delaysMs.push(...[replaceInMs, renewInMs].filter((ms) => ms > 0 && ms < soonMs));
  }

  if (identity && identityProblem(nodeId, identity)) delaysMs.push(joinedAgainMs);
  return delaysMs;
}

/** Later changes are noticed by the agent's regular passes, and timers can't run for months. */
const soonMs = 60_000;

/** How often a node checks whether a wait of its shutdown or its boot is over. */
const rebootAgainMs = 1000;

/** How often a node without a valid certificate checks for a new one. */
const joinedAgainMs = 5000;

/**
 * Returns the pause before asking a new process again. It does not report when it is ready, so the agent asks often at
 * first.
 */
function askAgainInMs(waitedMs: number): number {
  return Math.min(5000, Math.max(50, waitedMs / 8));
}
