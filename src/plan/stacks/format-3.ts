// Turns the history that format 3 kept in the record of a stack into Deployment records. Pure.
// Guarantees: each has an outcome, so that no controller carries it out.
import type { DeploymentStatus, Service, Stack } from '#model/core/generated.ts';
import { convertedUid, type KeptDeployment } from '#model/stacks/deployments.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { servicesIn, textsOf } from './deployment-records.ts';
import type { StackState } from './deployments.ts';

/** Returns the listed deployments of a stack, newest first. The latest gets `running` as its services. */
export function convertHistory({ deployments = [], stack }: Stack, running: readonly Service[] = []): KeptDeployment[] {
  const own = running.filter((service) => service.stack === stack && !isOneOff(service));
  return deployments.map((listed, index) => {
    const { changed_specs: _specs, dropped = [], services = [], state, ...kept } = listed;
    const { created_at: at, number } = listed;
    const ids = { stack, number, uid: convertedUid };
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

/** Checks whether no files were converted since format 3, which did not record the replicas that they ask for. */
export function lacksReplicasOfFiles({ lineage }: StackState): boolean {
  const last = lineage.find(
    ({ origin, uid }) => uid === convertedUid || !['scale', 'pull', 'redeploy'].includes(origin.type),
  );
  return last?.uid === convertedUid;
}

/** Returns a state in which an earlier `scale` or `stop` is drift. `fromFiles`: the services of its current files. */
export function withReplicasOfFiles(state: StackState, fromFiles: readonly Service[]): StackState {
  const [current, ...earlier] = state.lineage;
  if (!current) return state;

  const recorded = servicesIn({ ...current.services, ...current.converted });
  const converted = fromFiles.flatMap(({ name, replicas }) => {
    const service = recorded.get(name);
    if (!service) return [];

    const { replicas: _scaled, stopped: _stopped, ...rest } = service;
    return replicas === undefined ? rest : { ...rest, replicas };
  });
  return { ...state, lineage: [{ ...current, converted: textsOf(converted) }, ...earlier] };
}
