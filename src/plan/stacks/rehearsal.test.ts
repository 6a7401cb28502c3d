import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMeta, DeploymentStatus, Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import type { Entry } from '#model/store/entry.ts';
import { textsOf } from './deployment-records.ts';
import { evaluateRehearsal, failedRehearsalStaysMs, keepsRehearsal } from './rehearsal.ts';

const stack = 'shop-rehearsal';
const since = timestamp(0);
const tables = { meta: { record: { format: 4 } } as Entry<ClusterMeta> };

const serviceOf = (name: string, image: string, more: Partial<Service> = {}): Service => ({
  name: `${stack}-${name}`,
  stack,
  protocol: 'http',
  ports: { http: 8080 },
  health: { type: 'image' },
  run: { image },
  ...more,
});
const withCheck = { health: { type: 'command', command: ['true'] } } satisfies Partial<Service>;
const jobOf = (name: string, more: Partial<Service> = {}): Service => {
  const { health: _health, ...service } = serviceOf(name, 'app:2', {
    kind: 'job',
    protocol: 'tcp',
    ports: {},
    ...more,
  });
  return service;
};

function deploymentOf(services: Service[], status: Partial<DeploymentStatus> = {}): KeptDeployment {
  const id = { stack, number: 2, uid: 'u' };
  return {
    ...id,
    created_at: since,
    created_by: 'ada',
    roles: [],
    origin: { type: 'files' },
    services: textsOf(services),
    jobs: services.filter(({ kind, schedule }) => kind === 'job' && !schedule).map(({ name }) => name),
    rehearses: true,
    status: { ...id, state: 'succeeded', started_at: since, since, ...status },
  };
}

const database = serviceOf('db', 'postgres:18', withCheck);
const before = deploymentOf([database, serviceOf('web', 'app:1')]);
const verdictOn = (services: Service[], status?: Partial<DeploymentStatus>) =>
  evaluateRehearsal(deploymentOf([database, ...services], status), before, tables);

const cronJob = jobOf('report', { schedule: { cron: '0 0 * * *', paused: true } });
const stopped = serviceOf('api', 'app:2', { ...withCheck, replicas: 0 });

test('a job, a health check and a route each verify a change, and a cron job is named as untested', () => {
  const web = serviceOf('web', 'app:2', { routes: [{ host: 'shop.example' }] });
  assert.deepEqual(verdictOn([jobOf('migrate'), web, serviceOf('api', 'app:2', withCheck), cronJob]), {
    type: 'passed',
    summary: 'the rehearsal has verified migrate, web, api, but nothing has tested report',
  });
});

test('each changed service that runs needs a check of its own', () => {
  const services = [serviceOf('web', 'app:2'), serviceOf('api', 'app:2', withCheck), jobOf('migrate')];
  assert.deepEqual(verdictOn(services), {
    type: 'unchecked',
    why: 'no job, health check or route tests web',
    remedy: 'add a healthcheck to web in the compose file',
  });
});

test('the check of a database verifies only a change of that database', () => {
  const verdictWith = (...services: Service[]) =>
    evaluateRehearsal(deploymentOf([serviceOf('db', 'postgres:18.1', withCheck), ...services]), before, tables);
  assert.deepEqual(verdictWith(serviceOf('web', 'app:1')), {
    type: 'passed',
    summary: 'the rehearsal has verified db',
  });
  assert.partialDeepStrictEqual(verdictWith(serviceOf('web', 'app:2')), { type: 'unchecked' });
  assert.deepEqual(verdictWith(cronJob), {
    type: 'unchecked',
    why: 'a clone does not run report',
    remedy: 'add a job that tests the change',
  });
});

test('a success proves nothing if only unchanged, stopped or scheduled services have checks', () => {
  assert.partialDeepStrictEqual(verdictOn([stopped, cronJob]), { why: 'a clone does not run api, report' });
  assert.equal(verdictOn([serviceOf('web', 'app:1')]).type, 'unchecked');
  assert.equal(evaluateRehearsal(undefined, before, tables).type, 'unchecked');
});

test('a deployment of the clone that is unverified, paused or rolled back does not pass', () => {
  const services = [serviceOf('web', 'app:2', withCheck)];
  const failure = { message: 'it crashes', service: `${stack}-web` };
  assert.equal(verdictOn(services, { unverified: true }).type, 'unchecked');
  assert.equal(verdictOn(services, { state: 'paused' }).type, 'failed');
  assert.deepEqual(verdictOn(services, { state: 'rolled_back', failure }), { type: 'failed', failure });
});

test('a clone stays during its rehearsal and shortly after its failure', () => {
  const clone = { stack, clone: { of: 'shop', is_disposable: true, created_for: 'u' } };
  const keeps = (status: Partial<DeploymentStatus>, nowMs = 0) =>
    keepsRehearsal(clone, deploymentOf([], status), nowMs);
  assert.equal(keeps({ state: 'rehearsing' }, 10 * failedRehearsalStaysMs), true);
  assert.equal(keeps({ state: 'failed' }), true);
  assert.equal(keeps({ state: 'failed' }, failedRehearsalStaysMs), false);
  assert.equal(keeps({ state: 'rolling_out', rehearsed: 'it has passed' }), false);
  assert.equal(keeps({ state: 'cancelled' }), false);
  assert.equal(keepsRehearsal(clone, { ...deploymentOf([], { state: 'rehearsing' }), uid: 'later' }, 0), false);
  assert.equal(keepsRehearsal(clone, undefined, 0), false);
});
