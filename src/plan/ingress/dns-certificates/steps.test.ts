import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { JobRun } from '#model/core/generated.ts';
import { dayMs } from '#model/core/time.ts';
import {
  certificateFor,
  certificateJobName,
  certificateSecret,
  type DnsCertificate,
} from '#model/ingress/dns-certificates.ts';
import { dnsCertificateFindings } from '#plan/explain/findings/dns-certificates.ts';
import type { IndexedFacts } from '#plan/explain/findings/facts.ts';
import { dashboardSourceOf } from '#plan/ingress/cluster/https.ts';
import { newRun } from '#plan/jobs/run.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { certificateJob, withOrder } from './job.ts';
import { afterRun, type OrderResult, planCertificates, withExpiry, runProblem } from './steps.ts';

const domains = ['*.office.internal'];
const name = certificateJobName('*.office.internal');
const startMs = Date.UTC(2027, 0, 1);
const settings = { name, domains, provider: 'rfc2136', image: 'lego:5', credentials: { name }, placement: undefined };
const job = withOrder(certificateJob(settings), 'request');
const valid = { notBeforeMs: startMs, notAfterMs: startMs + 90 * dayMs };
const secret = certificateSecret(name);
const version = 'a'.repeat(16);

function ordering() {
  const cluster = new ModelCluster();
  cluster.put('service', job);
  const versions = [{ version, created_at: '2027-01-01T00:00:00Z', created_by: 'controller' }];
  cluster.put('secret', { ...secret, versions }, secret.scope, secret.name);
  let recorded: DnsCertificate | undefined;
  const meta = () => cluster.tables.meta?.record ?? assert.fail();
  const record = (result: OrderResult, nowMs: number): void => {
    recorded = afterRun(recorded, { job, run: newRun(name, nowMs, 'abcd') }, result, nowMs);
    cluster.put('cluster', { ...meta(), dns_certificates: [recorded] });
  };
  const stepsAt = (nowMs: number) => planCertificates(meta().cluster_id, cluster.tables, nowMs).map(({ type }) => type);
  const findingsAt = (nowMs: number) =>
    dnsCertificateFindings({ tables: cluster.tables, nowMs } as IndexedFacts).map(
      ({ reason, severity }) => `${severity} ${reason}`,
    );
  return { cluster, findingsAt, meta, record, stepsAt };
}

test('a certificate is renewed after two thirds of its lifetime, and a failed order after a growing pause', () => {
  const { record, stepsAt } = ordering();
  const dueMs = startMs + 60 * dayMs;
  record(valid, startMs);
  assert.deepEqual([stepsAt(dueMs - 1), stepsAt(dueMs)], [[], ['order']]);

  for (const minutes of [15, 30, 60, 120, 120]) {
    record({ problem: 'refused' }, dueMs);
    assert.deepEqual([stepsAt(dueMs + minutes * 60_000 - 1), stepsAt(dueMs + minutes * 60_000)], [[], ['order']]);
  }
  assert.deepEqual(stepsAt(dueMs - dayMs), ['order'], 'the clock was ahead');
});

test('a certificate whose secret is deleted is ordered again at once', () => {
  const { cluster, record, stepsAt } = ordering();
  record(valid, startMs);
  cluster.delete(cluster.key('secret', secret.scope, secret.name));
  assert.deepEqual(stepsAt(startMs), ['order']);
});

test("the problem of a run is lego's last line, without its time and its repeated domain", () => {
  const problemOf = (line: string) => runProblem({ exit_code: 1 } as JobRun, `ordering\n${line}\n`);
  assert.equal(problemOf('[*.a.test] [*.a.test] acme: bad authentication'), '[*.a.test] acme: bad authentication');
  assert.equal(problemOf('2026/12/01 00:00:00 [a.test] acme: refused'), '[a.test] acme: refused');
});

test('a renewal that fails or does not happen is a problem weeks before the expiry', () => {
  const { findingsAt, record } = ordering();
  const onDay = (day: number) => findingsAt(startMs + day * dayMs);
  record(valid, startMs);
  assert.deepEqual(
    [onDay(61), onDay(68), onDay(76)],
    [[], ['warning dns_renewal_late'], ['critical dns_renewal_late']],
  );

  record({ problem: 'refused' }, startMs + 60 * dayMs);
  assert.deepEqual([onDay(60), onDay(76)], [['warning dns_order_failed'], ['critical dns_order_failed']]);
});

test('once it is issued, the covered hosts without a choice of their own use it, and so does the dashboard', () => {
  const { cluster, meta, record } = ordering();
  cluster.addNode('n1', { roles: ['ingress'] });
  const routes = [
    { host: 'a.office.internal' },
    { host: 'b.a.office.internal' },
    { host: 'plain.office.internal', tls: 'off' as const },
    { host: 'own.office.internal', tls: 'internal' as const },
  ];
  cluster.put('service', serviceOf('web', { routes }));
  const table = () => {
    cluster.settle();
    return cluster.tables.ingress.get('n1')?.record;
  };
  const own = { host: 'own.office.internal', tls: 'internal' };
  record({ problem: 'refused' }, startMs);
  assert.deepEqual(table()?.https?.hosts, [own]);

  record(valid, startMs);
  assert.deepEqual(table()?.https?.hosts, [{ host: 'a.office.internal', tls: 'secret', secret }, own]);
  assert.deepEqual(table()?.secrets, [{ ...secret, version }]);

  const host = 'cloud.office.internal';
  cluster.put('cluster', { ...meta(), dashboard_host: host });
  assert.deepEqual(dashboardSourceOf(cluster.tables, host), { host, tls: 'secret', secret });
});

test('while the certificate is expired, public names order their own, and no host returns to HTTP', () => {
  const { cluster, meta, record, stepsAt } = ordering();
  cluster.addNode('n1', { roles: ['ingress'] });
  const hosts = ['*.example.org', 'a.office.internal', 'shop.example.org'];
  cluster.put('service', serviceOf('web', { routes: hosts.map((host) => ({ host })) }));
  record(valid, startMs);
  const [recorded = assert.fail()] = meta().dns_certificates ?? [];
  const issued = { ...(recorded.issued ?? assert.fail()), domains: [...domains, '*.example.org'] };
  cluster.put('cluster', { ...meta(), dns_certificates: [{ ...recorded, issued }] });

  const tlsAt = (nowMs: number) => {
    for (const step of planCertificates(meta().cluster_id, cluster.tables, nowMs)) {
      const marked = step.type === 'mark' && withExpiry(meta().dns_certificates?.[0], step.isExpired);
      if (marked) cluster.put('cluster', { ...meta(), dns_certificates: [marked] });
    }
    assert.ok(!stepsAt(nowMs).includes('mark'));
    cluster.settle();
    return cluster.tables.ingress.get('n1')?.record.https?.hosts.map(({ tls }) => tls);
  };
  assert.deepEqual(tlsAt(valid.notAfterMs - 1), ['secret', 'secret', 'secret']);
  assert.deepEqual(tlsAt(valid.notAfterMs), ['secret', 'secret', 'acme']);
  assert.deepEqual(tlsAt(startMs), ['secret', 'secret', 'secret'], 'the clock was ahead');
});

test('an order replaces the script of a previous release, and keeps the settings of the operator', () => {
  const edited = { ...job, placement: { roles: ['dns'] } };
  const old = { ...edited, run: { ...job.run, command: ['/bin/sh', '-c', 'old'] } };
  assert.deepEqual(withOrder(old, 'request'), edited);
});

test("neither a deployer's job in the stack nor the copy for `run` gets an order", () => {
  const { cluster, record, stepsAt } = ordering();
  record(valid, startMs);
  cluster.put('service', { ...job, name: `${name}-forged`, run: { ...job.run, by_deployer: true } });
  cluster.put('service', { ...job, name: `${name}-run`, metadata: { 'photoncloud.run_of': name } });
  assert.deepEqual(stepsAt(startMs), []);
});

test('of two certificates for a host, the one whose renewal fails is not used', () => {
  const { meta, record } = ordering();
  record(valid, startMs);
  const [issued = assert.fail()] = meta().dns_certificates ?? [];
  record({ problem: 'refused' }, startMs + 60 * dayMs);
  const [failing = assert.fail()] = meta().dns_certificates ?? [];

  const other = { ...issued, job: 'other' };
  assert.equal(certificateFor('a.office.internal', { dns_certificates: [failing, other] }), other);
  assert.equal(certificateFor('a.office.internal', { dns_certificates: [failing] }), failing);
  const expired = withExpiry(other, true) ?? assert.fail();
  assert.equal(certificateFor('a.office.internal', { dns_certificates: [expired, failing] }), failing);
});
