// Says how the latest attempt to deploy a stack has ended, or how far it is. Pure.
import type { DeploymentStatus, ServiceStatus, Stack, StackStatus } from '#model/core/generated.ts';
import { stateName } from '#model/stacks/deployments.ts';
import { convertHistory } from './format-3.ts';

/** The latest deployment of a stack, or a later commit that has not become one, or the last rollout of a single service. */
export interface LatestDeployment {
  /** As in the history of the stack. Of a commit: `fetching`, `building`, `needs approval` or `failed`. */
  state: string;
  /** When it got this state, or when the rollout of a single service began; absent while it is queued. */
  at?: string;
  /** The id of the commit, if it has not become a deployment. */
  commit?: string;
}

const commitStates = { fetching: 'fetching', building: 'building', needs_grant: 'needs approval', failed: 'failed' };

const rolloutStates = {
  progressing: 'rolling out',
  paused: 'paused',
  complete: 'succeeded',
  failed: 'failed',
  rolled_back: 'rolled back',
};

/** Returns the last rollout of a service in the terms of a deployment, which a service outside of a stack lacks. */
export function rolloutAsDeployment({
  since,
  state,
  unverified,
}: NonNullable<ServiceStatus['rollout']>): LatestDeployment {
  return { state: state === 'complete' && unverified ? 'unverified' : rolloutStates[state], at: since };
}

/** Returns undefined if the stack was never deployed. `status`: the one with the highest number. */
export function latestDeploymentOf(
  record: Stack,
  status: DeploymentStatus | undefined,
  attempt: StackStatus['attempt'],
): LatestDeployment | undefined {
  const latest = record.deployments ? convertHistory(record)[0]?.status : status;
  if ((record.deployment ?? 0) > (latest?.number ?? 0)) return { state: stateName(undefined) };

  const deployment = latest && { state: stateName(latest), at: latest.since };
  const git = record.source?.git;
  // A pause leaves the attempt in its last state, in which nothing continues it.
  if (!attempt || attempt.request !== git?.request || git.paused) return deployment;
  if (attempt.state === 'deploying' || attempt.state === 'deployed') return deployment;
  // A deployment says more about its own failure, such as that it has rolled back.
  if (attempt.state === 'failed' && attempt.deployment !== undefined) return deployment;
  return latest && latest.since > attempt.since
    ? deployment
    : { state: commitStates[attempt.state], at: attempt.since, commit: attempt.commit };
}
