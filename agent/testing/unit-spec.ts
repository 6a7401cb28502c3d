// A container with the defaults of a service, for tests that change a part of it.
import type { UnitSpec } from '#plan/core/unit.ts';

export function unitSpec(change: Partial<UnitSpec> = {}): UnitSpec {
  return {
    labels: { cluster: 'c', node: 'n', service: 'web', instance: 'web-0', revision: 'r' },
    image: 'app:1',
    env: {},
    volumes: [],
    stopSignal: 'SIGTERM',
    sandbox: { capAdd: [], noNewPrivileges: true, pidsLimit: 64, readOnlyRoot: false },
    ...change,
  };
}
