// Simulated probes: the listeners of the simulated machine answer.
import type { Prober } from '#platform/ports.ts';
import type { Life } from './gate.ts';
import type { SimulatedMachine } from './machine.ts';

export function createSimulatedProber(host: SimulatedMachine, life: Life): Prober {
  return {
    probe: async (target) => {
      try {
        return await host.gate.pass(life, 'probe', 'timeout', () => {
          const holder = host.holderOf(target.addr, target.port);
          if (!holder) return { ok: false, reason: 'connection refused' } as const;
          const { instance } = holder;
          if (instance === undefined) return { ok: true } as const;
          const status = target.headers && host.page(instance);
          if (status !== undefined && status >= 500)
            return { ok: false, reason: `GET ${target.path} answered ${status}`, status } as const;
          const healthyAt = host.docker.healthyAt(instance) ?? host.processes.healthyAt(instance) ?? 0;
          if (host.unhealthy.has(instance) || host.clock.now() < healthyAt) {
            return {
              ok: false,
              reason: target.type === 'http' ? `GET ${target.path} answered 503` : 'the app reports NOT_SERVING',
            } as const;
          }
          return { ok: true } as const;
        });
      } catch (error) {
        return { ok: false, reason: (error as Error).message };
      }
    },
    followListeners: () => () => [],
    call: async (target) => {
      try {
        const answer = await host.gate.pass(life, 'probe.call', 'timeout', () => {
          const instance = host.holderOf(target.addr, target.port)?.instance;
          if (instance !== undefined) host.called.push(`${instance} ${target.path}`);
          return instance === undefined ? undefined : host.hook(instance);
        });
        if (!answer) return { ok: false, reason: 'connection refused' };
        if (answer.afterMs > 0) await host.clock.sleep(Math.min(answer.afterMs, target.timeoutMs));
        // An agent that has ended gets no response.
        if (!life.alive) return await new Promise(() => undefined);
        if (answer.afterMs > target.timeoutMs)
          return { ok: false, reason: `no response within ${target.timeoutMs} ms` };
        return answer.status < 400
          ? { ok: true, status: answer.status }
          : { ok: false, reason: `it answered ${answer.status}` };
      } catch (error) {
        return { ok: false, reason: (error as Error).message };
      }
    },
  };
}
