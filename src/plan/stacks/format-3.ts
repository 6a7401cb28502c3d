// Turns the history that format 3 kept in the record of a stack into Deployment records. Pure.
// Guarantees: each has an outcome, so that no controller carries it out.
import type { DeploymentStatus, Service, Stack } from '#model/core/generated.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import { isOneOff } from '#plan/jobs/one-off.ts';
import { textsOf } from './deployment-records.ts';

/** Returns the listed deployments of a stack, newest first. The latest gets `running` as its services. */
export function convertHistory({ deployments = [], stack }: Stack, running: readonly Service[] = []): KeptDeployment[] {
  const own = running.filter((service) => service.stack === stack && !isOneOff(service));
  return deployments.map((listed, index) => {
    const { changed_specs: _specs, dropped = [], services = [], state, ...kept } = listed;
    const { created_at: at, number } = listed;
    const ids = { stack, number, uid: 'format-3' };
    const changed = [...services, ...dropped];
    const status: DeploymentStatus = {
      ...ids,
      state: state === 'written' ? 'succeeded' : 'failed',
      started_at: at,
      since: at,
      applied: true,
      // Their environment is encrypted, so any of them may have the address of a database.
      ...(index === 0 && { uses_data: own.map(({ name }) => name) }),
    };

    return {
      ...kept,
      ...ids,
      roles: [],
      services: index === 0 ? textsOf(own) : {},
      ...(status.uses_data && { uses_data: status.uses_data }),
      ...(changed.length > 0 && { changed }),
      ...(number > 1 && { previous: { deployment: number - 1, settings: '{}' } }),
      status,
    };
  });
}
