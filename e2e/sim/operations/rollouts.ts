// Operations on rollouts: pause, resume, restart and undo, and canaries.
import type { Draw, Operation, Scene } from './scene.ts';
import type { Service, ServiceRevision } from '#model/core/generated.ts';
import { revisionOf } from '#model/apps/revision.ts';
import { keyOf } from '#model/core/keys.ts';
import { withPromotion } from '#plan/apps/rollouts/requested-revision.ts';
import { previousRevision } from '#plan/apps/rollouts/rollback-target.ts';
import { clusterId } from '#e2e/sim/world/world.ts';

const isPaused = ({ update }: Service): boolean => update?.paused ?? false;

const rolling = ({ operator }: Scene, draw: Draw, paused?: boolean): Service | undefined =>
  draw.of(
    [...operator.services.values()].filter(
      (service) => service.run && (paused === undefined || isPaused(service) === paused),
    ),
  );

export const rolloutOperations: readonly Operation[] = [
  {
    name: 'pause',
    weight: 4,
    run: async (scene, draw) => {
      const service = rolling(scene, draw, false);
      if (service) await scene.operator.put({ ...service, update: { ...service.update, paused: true } });
      return service?.name;
    },
  },
  {
    name: 'resume',
    weight: 5,
    run: async (scene, draw) => {
      const service = rolling(scene, draw, true);
      if (service) await resume(scene, service);
      return service?.name;
    },
  },
  {
    name: 'restart',
    weight: 3,
    run: async (scene, draw) => {
      const service = rolling(scene, draw);
      if (service) await scene.operator.put({ ...service, restart: (service.restart ?? 0) + 1 });
      return service?.name;
    },
  },
  {
    name: 'undo',
    weight: 4,
    run: async (scene, draw) => {
      const { history, operator } = scene;
      const service = rolling(scene, draw);
      if (!service) return undefined;
      const known = revisionsOf(scene, service);
      const status = history.record('service-status', keyOf(clusterId, 'service-status', service.name));
      const target = previousRevision(service, known.sort(byNumber), status);
      if (!target) return undefined;
      const { restart: _restart, ...rest } = service;
      const next = { ...rest, ...target.spec };
      await operator.put(next.update?.canary ? withPromotion(next, target.revision, known) : next);
      return `${service.name} to ${target.revision}`;
    },
  },
];

/** Starts a revision with a canary after each rollout, and sometimes promotes one. Returns whether a canary waits. */
export function advanceCanary(scene: Scene, draw: Draw, name: string): boolean {
  const { history, operator } = scene;
  const service = operator.services.get(name);
  const {
    canary,
    revision = '',
    state,
  } = history.record('service-status', keyOf(clusterId, 'service-status', name))?.rollout ?? {};
  if (!service) return false;
  const waits = canary?.ready_at !== undefined;
  if (state === 'complete')
    void operator.put({ ...service, restart: (service.restart ?? 0) + 1, update: { ...service.update, canary: 1 } });
  else if (waits && draw.chance(0.1)) void operator.put(withPromotion(service, revision, revisionsOf(scene, service)));
  return waits;
}

const revisionsOf = ({ history }: Scene, { name }: Service): ServiceRevision[] =>
  [...history.records('revision')].map(({ record }) => record).filter((revision) => revision.service === name);

const byNumber = (a: ServiceRevision, b: ServiceRevision): number => (b.number ?? 0) - (a.number ?? 0);

async function resume({ operator }: Scene, service: Service): Promise<void> {
  const { paused: _paused, ...update } = service.update ?? {};
  await operator.put({ ...service, update });
}

/** Also promotes what the services request, whether or not a controller has seen it. */
export async function resumeAll(scene: Scene): Promise<void> {
  for (const service of [...scene.operator.services.values()].filter(({ update }) => update?.canary))
    await scene.operator.put({
      ...service,
      promoted: { revision: revisionOf(service) ?? '', after_number: 1_000_000 },
    });
  for (const service of [...scene.operator.services.values()].filter(isPaused)) await resume(scene, service);
}
