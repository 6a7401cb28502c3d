// Tests revoked certificates of a node, from the record in the store to the certificate that the sidecar serves.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RevokedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { nodeDeleted } from '#plan/certificates/revocation.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { hasJoined } from './node-certificate.ts';
import { type Bed, cluster, configOf, joined, withBed } from '#agent/testing/testbed.ts';

const { data_dir: dataDir } = configOf('node-1');
const certificates = `${dataDir}/mesh/certs`;
const config = `${dataDir}/mtls-agent.d/web.toml`;

/** Fingerprints of the certificates on disk. */
function held(bed: Bed, directory = `${certificates}/web`): string[] {
  return bed.host.files.list(directory).filter((name) => /^[0-9a-f]{64}$/.test(name));
}

async function revoke(bed: Bed, fingerprint: string, change: Partial<RevokedCertificate> = {}): Promise<void> {
  const record: RevokedCertificate = {
    fingerprint_sha256: fingerprint,
    subject: `spiffe://photoncloud/${cluster}/service/web`,
    node_id: 'node-1',
    reason: 'its key was copied',
    revoked_at: timestamp(bed.clock.now()),
    until: '2027-01-01T00:00:00Z',
    ...change,
  };
  await bed.put(keyOf(cluster, 'revoked-certificate', fingerprint), record);
}

async function withWeb(scenario: (bed: Bed, fingerprint: string) => Promise<void>): Promise<void> {
  await withBed(async (bed) => {
    await bed.cluster('node-1');
    await bed.assign('web-0');
    bed.run();
    await bed.untilState('web-0', 'ready');
    const [fingerprint = ''] = held(bed);
    await scenario(bed, fingerprint);
  });
}

test('a revoked certificate is replaced at once, others are kept', () =>
  withWeb(async (bed, fingerprint) => {
    await revoke(bed, 'a'.repeat(64));
    await revoke(bed, 'b'.repeat(64), { node_id: 'node-2' });
    await bed.clock.advance(5000);
    assert.deepEqual(held(bed), [fingerprint]);
    await revoke(bed, fingerprint);
    await bed.clock.advance(1000);
    const [next] = held(bed).filter((name) => name !== fingerprint);
    assert.ok(next);
    await bed.clock.until(() => held(bed).length === 1, 10_000, 'the revoked one to be removed');
    assert.deepEqual(held(bed), [next]);
  }));

test('a revoked certificate that must not be replaced stays in use with a condition, until a replacement is allowed', () =>
  withWeb(async (bed, fingerprint) => {
    await revoke(bed, fingerprint, { reissue: false });
    const reported = async () =>
      (await bed.node()).conditions?.find(({ type }) => type === 'certificate_revoked')?.details;
    await bed.clock.until(async () => (await reported()) !== undefined, 30_000, 'the condition');
    assert.deepEqual(await reported(), { service: 'web', problem: 'its key was copied' });
    await bed.clock.advance(300_000);
    assert.deepEqual(held(bed), [fingerprint]);
    await revoke(bed, fingerprint, { reissue: true });
    await bed.clock.until(() => held(bed).length === 1 && held(bed)[0] !== fingerprint, 10_000, 'another certificate');
    await bed.clock.until(async () => (await reported()) === undefined, 30_000, 'the condition to go');
  }));

test("a job's certificate is kept for its next run, also over a restart; if it is revoked, it is removed with its key", () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    const run = async (id: string): Promise<void> => {
      await bed.assign(id, {
        job: { run_id: 'r', index: 0, attempt: 1 },
        run: { driver: 'docker', image: 'example/app:1' },
      });
      await bed.clock.until(() => bed.host.files.read(config) !== undefined, 60_000, 'it to be served');
      await bed.delete(keyOf(cluster, 'assignment', 'node-1', 'web', id));
      await bed.clock.until(() => bed.host.files.read(config) === undefined, 120_000, 'its end');
    };
    await run('web-0');
    const [fingerprint = ''] = held(bed);
    assert.ok(fingerprint);
    await first.agent.stop(0);
    first.life.end();
    bed.run();
    await run('web-1');
    await bed.clock.advance(60_000);
    assert.deepEqual(held(bed), [fingerprint]);
    await revoke(bed, fingerprint);
    await bed.clock.advance(1000);
    assert.deepEqual(bed.host.files.list(`${certificates}/web`), []);
  }));

test('a revoked node certificate is replaced; if that is forbidden, the node reports that it must join again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    await bed.join();
    bed.run('node-1', joined);
    const own = (): string[] => held(bed, `${dataDir}/identity`);
    const subject = `spiffe://photoncloud/${cluster}/node/node-1`;
    const [first = ''] = own();
    await bed.clock.advance(5000);
    await revoke(bed, first, { subject });
    await bed.clock.until(() => own()[0] !== first, 5000, 'another certificate');
    const [second = ''] = own();
    await revoke(bed, second, { subject, reissue: false });
    const lost = async () => {
      const found = (await bed.node()).conditions?.find(({ type }) => type === 'identity_lost');
      return found && `${found.message}; ${String(found.details?.['advice'])}`;
    };
    await bed.clock.until(async () => (await lost()) !== undefined, 30_000, 'the condition');
    assert.match(
      (await lost()) ?? '',
      /^the certificate of this node is revoked: its key was copied; .*node token create --node node-1/,
    );
    assert.deepEqual(own(), [second]);
  }));

test('a deleted node reports it once with advice and releases its id; its apps keep running until it joins again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const record = await bed.node();
    await bed.join();
    const log = new TestLog();
    const { life, agent } = bed.run('node-1', joined, () => log);
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const { files } = bed.host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir });
    const isJoined = () => hasJoined(configOf('node-1'), files, bed.clock);
    assert.equal(await isJoined(), true);
    const [own = ''] = held(bed, `${dataDir}/identity`);
    const [service = ''] = held(bed);
    const asked = bed.host.gate.counts.get('signer.sign');
    // The agent may learn of the revoked certificates after the deletion of the record.
    await bed.delete(keyOf(cluster, 'node', 'node-1'));
    await bed.clock.advance(100);
    await revoke(bed, service, { reason: nodeDeleted });
    await revoke(bed, own, {
      reason: nodeDeleted,
      reissue: false,
      subject: `spiffe://photoncloud/${cluster}/node/node-1`,
    });
    await bed.clock.until(async () => (await bed.liveness()) === undefined, 1000, 'its place to be free');
    await bed.clock.advance(600_000);
    const reported = log.lines
      .filter(({ level }) => level === 'error' || level === 'warn')
      .map(({ message }) => message);
    assert.equal(reported.length, 1, reported.join('\n'));
    assert.match(
      reported[0] ?? '',
      /^an operator deleted this node; running apps continue\. Stop .*node token create --node node-1/,
    );
    assert.match(agent.unready() ?? '', /no Node record/);
    assert.deepEqual([bed.host.gate.counts.get('signer.sign'), bed.units()], [asked, ['web-0 running']]);
    assert.equal(await isJoined(), 'invalid', 'the line that joins does so');

    await bed.join();
    await bed.put(keyOf(cluster, 'node', 'node-1'), record);
    await bed.clock.until(async () => (await bed.liveness()) !== undefined, 10_000, 'it to be back');
    assert.deepEqual([life.alive, await isJoined()], [true, true]);
    await bed.clock.until(() => agent.unready() === undefined, 10_000, 'it to be at work');
  }));

test('if a Node record is deleted by mistake, the agent soon asks the operator to apply it again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    await bed.join();
    const log = new TestLog();
    bed.run('node-1', joined, () => log);
    await bed.clock.advance(5000);
    await bed.delete(keyOf(cluster, 'node', 'node-1'));
    await bed.clock.advance(1500);
    const last = log.lines.findLast(({ level }) => level !== 'debug');
    assert.match(last?.message ?? '', /no Node record of this node\. Nothing is stopped or removed\. .*apply it again/);
    assert.ok(await bed.liveness());
  }));
