// The API over a real etcd: joining, certificates, records, and hostile input.
import assert from 'node:assert/strict';
import { createHash, generateKeyPairSync, type KeyObject, randomBytes, randomInt, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import type { ClientRequest } from 'node:http';
import { Agent, request as httpsRequest, type RequestOptions } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { connect } from 'node:tls';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { Log, Store } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JoinToken } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { firstRecord } from '#pki/ca/authority-record.ts';
import { type Authorities, createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { fingerprintSha256, readCertificate, readCertificates } from '#pki/x509/certificate.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { findRoot } from '#api/find-root.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey, publicKeyInfo } from '#pki/x509/keys.ts';
import { readPem, writePem } from '#pki/x509/pem.ts';
import { trustAnchors, verifyPeer } from '#pki/verify.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { type Api, type ApiOptions, createApi } from './server.ts';
import { sweep } from '#controller/access/expired-tokens.ts';
import { withTransact } from '#store/overriding.ts';

const clusterId = 'demo';
const dayMs = 86_400_000;
/** With this clock, a limit on requests does not recover, however long a test takes. */
const withoutRefills = { ...systemClock, monotonic: () => 0 };

interface LogLine {
  level: string;
  message: string;
  fields: Record<string, unknown>;
}

function recordingLog(): { log: Log; lines: LogLine[] } {
  const lines: LogLine[] = [];
  const make = (base: object): Log => {
    const write = (level: string) => (fields: object, message: string) =>
      void lines.push({ level, message, fields: { ...base, ...fields } });
    return {
      debug: write('debug'),
      info: write('info'),
      warn: write('warn'),
      error: write('error'),
      child: (fields) => make({ ...base, ...fields }),
    };
  };
  return { log: make({}), lines };
}

interface Answered {
  status: number;
  body: Record<string, unknown>;
}

describe('the API for machines', () => {
  let etcd: RunningEtcd;
  let store: Store;
  let dir: string;
  let authorities: Authorities;
  let caDirectory: CaDirectory;
  let api: Api;
  /** The default caller: node-1, which has joined. */
  let node: { key: string; cert: string };
  const openssl = new OpensslWorkshop();
  const { log, lines } = recordingLog();

  const start = async (extra: Partial<ApiOptions> = {}): Promise<Api> => {
    const audit = openAuditChain({
      store: extra.store ?? store,
      clusterId,
      clock: systemClock,
      name: 'test',
      key: await auditKey(undefined),
    });
    return createApi({
      store,
      clock: systemClock,
      random: seededRandom(randomInt(2 ** 32)),
      log,
      clusterId,
      authorities: caDirectory,
      audit,
      listen: '127.0.0.1:0',
      endpoints: () => etcd.endpoints,
      requestTimeoutMs: patienceMs,
      ...extra,
    });
  };

  const put = async (key: string, value: object): Promise<void> => {
    await store.transact([], [{ type: 'put', key, value: JSON.stringify(value) }]);
  };

  /** Creates a token as `node token create` does; returns the text for the machine. */
  const token = async (fields: Partial<JoinToken> = {}): Promise<string> => {
    const id = randomBytes(5).toString('hex');
    const secret = randomBytes(32).toString('base64url');
    const hash = createHash('sha256').update(secret).digest('hex');
    const from = timestamp(Date.now());
    const to = timestamp(Date.now() + 3_600_000);
    await put(keyOf(clusterId, 'join-token', id), {
      token_id: id,
      hash_sha256: hash,
      created_at: from,
      expires_at: to,
      ...fields,
    });
    return `${id}.${secret}`;
  };

  before(async () => {
    etcd = await startEtcd();
    store = openEtcd({ endpoints: etcd.endpoints });
    dir = await mkdtemp(join(tmpdir(), 'photoncloud-api-'));
    authorities = createAuthorities({ clusterId, now: Date.now() });
    await saveAuthorities(dir, authorities);
    caDirectory = await CaDirectory.open({ caDir: dir, clusterId, clock: systemClock, log });
    await put(keyOf(clusterId, 'cluster'), {
      cluster_id: clusterId,
      environment: 'test',
      created_at: timestamp(Date.now()),
    });
    await put(keyOf(clusterId, 'assignment', 'node-1', 'iam', 'iam-0-a'), {});
    api = await start();
    await waitFor('the record of the CA', async () => (await store.get(keyOf(clusterId, 'ca'))).kv !== undefined);
    const key = generateKey();
    const { body } = await join1({ token: await token(), node_id: 'node-1', csr_pem: createCsr(key.privateKey) });
    node = { key: key.privateKeyPem, cert: String(body['cert_pem']) + String(body['chain_pem']) };
  });

  after(async () => {
    openssl.close();
    await api?.close();
    caDirectory?.close();
    await store?.close();
    await etcd?.stop();
    if (dir) await rm(dir, { recursive: true, force: true });
  });

  const open = (options: RequestOptions = {}): ClientRequest =>
    httpsRequest({
      host: '127.0.0.1',
      port: api.address.port,
      path: '/v1/certificates',
      method: 'POST',
      ca: authorities.root.certPem,
      agent: false,
      ...node,
      ...options,
    });

  const answerOf = (request: ClientRequest): Promise<Answered> =>
    new Promise((resolve, reject) => {
      request.on('error', reject);
      request.on('response', (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (chunk: string) => {
          text += chunk;
        });
        response.on('end', () =>
          resolve({
            status: response.statusCode ?? 0,
            body: text === '' ? {} : (JSON.parse(text) as Record<string, unknown>),
          }),
        );
        response.on('error', reject);
      });
    });

  const ask = (body: unknown, options: RequestOptions = {}): Promise<Answered> => {
    const request = open(options);
    const answer = answerOf(request);
    request.end(typeof body === 'string' || body instanceof Uint8Array ? body : JSON.stringify(body));
    return answer;
  };

  const nobody = { key: undefined, cert: undefined };
  const join1 = (fields: object, options: RequestOptions = {}): Promise<Answered> =>
    ask(
      { machine_id: 'm-1', hostname: 'host-1', csr_pem: csr(), ...fields },
      { path: '/v1/join', ...nobody, ...options },
    );
  const csr = (): string => createCsr(generateKey().privateKey);
  const asking = (...extensions: string[]) => ({ csr_pem: openssl.request({ extensions }) });
  const nodeAsk = () => ({ csr_pem: csr(), in_use_sha256: fingerprintSha256(node.cert) });
  const serviceAsk = () => ({ service: 'iam', csr_pem: csr() });

  const stillServes = async (): Promise<void> => {
    const answer = await ask(serviceAsk());
    assert.equal(answer.status, 200, JSON.stringify(answer.body));
  };

  const recordAt = async (key: string): Promise<Record<string, unknown>> => {
    const { kv } = await store.get(key);
    assert.ok(kv, `nothing at ${key}`);
    const parsed = parseEntry(clusterId, kv);
    assert.ok(parsed?.ok, `invalid record at ${key}: ${kv.value}`);
    return parsed.entry.record as unknown as Record<string, unknown>;
  };

  const acts = async (): Promise<Record<string, unknown>[]> => {
    const { kvs } = await store.list(prefixOf(clusterId, 'audit-record'));
    return kvs.map(({ value }) => JSON.parse(value) as Record<string, unknown>);
  };

  describe('joining', () => {
    test("a token admits a machine: it gets its certificate, node id, trusted roots and the store's endpoints; everything is recorded", async () => {
      const key = generateKey();
      const shown = await token({ roles: ['worker'], labels: { zone: 'a' } });
      const capacity = { cpu_millicores: 4000, memory_bytes: 1 << 30 };
      const { status, body } = await join1({
        token: shown,
        hostname: 'Host_7',
        capacity,
        csr_pem: createCsr(key.privateKey),
      });
      assert.equal(status, 200, JSON.stringify(body));
      assert.equal(body['node_id'], 'host-7');
      assert.deepEqual(
        [body['cluster_id'], body['environment'], body['endpoints']],
        [clusterId, 'test', etcd.endpoints],
      );
      const verdict = verifyPeer(
        [...readCertificates(String(body['cert_pem'])), ...readCertificates(String(body['chain_pem']))],
        {
          anchors: trustAnchors(String(body['bundle_pem'])),
          clusterId,
          expect: { kind: 'node', name: 'host-7' },
          now: Date.now(),
          revoked: new Set(),
        },
      );
      assert.ok(verdict.ok, JSON.stringify(verdict));
      assert.ok(new X509Certificate(String(body['cert_pem'])).checkPrivateKey(key.privateKey));
      const { state, roles, labels, machine_id, ip } = await recordAt(keyOf(clusterId, 'node', 'host-7'));
      assert.deepEqual(
        { state, roles, labels, machine_id, ip },
        { state: 'provisioning', roles: ['worker'], labels: { zone: 'a' }, machine_id: 'm-1', ip: '127.0.0.1' },
      );
      const binding = await recordAt(keyOf(clusterId, 'node-certificate', 'host-7'));
      assert.equal(binding['fingerprint_sha256'], fingerprintSha256(String(body['cert_pem'])));
      const act = (await acts()).find(({ subject }) => subject === binding['subject']);
      assert.deepEqual(
        [act?.['action'], act?.['actor'], act?.['result']],
        ['node_joined', `token/${shown.split('.')[0]}`, 'done'],
      );
    });

    test('after a lost response, the machine can ask again with the same key; a replayed request, another machine and a used token are refused', async () => {
      const { privateKey } = generateKey();
      const asked = { token: await token(), node_id: 'node-2', csr_pem: createCsr(privateKey) };
      assert.equal((await join1(asked)).status, 200);
      assert.equal((await join1(asked)).status, 403, 'a replay');
      assert.equal((await join1({ ...asked, csr_pem: createCsr(privateKey) })).status, 200, 'the machine itself');
      const other = await join1({ ...asked, machine_id: 'm-2', csr_pem: csr() });
      assert.deepEqual([other.status, other.body['code']], [403, 'api_denied']);
    });

    test('a deleted machine cannot join again with its old token, not even if another one has its id', async () => {
      const { privateKey } = generateKey();
      const asked = () => ({ token: shown, node_id: 'node-5', csr_pem: createCsr(privateKey) });
      const shown = await token();
      assert.equal((await join1(asked())).status, 200);
      for (const kind of ['node-certificate', 'node'] as const)
        await store.transact([], [{ type: 'delete', key: keyOf(clusterId, kind, 'node-5') }]);
      assert.equal((await join1(asked())).status, 403);
      assert.equal((await join1({ token: await token(), node_id: 'node-5', machine_id: 'm-5' })).status, 200);
      assert.equal((await join1(asked())).status, 403);
    });

    test('the caller of a valid token gets advice if the node id is in use', async () => {
      const odd = await join1({ token: await token(), node_id: 'Node_1' });
      assert.deepEqual([odd.status, odd.body['message']], [400, 'node_id is invalid']);
      assert.match(String(odd.body['next']), /lower-case letters and digits/);
      const taken = await join1({ token: await token(), node_id: 'node-1', machine_id: 'm-9' });
      assert.deepEqual([taken.status, taken.body['code']], [409, 'identity_taken']);
      assert.match(String(taken.body['next']), /node token create --node node-1 --replace/);
      const key = keyOf(clusterId, 'node-certificate', 'node-2');
      const { fingerprint_sha256: previous } = await recordAt(key);
      const replaced = await join1({ token: await token({ node_id: 'node-2', replace: true }), machine_id: 'm-9' });
      assert.equal(replaced.status, 200, JSON.stringify(replaced.body));
      const revoked = await recordAt(keyOf(clusterId, 'revoked-certificate', String(previous)));
      assert.deepEqual(
        [revoked['reason'], revoked['reissue']],
        ['replaced', false],
        "the previous machine's certificates are revoked",
      );
    });

    test('a declared node stays as declared, and only the named machine can join as it', async () => {
      const declared = { node_id: 'db-1', ip: '10.0.0.9', roles: ['db'], labels: { disk: 'fast' } };
      await put(keyOf(clusterId, 'node', 'db-1'), declared);
      assert.equal((await join1({ token: await token(), node_id: 'db-1' })).status, 409);
      assert.equal((await join1({ token: await token({ node_id: 'db-1' }) })).status, 200);
      assert.deepEqual(await recordAt(keyOf(clusterId, 'node', 'db-1')), { ...declared, state: 'provisioning' });
    });

    test('of 50 machines with one token for 10, exactly 10 join', async () => {
      const shown = await token({ uses: 10 });
      const answers = await Promise.all(
        Array.from({ length: 50 }, (_, at) => join1({ token: shown, node_id: `many-${at}`, machine_id: `many-${at}` })),
      );
      assert.equal(answers.filter(({ status }) => status === 200).length, 10);
      assert.equal(
        (await recordAt(keyOf(clusterId, 'join-token', shown.split('.')[0] ?? '')))['used']?.constructor,
        Array,
      );
    });

    test('without a token a machine waits for an operator, and is identified by its key', async () => {
      const { privateKey } = generateKey();
      const asks = () => join1({ machine_id: 'm-wait', csr_pem: createCsr(privateKey) });
      const waiting = await asks();
      assert.equal(waiting.status, 202);
      const fingerprint = createHash('sha256').update(publicKeyInfo(privateKey)).digest('hex');
      assert.equal(waiting.body['key_sha256'], fingerprint);
      const key = keyOf(clusterId, 'waiting-machine', 'm-wait');
      const record = await recordAt(key);
      assert.equal(record['key_sha256'], fingerprint);
      const { revision } = await store.get(key);
      assert.equal((await asks()).status, 202);
      assert.equal((await store.get(key)).revision, revision, 'waiting writes nothing');
      const approved = {
        ...record,
        decision: 'approved',
        decided_at: timestamp(Date.now()),
        decided_by: 'me@ops',
        node_id: 'node-7',
      };
      await put(key, approved);
      assert.equal((await join1({ machine_id: 'm-wait' })).status, 403, 'another key');
      const joined = await asks();
      assert.deepEqual([joined.status, joined.body['node_id']], [200, 'node-7'], JSON.stringify(joined.body));
      await put(key, { ...record, decision: 'rejected' });
      assert.equal((await asks()).status, 403);
      assert.equal((await join1({ machine_id: 'm-wait' })).status, 202, 'a reinstalled machine');
      assert.equal((await asks()).status, 403, 'another machine has its place');
    });

    test('one address cannot fill the waiting list; a machine without a place keeps waiting', async () => {
      const own = await start();
      const agent = new Agent({ keepAlive: true, maxSockets: 8 });
      const options = { port: own.address.port, agent };
      const asks = (at: number, localAddress: string) =>
        join1({ machine_id: `crowd-${at}` }, { ...options, localAddress });
      const listed = async () =>
        (await store.list(prefixOf(clusterId, 'waiting-machine'))).kvs.filter(({ key }) => key.includes('crowd-'))
          .length;
      try {
        const answers = await Promise.all(Array.from({ length: 130 }, (_, at) => asks(at, '127.0.0.1')));
        assert.ok(answers.every(({ status }) => status === 202));
        assert.equal(await listed(), 100);
        assert.equal((await asks(200, '127.0.0.2')).status, 202);
        assert.equal(await listed(), 101);
      } finally {
        agent.destroy();
        await own.close();
      }
    });

    test('wrong tokens: always 401 with the same response, then limited, and all recorded in the audit log', async () => {
      const other = await start({ clock: withoutRefills });
      const options = { port: other.address.port };
      const shown = await token();
      const [id = '', secret = ''] = shown.split('.');
      const wrong = [
        `${shown}x`,
        shown.slice(0, -1),
        id,
        `${id}.`,
        `.${secret}`,
        `0000000000.${secret}`,
        `../${id}.${secret}`,
        `${id}.${secret}.`,
      ];
      for (const input of wrong) {
        const { status, body } = await join1({ token: input }, options);
        assert.deepEqual([status, body['code'], body['message']], [401, 'api_denied', 'denied'], input);
      }
      const seen = lines.length;
      const many = await Promise.all(Array.from({ length: 60 }, () => join1({ token: 'aaaaaaaaaa.wrong' }, options)));
      assert.ok(many.some(({ status }) => status === 429));
      assert.ok(lines.length - seen < 40, 'a flood does not fill the log');
      await other.close();
      const refused = (await acts()).filter(
        ({ action, reason }) => action === 'token_refused' && reason === 'wrong_token',
      );
      assert.equal(
        refused.reduce((sum, { count }) => sum + Number(count ?? 1), 0),
        wrong.length + many.length,
      );
    });

    test('the audit records an expired token with the right secret; a caller that only reads the root is not logged', async () => {
      const other = await start();
      const seen = lines.length;
      await findRoot(`https://127.0.0.1:${other.address.port}`, [fingerprintSha256(authorities.root.certPem)]);
      const late = await token({ expires_at: timestamp(Date.now() - 1) });
      assert.equal((await join1({ token: late }, { port: other.address.port })).status, 403);
      await other.close();
      assert.deepEqual(
        lines.slice(seen).filter(({ message }) => message === 'dropped an API connection'),
        [],
      );
      assert.ok((await acts()).some(({ action, reason }) => action === 'token_refused' && reason === 'token_expired'));
    });

    test('tokens and machines that expired long ago are removed, others stay', async () => {
      const jumped = { ...systemClock, now: () => Date.now() + 8 * dayMs };
      const later = { ...jumped, trustedNow: jumped.now };
      const swept = (clock: typeof systemClock) => sweep({ store, clock, random: seededRandom(1), log, clusterId });
      const keep = await token({ expires_at: timestamp(Date.now() + 30 * dayMs) });
      const old = await token();
      assert.equal(await swept(systemClock), 0);
      assert.equal(await swept(jumped), 0);
      assert.ok((await swept(later)) >= 2);
      const at = (shown: string) => store.get(keyOf(clusterId, 'join-token', shown.split('.')[0] ?? ''));
      assert.deepEqual([(await at(keep)).kv !== undefined, (await at(old)).kv], [true, undefined]);
      assert.equal((await store.list(prefixOf(clusterId, 'waiting-machine'))).kvs.length, 0);
    });

    test('the API presents the root, so that a machine can find it before it sends anything', async () => {
      const socket = connect({ host: '127.0.0.1', port: api.address.port, rejectUnauthorized: false });
      await new Promise((resolve) => socket.once('secureConnect', resolve));
      const shown: string[] = [];
      for (let at = socket.getPeerX509Certificate(); at; at = at.issuerCertificate)
        shown.push(fingerprintSha256(at.raw));
      socket.destroy();
      assert.equal(shown.at(-1), fingerprintSha256(authorities.root.certPem));
    });
  });

  test('a service with an assignment gets its certificate, which is recorded; the previous one stays on record', async () => {
    const key = keyOf(clusterId, 'issued-certificate', 'iam', 'node-1');
    const first = await ask(serviceAsk());
    assert.equal(first.status, 200);
    const { status, body } = await ask(serviceAsk());
    assert.equal(status, 200);
    const fingerprint = fingerprintSha256(String(body['cert_pem']));
    const issued = await recordAt(key);
    const facts = readCertificate(readCertificates(String(body['cert_pem']))[0] ?? new Uint8Array());
    assert.deepEqual([issued['fingerprint_sha256'], issued['serial']], [fingerprint, facts.serial]);
    assert.equal(issued['expires_at'], timestamp(facts.notAfter));
    assert.equal(facts.notAfter - Date.now() > 89 * dayMs, true);
    const previous = issued['previous'] as { fingerprint_sha256: string }[];
    assert.ok(previous.some(({ fingerprint_sha256: of }) => of === fingerprintSha256(String(first.body['cert_pem']))));
    await waitFor(
      'the new certificate',
      async () =>
        (await recordAt(keyOf(clusterId, 'service-certificate', 'iam')))['fingerprint_sha256'] === fingerprint,
    );
    assert.equal(lines.find((line) => line.fields['fingerprint_sha256'] === fingerprint)?.level, 'info');
  });

  test('if a holder requests more and more certificates, the oldest are revoked', async () => {
    await put(keyOf(clusterId, 'assignment', 'node-1', 'greedy', 'greedy-0-a'), {});
    const { body } = await ask({ ...serviceAsk(), service: 'greedy' });
    for (let at = 0; at < 16; at++) assert.equal((await ask({ ...serviceAsk(), service: 'greedy' })).status, 200);
    const revoked = await recordAt(
      keyOf(clusterId, 'revoked-certificate', fingerprintSha256(String(body['cert_pem']))),
    );
    assert.match(String(revoked['reason']), /superseded/);
  });

  test('a holder of many certificates gets another one if the oldest is already revoked', async () => {
    await put(keyOf(clusterId, 'assignment', 'node-1', 'renewed', 'renewed-0-a'), {});
    const asks = () => ask({ ...serviceAsk(), service: 'renewed' });
    const { fingerprint_sha256, expires_at } = await asks().then(() =>
      recordAt(keyOf(clusterId, 'issued-certificate', 'renewed', 'node-1')),
    );
    const record = {
      fingerprint_sha256,
      subject: 'spiffe://photoncloud/demo/service/renewed',
      reason: 'renewed',
      until: expires_at,
    };
    await put(keyOf(clusterId, 'revoked-certificate', String(fingerprint_sha256)), {
      ...record,
      revoked_at: timestamp(Date.now() + dayMs),
    });
    for (let at = 0; at < 16; at++) assert.equal((await asks()).status, 200);
  });

  test('a node renews its own certificate; the store contains only ids and fingerprints', async () => {
    const { status, body } = await ask(nodeAsk());
    assert.equal(status, 200);
    const binding = await recordAt(keyOf(clusterId, 'node-certificate', 'node-1'));
    assert.equal(binding['subject'], 'spiffe://photoncloud/demo/node/node-1');
    assert.equal(binding['fingerprint_sha256'], fingerprintSha256(String(body['cert_pem'])));
    const ca = await recordAt(keyOf(clusterId, 'ca'));
    const states = (ca['authorities'] as Record<string, unknown>[]).map(({ ca_id, state }) => [ca_id, state]);
    assert.deepEqual(states, [
      [authorities.root.caId, 'published'],
      [authorities.issuing.caId, 'signing'],
    ]);
    const { kvs } = await store.list('');
    for (const { key, value } of kvs) assert.doesNotMatch(value, /BEGIN|PRIVATE|MII/, key);
  });

  test('unknown fields of a later version are kept when a record is written again', async () => {
    const key = keyOf(clusterId, 'issued-certificate', 'iam', 'node-1');
    await ask(serviceAsk());
    await put(key, { ...(await recordAt(key)), note: 'kept' });
    await ask(serviceAsk());
    assert.equal((await recordAt(key))['note'], 'kept');
  });

  test("public requests: health and trusted roots; for nodes only: the cluster's addresses", async () => {
    assert.deepEqual(await ask('', { method: 'GET', path: '/v1/health', ...nobody }), {
      status: 200,
      body: { status: 'ok' },
    });
    const { body } = await ask('', { method: 'GET', path: '/v1/ca', ...nobody });
    assert.equal(fingerprintSha256(String(body['bundle_pem'])), fingerprintSha256(authorities.root.certPem));
    assert.equal((await ask('', { method: 'GET', path: '/v1/cluster', ...nobody })).status, 401);
    const facts = await ask('', { method: 'GET', path: '/v1/cluster' });
    assert.deepEqual(facts.body['controllers'], [`https://127.0.0.1:${api.address.port}`]);
    assert.equal((await ask('', { method: 'GET' })).status, 404);
    assert.equal((await ask(nodeAsk(), { path: '/v1/certificates/../health' })).status, 404);
  });

  const leaf = (by: Authorities, kind: 'node' | 'service', name: string, lifetimeMs = dayMs, aheadMs = 0) => {
    const key = generateKey();
    const { certPem, fingerprintSha256: fingerprint } = issueLeaf(by.issuing, {
      identity: { clusterId, kind, name },
      publicKey: key.privateKey,
      now: Date.now() + aheadMs,
      lifetimeMs,
    });
    return { key: key.privateKeyPem, cert: certPem + by.issuing.certPem, fingerprint };
  };

  describe('callers without a valid node certificate', () => {
    test('a caller without a certificate, or with one of a service, another CA or an unknown node, is refused', async () => {
      const stranger = createAuthorities({ clusterId, now: Date.now() });
      const own = await start();
      const options = { port: own.address.port };
      for (const who of [nobody, leaf(authorities, 'service', 'iam'), leaf(stranger, 'node', 'node-1')])
        assert.equal((await ask(serviceAsk(), { ...options, ...who })).status, 401);
      assert.equal((await ask(nodeAsk(), { ...options, ...leaf(authorities, 'node', 'node-99') })).status, 403);
      await own.close();
    });

    test('a revoked certificate is refused within a second; it can be replaced once, unless an operator forbade it', async () => {
      const revoke = async (who: ReturnType<typeof leaf>, fields: object = {}): Promise<void> => {
        const at = timestamp(Date.now());
        const subject = 'spiffe://photoncloud/demo/node/node-1';
        const record = {
          fingerprint_sha256: who.fingerprint,
          subject,
          reason: 'lost',
          revoked_at: at,
          until: timestamp(Date.now() + dayMs),
        };
        await put(keyOf(clusterId, 'revoked-certificate', who.fingerprint), { ...record, ...fields });
      };
      const lost = leaf(authorities, 'node', 'node-1');
      const barred = leaf(authorities, 'node', 'node-1');
      assert.equal((await ask(serviceAsk(), lost)).status, 200);
      await revoke(lost);
      await revoke(barred, { reissue: false });
      await waitFor('its refusal', async () => (await ask(serviceAsk(), lost)).status === 401);
      const { status, body } = await ask(nodeAsk(), barred);
      assert.deepEqual([status, body['code']], [401, 'identity_revoked'], 'the owner learns that it must join again');
      assert.match(String(body['next']), /node token create --node node-1 --replace/);
      assert.equal((await ask(nodeAsk(), lost)).status, 200, 'the owner gets another certificate');
      await waitFor('the refusal', async () => (await ask(nodeAsk(), lost)).status === 401);
    });

    test('a certificate of a retired CA is refused, also on an open connection', async () => {
      const retired = createAuthorities({ clusterId, now: Date.now() - dayMs });
      await saveAuthorities(dir, retired);
      const record = firstRecord([retired, authorities], authorities.issuing.caId, Date.now());
      const own = await CaDirectory.open({ caDir: dir, clusterId, clock: systemClock, log });
      const key = keyOf(clusterId, 'ca');
      const before = await recordAt(key);
      await put(key, record);
      const controller = await start({ authorities: own });
      const agent = new Agent({ keepAlive: true, maxSockets: 1 });
      const who = { ...leaf(retired, 'node', 'node-1'), port: controller.address.port };
      try {
        await waitFor('its admission', async () => (await ask(nodeAsk(), { ...who, agent })).status === 200);
        const isRetired = ({ ca_id: id }: { ca_id: string }) => id === retired.root.caId;
        await put(key, {
          authorities: record.authorities.map((authority) =>
            isRetired(authority) ? { ...authority, state: 'retired' } : authority,
          ),
        });
        await waitFor('its refusal', async () => (await ask(nodeAsk(), { ...who, agent })).status === 401);
        assert.equal((await ask(nodeAsk(), who)).status, 401, 'a new connection');
      } finally {
        agent.destroy();
        await controller.close();
        own.close();
        await put(key, before);
        await rm(join(dir, retired.issuing.caId), { recursive: true });
      }
    });

    test('a node that is revoked during its request gets nothing, nor does a service that is barred meanwhile', async () => {
      const who = leaf(authorities, 'node', 'node-1');
      const revoke = async (fingerprint: string, subject: string): Promise<void> => {
        const times = { revoked_at: timestamp(Date.now()), until: timestamp(Date.now() + dayMs) };
        const record = {
          fingerprint_sha256: fingerprint,
          subject: `spiffe://photoncloud/demo/${subject}`,
          reason: 'stolen',
          ...times,
        };
        await put(keyOf(clusterId, 'revoked-certificate', fingerprint), {
          ...record,
          node_id: 'node-1',
          reissue: false,
        });
      };
      // A controller with outdated records, as if the request had been checked before the revocation.
      const deaf = await start({
        store: { ...bound(store), watch: (prefix, from, handlers) => store.watch(`${prefix}none`, from, handlers) },
      });
      const options = { ...who, port: deaf.address.port };
      try {
        assert.equal((await ask(serviceAsk(), options)).status, 200);
        const latest = String(
          (await recordAt(keyOf(clusterId, 'issued-certificate', 'iam', 'node-1')))['fingerprint_sha256'],
        );
        await revoke(latest, 'service/iam');
        assert.equal((await ask(serviceAsk(), options)).status, 403, 'the service');
        await store.transact([], [{ type: 'delete', key: keyOf(clusterId, 'revoked-certificate', latest) }]);
        await revoke(who.fingerprint, 'node/node-1');
        assert.equal((await ask(nodeAsk(), options)).status, 403, 'the node');
        assert.equal((await ask(serviceAsk(), options)).status, 403, 'the node, for a service');
      } finally {
        await deaf.close();
      }
    });

    test('a service that was barred on a node gets no certificate there', async () => {
      await put(keyOf(clusterId, 'assignment', 'node-1', 'barred', 'barred-0-a'), {});
      const { body } = await ask({ ...serviceAsk(), service: 'barred' });
      const fingerprint = fingerprintSha256(String(body['cert_pem']));
      const at = timestamp(Date.now());
      const subject = 'spiffe://photoncloud/demo/service/barred';
      const record = {
        fingerprint_sha256: fingerprint,
        subject,
        node_id: 'node-1',
        reason: 'broken into',
        revoked_at: at,
        until: at,
        reissue: false,
      };
      await put(keyOf(clusterId, 'revoked-certificate', fingerprint), record);
      await waitFor('its refusal', async () => (await ask({ ...serviceAsk(), service: 'barred' })).status === 403);
    });
  });

  test('refused handshakes that a node reports appear in the audit log', async () => {
    const own = await start();
    const refusals = [
      { service: 'iam', peer: 'spiffe://photoncloud/demo/service/x', reason: 'policy_refuses_mtls', count: 7 },
    ];
    const target = { path: '/v1/refusals', port: own.address.port };
    assert.equal((await ask({ refusals }, target)).status, 204);
    assert.equal((await ask({ refusals: [{ service: 'iam' }] }, target)).status, 400);
    await own.close();
    const act = (await acts()).find(({ action }) => action === 'handshakes_refused');
    assert.deepEqual([act?.['count'], act?.['reason'], act?.['actor']], [7, 'policy_refuses_mtls', refusals[0]?.peer]);
  });

  const refusals: [name: string, status: number, code: string, make: () => unknown][] = [
    ['a service without an assignment there', 403, 'api_denied', () => ({ ...serviceAsk(), service: 'billing' })],
    ['a prefix of a service', 403, 'api_denied', () => ({ ...serviceAsk(), service: 'ia' })],
    ['a service name with a path', 400, 'invalid_argument', () => ({ ...serviceAsk(), service: '../iam' })],
    ['a service with a slash', 400, 'invalid_argument', () => ({ ...serviceAsk(), service: 'iam/iam-0-a' })],
    ['a service with a dot', 400, 'invalid_argument', () => ({ ...serviceAsk(), service: 'iam.x' })],
    ['an empty service', 400, 'invalid_argument', () => ({ ...serviceAsk(), service: '' })],
    ['another node', 400, 'invalid_argument', () => ({ ...nodeAsk(), node_id: 'node-2' })],
    ['an unknown field', 400, 'invalid_argument', () => ({ ...nodeAsk(), lifetime_s: 1e9 })],
    ['a __proto__ key', 400, 'invalid_argument', () => `{"__proto__": {"service": "iam"}, "csr_pem": ""}`],
    ['invalid JSON', 400, 'invalid_argument', () => '{"kind": '],
    ['a list', 400, 'invalid_argument', () => []],
    ['null', 400, 'invalid_argument', () => 'null'],
    ['endless nesting', 400, 'invalid_argument', () => '['.repeat(16_000)],
    ['invalid UTF-8', 400, 'invalid_argument', () => Buffer.from([0x22, 0xff, 0x22])],
    ['numbers instead of strings', 400, 'invalid_argument', () => ({ service: 1, csr_pem: 2 })],
    ['no certificate request', 400, 'certificate_invalid', () => ({ csr_pem: '' })],
    ['a key instead of the request', 400, 'certificate_invalid', () => ({ csr_pem: generateKey().privateKeyPem })],
    ['two requests', 400, 'certificate_invalid', () => ({ csr_pem: csr() + csr() })],
    ['a request over the limit', 413, 'too_large', () => ({ csr_pem: `${csr()}${'\n'.repeat(5000)}` })],
    ['a body over the limit', 413, 'too_large', () => ({ csr_pem: 'A'.repeat(20_000) })],
    ['another curve', 400, 'certificate_invalid', () => ({ csr_pem: createCsr(ecKey('secp384r1')) })],
    ['an RSA key', 400, 'certificate_invalid', () => ({ csr_pem: openssl.request({ key: 'rsa' }) })],
    ['a request for a CA certificate', 400, 'certificate_invalid', () => asking('basicConstraints = critical,CA:true')],
    [
      'the name of another service',
      403,
      'api_denied',
      () => asking('subjectAltName = URI:spiffe://photoncloud/demo/service/billing'),
    ],
    [
      'its own name and another',
      403,
      'api_denied',
      () => asking('subjectAltName = URI:spiffe://photoncloud/demo/node/node-1,DNS:example.com'),
    ],
    ['an extension twice', 400, 'certificate_invalid', () => asking('2.5.29.17 = ASN1:NULL', 'subjectAltName = DNS:a')],
    ['a signature of another key', 400, 'certificate_invalid', () => ({ csr_pem: resigned() })],
    ['bytes after the request', 400, 'certificate_invalid', () => ({ csr_pem: withTrailingByte(csr()) })],
  ];
  for (const [name, status, code, make] of refusals) {
    test(`refused: ${name}`, async () => {
      const seen = lines.length;
      const at = prefixOf(clusterId, 'issued-certificate', 'iam');
      const before = (await store.list(at)).kvs;
      const answer = await ask(make());
      assert.deepEqual([answer.status, answer.body['code']], [status, code], JSON.stringify(answer.body));
      const logged = lines.slice(seen).find((line) => line.fields['request_id'] === answer.body['request_id']);
      assert.equal(logged?.level, 'warn');
      assert.equal(logged?.fields['reason'], code);
      assert.deepEqual((await store.list(at)).kvs, before, 'nothing is issued');
      if (code === 'api_denied') assert.doesNotMatch(String(answer.body['message']), /node-|iam|billing|assignment/);
    });
  }

  test('an endless body is limited by size and by time', async () => {
    const endless = open({ headers: { 'transfer-encoding': 'chunked' } });
    const refused = answerOf(endless).catch((error: NodeJS.ErrnoException) => error);
    const chunk = Buffer.alloc(8192, 0x41);
    const timer = setInterval(() => endless.writable && endless.write(chunk), 1);
    const answer = await refused;
    clearInterval(timer);
    endless.destroy();
    if (answer instanceof Error) assert.match(String(answer), /ECONNRESET|EPIPE|hang up/);
    else assert.equal(answer.status, 413);
    const own = recordingLog();
    const patient = await start({ log: own.log, requestTimeoutMs: 1000 });
    // The limit also applies to the handshake, which a busy machine may exceed.
    const late = await waitFor('an answer', () => {
      const slow = open({ port: patient.address.port, headers: { 'content-length': '100' } });
      const ended = answerOf(slow);
      slow.write('{');
      return ended;
    });
    assert.equal(late.status, 408);
    await patient.close();
    assert.ok(own.lines.some(({ fields }) => fields['reason'] === 'request_timeout'));
    await stillServes();
  });

  test('connections that send nothing, no TLS, or no HTTP are closed', async () => {
    const garbage = connect({ host: '127.0.0.1', port: api.address.port, ca: authorities.root.certPem });
    garbage.write('\0\0\0 no http\r\n\r\n');
    const chunks: Buffer[] = [];
    garbage.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', () => undefined);
    await new Promise((resolve) => garbage.on('close', resolve));
    assert.match(Buffer.concat(chunks).toString(), /^(HTTP\/1.1 400|$)/);
    const old = connect({
      host: '127.0.0.1',
      port: api.address.port,
      ca: authorities.root.certPem,
      maxVersion: 'TLSv1.2',
    });
    const error = await new Promise<NodeJS.ErrnoException>((resolve) => old.on('error', resolve));
    assert.match(String(error.code), /TLSV1_ALERT_PROTOCOL_VERSION/);
    await stillServes();
  });

  test('1,000 requests at once: each is answered, and valid ones succeed', async () => {
    const good = csr();
    const inUse = fingerprintSha256(node.cert);
    const kinds: (() => Promise<Answered>)[] = [
      () => ask({ csr_pem: good, in_use_sha256: inUse }),
      () => ask({ service: 'iam', csr_pem: good }),
      () => ask('{"kind":'),
      () => ask({ service: 'billing', csr_pem: good }),
      () => join1({ token: 'aaaaaaaaaa.nope', csr_pem: good }),
    ];
    const answers = await Promise.all(Array.from({ length: 200 }, () => kinds.map((make) => make())).flat());
    const statuses = answers.map((answer, at) => `${at % kinds.length}:${answer.status}`);
    const counts = Object.fromEntries(
      [...new Set(statuses)].map((status) => [status, statuses.filter((s) => s === status).length]),
    );
    assert.equal(counts['0:200'], 200, JSON.stringify(counts));
    assert.equal(counts['1:200'], 200, JSON.stringify(counts));
    assert.equal(counts['2:400'], 200, JSON.stringify(counts));
    assert.equal(counts['3:403'], 200, JSON.stringify(counts));
    assert.equal((counts['4:401'] ?? 0) + (counts['4:429'] ?? 0), 200, JSON.stringify(counts));
    await stillServes();
  });

  test("hundreds of unknown machines that ask to join do not delay a node's certificate", async () => {
    const { promise: held, resolve: release } = Promise.withResolvers<void>();
    const isToken = (key: string) => key.startsWith(prefixOf(clusterId, 'join-token'));
    let waiting = 0;
    const get: Store['get'] = async (key) => {
      if (isToken(key)) {
        waiting++;
        await held;
      }
      return store.get(key);
    };
    const busy = await start({ store: { ...bound(store), get } });
    const port = busy.address.port;
    const strangers = Array.from({ length: 40 }, (_, at) => join1({ token: `aaaaaaaa${at + 10}.wrong` }, { port }));
    try {
      await waitFor('as many joins as the API handles at once', () => waiting === 16);
      let status: number | undefined;
      void ask(serviceAsk(), { port }).then((answer) => (status = answer.status));
      assert.equal(await waitFor('the certificate', () => status), 200);
    } finally {
      release();
      await Promise.all(strangers);
      await busy.close();
    }
  });

  test('a node with endless requests is limited, others are not', async () => {
    await put(keyOf(clusterId, 'node', 'greedy-1'), { node_id: 'greedy-1', ip: '10.0.0.8' });
    const own = await start({ clock: withoutRefills });
    const agent = new Agent({ keepAlive: true, maxSockets: 8 });
    const options = { port: own.address.port, agent, ...leaf(authorities, 'node', 'greedy-1') };
    try {
      const answers = await Promise.all(Array.from({ length: 1010 }, () => ask({ csr_pem: '' }, options)));
      assert.ok(answers.filter(({ status }) => status === 429).length >= 5);
      assert.equal((await ask(nodeAsk(), options)).status, 429);
      assert.equal((await ask(serviceAsk(), { port: own.address.port })).status, 200);
    } finally {
      agent.destroy();
      await own.close();
    }
  });

  test('two controllers that sign for one service at once agree on the latest certificate', async () => {
    const second = await start();
    try {
      const ports = [api.address.port, second.address.port];
      const answers = await Promise.all(
        Array.from({ length: 60 }, (_, at) => ask(serviceAsk(), { port: ports[at % 2] ?? 0 })),
      );
      const fingerprints = answers.map(({ status, body }) => {
        assert.equal(status, 200, JSON.stringify(body));
        return fingerprintSha256(String(body['cert_pem']));
      });
      const issued = await recordAt(keyOf(clusterId, 'issued-certificate', 'iam', 'node-1'));
      assert.ok(fingerprints.includes(String(issued['fingerprint_sha256'])));
      const binding = () => recordAt(keyOf(clusterId, 'service-certificate', 'iam'));
      await waitFor('the new binding', async () =>
        fingerprints.includes(String((await binding())['fingerprint_sha256'])),
      );
    } finally {
      await second.close();
    }
  });

  test('nothing is issued while the store is unreachable, or refuses writes', async () => {
    const unreachable = (): Promise<never> =>
      Promise.reject(new PhotonError('store_unreachable', 'etcd at 10.1.2.3 is unreachable'));
    for (const broken of [
      { ...bound(store), get: unreachable },
      { ...bound(store), transact: unreachable },
    ]) {
      const cut = await start({ store: broken });
      try {
        const { status, body } = await ask(serviceAsk(), { port: cut.address.port });
        assert.deepEqual([status, body['code'], 'cert_pem' in body], [503, 'api_unreachable', false]);
        assert.doesNotMatch(String(body['message']), /10\.1\.2\.3/);
      } finally {
        await cut.close();
      }
    }
  });

  test('with a broken record of the authorities, the previous CA keeps signing, and the record is not overwritten', async () => {
    const key = keyOf(clusterId, 'ca');
    const { kv } = await store.get(key);
    await store.transact([], [{ type: 'put', key, value: '{"authorities": 1}' }]);
    try {
      for (let at = 0; at < 3; at++) assert.equal((await ask(serviceAsk())).status, 200);
      assert.equal((await store.get(key)).kv?.value, '{"authorities": 1}');
      assert.equal(
        lines.filter(({ level, fields }) => level === 'warn' && fields['key'] === key).length,
        1,
        'it is reported once',
      );
    } finally {
      await store.transact([], [{ type: 'put', key, value: kv?.value ?? '' }]);
    }
    await stillServes();
  });

  describe('a node whose certificate is not valid now', () => {
    const subject = 'spiffe://photoncloud/demo/node/late';
    const putBinding = async (fingerprint: string): Promise<void> => {
      await put(keyOf(clusterId, 'node', 'late'), { node_id: 'late', ip: '10.0.0.9' });
      const times = { expires_at: timestamp(Date.now() - dayMs), last_rotated_at: timestamp(0) };
      const binding = { subject, ca_id: authorities.issuing.caId, fingerprint_sha256: fingerprint, ...times };
      await put(keyOf(clusterId, 'node-certificate', 'late'), binding);
    };

    test('one from the future can replace itself if it is on record, and can do nothing else', async () => {
      const early = leaf(authorities, 'node', 'late', dayMs, 70 * dayMs);
      await putBinding('a'.repeat(64));
      assert.equal((await ask({ csr_pem: csr() }, early)).status, 403);

      await putBinding(early.fingerprint);
      assert.equal((await ask(serviceAsk(), early)).status, 401);
      assert.equal((await ask('', { ...early, method: 'GET', path: '/v1/cluster' })).status, 401);
      const { status, body } = await ask({ csr_pem: csr() }, early);
      assert.equal(status, 200);
      assert.ok(new X509Certificate(String(body['cert_pem'])).validToDate.getTime() <= Date.now() + 90 * dayMs);
    });

    test('one from the future can repeat its request, but only until the node has used another one', async () => {
      const early = leaf(authorities, 'node', 'late', dayMs, 70 * dayMs);
      await putBinding(early.fingerprint);
      for (let lost = 0; lost < 3; lost++) assert.equal((await ask({ csr_pem: csr() }, early)).status, 200);

      assert.equal((await ask({ csr_pem: csr() }, leaf(authorities, 'node', 'late'))).status, 200);
      assert.equal((await ask({ csr_pem: csr() }, early)).status, 403);
    });

    test('one from the future of another CA, and an expired one, are refused even if they are on record', async () => {
      const foreign = leaf(createAuthorities({ clusterId, now: Date.now() }), 'node', 'late', dayMs, 70 * dayMs);
      for (const refused of [foreign, leaf(authorities, 'node', 'late', dayMs, -2 * dayMs)]) {
        await putBinding(refused.fingerprint);
        assert.equal((await ask({ csr_pem: csr() }, refused)).status, 401);
      }
    });

    test('with the CA, an expired one is replaced only if it is on record and not revoked', async () => {
      const temporary = leaf(authorities, 'node', 'late');
      const expired = 'e'.repeat(64);
      const renew = async (): Promise<number> =>
        (await ask({ csr_pem: csr(), in_use_sha256: expired }, temporary)).status;
      await putBinding('a'.repeat(64));
      assert.equal(await renew(), 403);
      await putBinding(expired);
      assert.equal(await renew(), 200);

      const times = { revoked_at: timestamp(0), until: timestamp(0) };
      const revocation = { fingerprint_sha256: expired, subject, reason: 'stolen', reissue: false, ...times };
      await put(keyOf(clusterId, 'revoked-certificate', expired), revocation);
      assert.equal(await renew(), 403);
    });
  });

  for (const years of [11, -11])
    test(`with a clock that is ${years} years off, the API signs nothing; once it is right, the API works`, async (t) => {
      let offsetMs = years * 365 * dayMs;
      const other = await start({ clock: { ...systemClock, now: () => Date.now() + offsetMs } });
      t.after(() => other.close());
      const { port } = other.address;
      assert.equal((await ask(serviceAsk(), { port, rejectUnauthorized: false })).status, 401);
      assert.ok(lines.some(({ message }) => /^the CA is not valid at .*Correct the clock/.test(message)));

      offsetMs = 0;
      await waitFor('a certificate', async () => (await ask(serviceAsk(), { port })).status === 200);
    });

  test('a broken record of a certificate is replaced', async () => {
    const key = keyOf(clusterId, 'issued-certificate', 'iam', 'node-1');
    await store.transact([], [{ type: 'put', key, value: 'not JSON' }]);
    const { body } = await ask(serviceAsk());
    assert.equal((await recordAt(key))['fingerprint_sha256'], fingerprintSha256(String(body['cert_pem'])));
  });

  test("in a mesh that was turned on later, the certificate names the address of the API's own node", async (t) => {
    const metaKey = keyOf(clusterId, 'cluster');
    const meta = { cluster_id: clusterId, environment: 'test', created_at: timestamp(Date.now()) };
    t.after(() => put(metaKey, meta));
    await put(metaKey, { ...meta, container_network: 'wireguard' });
    for (const host of [2, 1]) {
      const address = `10.212.0.${host}`;
      const peer = { address, type: 'node', name: `node-${host}`, endpoint: `127.0.0.${host}` };
      await put(keyOf(clusterId, 'peer', address), { ...peer, public_key: `${String(host).repeat(42)}A=` });
    }

    const certifies = async (address: string): Promise<boolean> => {
      const socket = connect({ host: '127.0.0.1', port: api.address.port, ca: authorities.root.certPem });
      await once(socket, 'secureConnect');
      const certificate = socket.getPeerX509Certificate();
      socket.destroy();
      return certificate?.checkIP(address) !== undefined;
    };
    await waitFor('the new certificate', () => certifies('10.212.0.1'));
    assert.equal(await certifies('10.212.0.2'), false);
  });

  test('no log line contains a token or a key', () => {
    const all = JSON.stringify(lines, (_, value: unknown) =>
      value instanceof Error ? `${value.message} ${value.stack}` : value,
    );
    assert.doesNotMatch(all, /[a-z0-9]{10}\.[A-Za-z0-9_-]{43}/);
    assert.equal(all.includes('-----BEGIN'), false);
  });
});

function ecKey(namedCurve: string): KeyObject {
  return generateKeyPairSync('ec', { namedCurve }).privateKey;
}

/** A request with a changed last byte of the signature. */
function resigned(): string {
  const [der = Buffer.alloc(0)] = readPem(createCsr(generateKey().privateKey), 'CERTIFICATE REQUEST');
  der[der.length - 1] = (der.at(-1) ?? 0) ^ 1;
  return writePem(der, 'CERTIFICATE REQUEST');
}

function withTrailingByte(pem: string): string {
  const [der = Buffer.alloc(0)] = readPem(pem, 'CERTIFICATE REQUEST');
  return writePem(Buffer.concat([der, Buffer.from([0])]), 'CERTIFICATE REQUEST');
}

/** The store as an object whose methods can be replaced. */
function bound(store: Store): Store {
  return withTransact(store, (guards, operations) => store.transact(guards, operations));
}
