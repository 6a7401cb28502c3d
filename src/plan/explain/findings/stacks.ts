// Findings of stacks: failed takeovers and deployments, and what keeps a stack from following its repository.
import { adviceIn, advise, commandFor } from '#model/core/advice.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { explain } from '#model/explain/reasons.ts';
import { describeStatus, hasOutcome, type KeptDeployment, withStatuses } from '#model/stacks/deployments.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { byId } from '#plan/core/entries.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { followingObstacles } from '#plan/stacks/following.ts';
import { takeoverFailure } from '#plan/stacks/takeover-steps.ts';
import { type IndexedFacts, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, quiet } from './finding.ts';

export function stackFindings(facts: IndexedFacts): ClusterFinding[] {
  return [...takeoverFindings(facts), ...deploymentFindings(facts), ...followingFindings(facts)];
}

/** Finds the takeovers and hand-backs that have failed. Their command may have been interrupted. */
function takeoverFindings({ nowMs, tables }: IndexedFacts): ClusterFinding[] {
  return recordsOf(tables.takeovers).flatMap((takeover) => {
    const { since, stack } = takeover;
    const failure = takeoverFailure(takeover, nowMs);
    return failure ? findingOf(`takeover/${stack}`, failure, { stack, since }) : [];
  });
}

/** Returns the deployments of a stack with their statuses, newest first. */
export function deploymentsOf({ deployments, deploymentStatuses }: ClusterTables, stack: string): KeptDeployment[] {
  return withStatuses(recordsOf(deployments.get(stack)), recordsOf(deploymentStatuses.get(stack)));
}

/** Finds the stacks whose latest deployment has failed, or whose deployment or deletion is only partly done. */
function deploymentFindings({ tables }: IndexedFacts): ClusterFinding[] {
  const services = Map.groupBy(recordsOf(tables.services), ({ stack }) => stack);
  const stacks = new Set([...tables.stacks.keys(), ...tables.deployments.keys()]);
  return [...stacks].flatMap((stack) => {
    const history = deploymentsOf(tables, stack);
    const record = tables.stacks.get(stack)?.record;
    const notWhole = record && whyNotWhole(record, history, services.get(stack) ?? []);
    const findings = latestFailureFindings(stack, history);
    return notWhole ? [...findings, findingOf(`stack/${stack}`, notWhole, { stack })] : findings;
  });
}

/** Finds the failure of the latest deployment. It is quiet: any harm that lasts has a finding of its own. */
function latestFailureFindings(stack: string, [latest]: readonly KeptDeployment[]): ClusterFinding[] {
  if (!latest?.status?.failure) return [];
  const { failure, since } = latest.status;
  const advice = adviceIn(latest.status) ?? adviceOn('deployment_partial', {}, { stack });
  const reason = { reason: 'deployment_failed', message: failure.message, since };
  return [quiet(findingOf(`stack/${stack}`, reason, { stack, advice }))];
}

/**
 * Returns why a stack is not wholly on one deployment: its deletion has left services, a deployment failed halfway, or
 * services that the current deployment has dropped still exist. `history`: newest first.
 */
function whyNotWhole(
  { cancelled: cancelledUpTo = 0, deployment: currentNumber = 0, stack }: Stack,
  history: readonly KeptDeployment[],
  services: readonly Service[],
): ExplainedReason | undefined {
  const names = services.map(({ name }) => name);
  if (cancelledUpTo > 0 && currentNumber <= cancelledUpTo) {
    const remaining = names.filter((name) => history.some((deployment) => Object.hasOwn(deployment.services, name)));
    return remaining.length > 0 ? explain('deletion_partial', { stack, services: remaining }) : undefined;
  }

  const lastApplied = history.find(
    ({ status }) => (status?.applied || status?.partial) && status.number > cancelledUpTo,
  )?.status;
  if (lastApplied?.state === 'failed' && lastApplied.partial) {
    const details = { stack, number: lastApplied.number, problem: describeStatus(lastApplied) };
    return { ...explain('deployment_partial', details), since: lastApplied.since };
  }

  const { dropped = [], status } = history.find((deployment) => deployment.number === currentNumber) ?? {};
  const notPruned = names.filter((name) => dropped.includes(name));
  if (!status || !hasOutcome(status) || status.state === 'succeeded' || notPruned.length === 0) return undefined;
  return { ...explain('prune_pending', { number: currentNumber, services: notPruned }), since: status.since };
}

/** Finds what keeps stacks from running the latest commit of their repository. */
function followingFindings({ all, buildErrors, tables }: IndexedFacts): ClusterFinding[] {
  const statuses = byId(all, 'stack-status');
  return recordsOf(tables.stacks).flatMap(({ source, stack }) => {
    if (!source?.git) return [];
    const status = statuses.get(stack);
    const { notes_version: notes, retry, since } = status?.attempt ?? {};
    return followingObstacles(stack, source.git, status).map((reason) => {
      const attemptHasDetails =
        notes !== undefined && reason.reason !== 'following_paused' && [since, retry?.since].includes(reason.since);
      const output = reason.reason === 'commit_failed' ? buildErrors?.get(stack) : undefined;
      if (!attemptHasDetails) return findingOf(`stack/${stack}`, reason, { stack, output });

      const advice = advise`${adviceOn(reason.reason, {}, reason.details)}. A deployer sees the details: ${commandFor('stackStatus', { stack })}`;
      return findingOf(`stack/${stack}`, reason, { stack, output, advice });
    });
  });
}
