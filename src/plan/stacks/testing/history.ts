// The deployments of a stack, for tests.
import type { Deployment, DeploymentStatus } from '#model/core/generated.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';

const time = '2026-12-01T00:00:00Z';

/** `status`: null if no controller has begun the deployment. */
type Given = Partial<Deployment> & { status?: Partial<DeploymentStatus> | null };

/**
 * Returns a history of the stack `shop`, newest first, for deployments that are given oldest first. By default, each
 * has other files, changes the service `web`, and has succeeded.
 */
export function historyOf(...all: Given[]): KeptDeployment[] {
  const deployments = all.map(({ status = {}, ...fields }, index): KeptDeployment => {
    const ids = { stack: 'shop', number: index + 1, uid: String(index).padStart(16, '0') };
    return {
      ...ids,
      created_at: time,
      created_by: 'anna',
      roles: [{ role: 'operator' }],
      origin: { type: 'files' },
      services: {},
      changed: ['web'],
      version: String(index),
      ...(index > 0 && { previous: { deployment: index, settings: '{}' } }),
      ...fields,
      ...(status && { status: { ...ids, state: 'succeeded', started_at: time, since: time, ...status } }),
    };
  });
  return deployments.toReversed();
}
