import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MTLSPolicy, Run, Service } from '#model/core/generated.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { type OneOff, oneOffJob, oneOffPolicies } from './one-off.ts';

const kept = { image: 'web:1', env: { A: '1' }, volumes: [{ source: 'data', target: '/data' }] };
const web: Service & { run: Run } = {
  name: 'shop-web',
  stack: 'shop',
  aliases: ['www'],
  protocol: 'http',
  ports: { http: 80 },
  extra_ports: [{ port: 81, host_port: 8081 }],
  udp_ports: [53],
  mode: 'global',
  stopped: true,
  routes: [{ host: 'shop.example' }],
  health: { type: 'http' },
  after: ['shop-setup'],
  after_started: ['shop-db'],
  run: {
    ...kept,
    command: ['entry'],
    args: ['serve'],
    host_port: 8080,
    restart_policy: 'on-failure',
    tty: true,
    stdin_open: true,
  },
};
const jobOf = (request: Partial<OneOff>, service = web, image?: string): Service =>
  oneOffJob(service, { id: 'a1', command: [], ...request }, image);

test('the job is valid, has the image, variables and volumes of its service, and none of its ports and names', () => {
  const image = `web@sha256:${'1'.repeat(64)}`;
  const job = jobOf({ command: ['migrate'], env: { B: '2' }, noDeps: true }, web, image);
  assert.deepEqual(job, {
    name: 'shop-web-run-a1',
    stack: 'shop',
    kind: 'job',
    metadata: { 'photoncloud.run_of': 'shop-web' },
    protocol: 'tcp',
    ports: {},
    job: { retries: 0 },
    run: { ...kept, image, env: { A: '1', B: '2' }, command: ['entry'], args: ['migrate'] },
  });
  const waiting = jobOf({}, { ...web, name: `shop-${'a'.repeat(58)}` });
  assert.deepEqual([waiting.after, waiting.after_started], [web.after, web.after_started]);
  for (const service of [job, waiting]) assert.ok(validateRecord('service', service, { unknownFields: 'refuse' }).ok);
});

test('the job is on the external networks of its service, without its names and its address', () => {
  const run = { image: 'web:1', external_networks: [{ name: 'proxy', aliases: ['web'], address: '172.23.0.8' }] };
  assert.deepEqual(jobOf({}, { ...web, run }).run?.external_networks, [{ name: 'proxy' }]);
});

test('an entrypoint replaces the arguments too, and a command replaces the program of a process', () => {
  const process = { ...web, run: { driver: 'process' as const, command: ['serve'], args: ['-v'] } };
  const jobs = [
    jobOf({}),
    jobOf({ entrypoint: ['sh'] }),
    jobOf({ entrypoint: [], command: ['id'] }),
    jobOf({ command: ['id'] }, process),
  ];
  assert.deepEqual(
    jobs.map(({ run }) => [run?.command, run?.args]),
    [
      [['entry'], ['serve']],
      [['sh'], undefined],
      [['id'], undefined],
      [['id'], undefined],
    ],
  );
});

test('the job gets the policies for the calls of its service, also those that deny', () => {
  const policy = (source: string, target: string, access: 'allow' | 'deny'): MTLSPolicy => {
    return { policy_id: target, environment: 'prod', source_service: source, target_service: target, access };
  };
  const all = [
    policy('shop-web', 'db', 'allow'),
    policy('shop-web', 'vault', 'deny'),
    policy('other', 'shop-web', 'allow'),
  ];
  assert.deepEqual(oneOffPolicies(web, jobOf({}), all), [
    { ...policy('shop-web-run-a1', 'db', 'allow'), policy_id: 'shop-web-run-a1-0' },
    { ...policy('shop-web-run-a1', 'vault', 'deny'), policy_id: 'shop-web-run-a1-1' },
  ]);
});

test('the job gets new volumes instead of those of a slot', () => {
  const { run } = jobOf({}, { ...web, run: { ...kept, image_volumes: 'shop_web', volume_paths: ['/data/modules'] } });
  assert.deepEqual(run, { ...kept, volume_paths: ['/data/modules'] });
});

test("a given variable replaces the one in the service's secret", () => {
  const use = {
    name: 'compose.env.shop-web',
    version: '0'.repeat(16),
    variables: { B: '1'.repeat(16), C: '2'.repeat(16) },
  };
  const job = jobOf({ env: { B: '2' } }, { ...web, run: { image: 'web:1', secrets: [use] } });
  assert.deepEqual([job.run?.env, job.run?.secrets], [{ B: '2' }, [{ ...use, variables: { C: '2'.repeat(16) } }]]);
  assert.ok(validateRecord('service', job, { unknownFields: 'refuse' }).ok);
});

test('the job of a service with run.build runs the built image, and builds one only if there is none', () => {
  const id = `sha256:${'1'.repeat(64)}`;
  const service = { ...web, run: { image: 'web:1', build: { script: 'true' } } };
  assert.deepEqual([jobOf({}, service, id).run, jobOf({}, service).run], [{ image: id }, service.run]);
});
