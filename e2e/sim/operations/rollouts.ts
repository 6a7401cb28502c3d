// Operations on rollouts: pause, resume, restart and undo.
import type { Draw, Operation, Scene } from './scene.ts';
import type { Service, ServiceRevision } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { previousRevision } from '#plan/cluster/services/rollback-target.ts';
import { clusterId } from '#e2e/sim/world.ts';

const isPaused = ({ update }: Service): boolean => update?.paused ?? false;

const rolling = ({ operator }: Scene, draw: Draw, paused?: boolean): Service | undefined =>
  draw.of([...operator.services.values()].filter((one) => one.run && (paused === undefined || isPaused(one) === paused)));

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
      const known = [...history.records('revision')].map(({ record }) => record).filter((one) => one.service === service.name);
      const status = history.record('service-status', keyOf(clusterId, 'service-status', service.name));
      const target = previousRevision(service, known.sort(byNumber), status);
      if (!target) return undefined;
      const { restart: _restart, ...rest } = service;
      await operator.put({ ...rest, ...target.spec });
      return `${service.name} to ${target.revision}`;
    },
  },
];

const byNumber = (a: ServiceRevision, b: ServiceRevision): number => (b.number ?? 0) - (a.number ?? 0);

async function resume({ operator }: Scene, service: Service): Promise<void> {
  const { paused: _paused, ...update } = service.update ?? {};
  await operator.put({ ...service, update });
}

export async function resumeAll(scene: Scene): Promise<void> {
  for (const service of [...scene.operator.services.values()].filter(isPaused)) await resume(scene, service);
}
