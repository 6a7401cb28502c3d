import assert from 'node:assert/strict';
import { test } from 'node:test';
import { meshModeOf } from '#model/network/defaults.ts';
import { revisionOf } from './revision.ts';
import type { Service } from '#model/core/generated.ts';
import { checkRules } from '#model/validation/rules.ts';

const digest = `sha256:${'a'.repeat(64)}`;

function jobOf(run: object = {}, fields: object = {}): Service {
  const base = { driver: 'wasi', command: ['/opt/report.wasm'], digest, ...run } as const;
  return {
    name: 'report',
    kind: 'job',
    protocol: 'tcp',
    ports: {},
    run: { ...base, command: [...base.command] },
    ...fields,
  };
}

const serviceOf = (run: object = {}, fields: object = {}): Service =>
  jobOf(run, { kind: 'service', ports: { tcp: 80 }, ...fields });

const refused = (job: Service): string[] => checkRules('service', job).map(({ path }) => path);
const at = (...targets: string[]) => ({ volumes: targets.map((target) => ({ source: '/srv/data', target })) });

test('only the module of a service has a sidecar, and another digest is another revision', () => {
  assert.deepEqual(refused(jobOf(at('/data', '/data-2'))), []);
  assert.equal(meshModeOf(jobOf()), 'none');
  assert.deepEqual([refused(serviceOf()), meshModeOf(serviceOf())], [[], 'agent']);
  assert.notEqual(revisionOf(jobOf()), revisionOf(jobOf({ digest: `sha256:${'b'.repeat(64)}` })));
});

test('a module is refused with a field that it cannot honour', () => {
  const cases: [string, Service][] = [
    ['$.mesh_mode', serviceOf({}, { mesh_mode: 'none' })],
    ['$.run.host_port', serviceOf({ host_port: 8080 })],
    ['$.extra_ports[0].host_port', serviceOf({}, { extra_ports: [{ port: 81, host_port: 8081 }] })],
    ['$.run.user', serviceOf({ user: 'www-data' })],
    ['$.health.command', serviceOf({}, { health: { command: ['sh'] } })],
    ['$.run.digest', jobOf({ digest: undefined })],
    ['$.run.digest', jobOf({ driver: 'process' })],
    ['$.run.command[0]', jobOf({ command: ['python/python'] })],
    ['$.ports', jobOf({}, { ports: { tcp: 80 } })],
    ['$.mesh_mode', jobOf({}, { mesh_mode: 'agent' })],
    ['$.run.secrets[0].on_change', jobOf({ secrets: [{ name: 'token', on_change: 'signal' }] })],
    ['$.run.volumes[0].source', jobOf({ volumes: [{ source: 'named', target: '/data' }] })],
    ['$.run.volumes[0].target', jobOf(at('/'))],
    ['$.run.volumes[0].target', jobOf(at('/a:b'))],
    ['$.run.volumes[1].target', jobOf(at('/data', '/data/below'))],
    ['$.run.volumes[0].target', jobOf({ ...at('/run'), secrets: [{ name: 'token' }] })],
  ];
  for (const [path, job] of cases) assert.ok(refused(job).includes(path), JSON.stringify(job));
});
