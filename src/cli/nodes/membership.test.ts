import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { AuditRecord, JoinToken, Node, RevokedCertificate, WaitingMachine } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';

const rootPrint = 'a'.repeat(64);
const issuingPrint = 'b'.repeat(64);
const since = '2026-11-30T00:00:00Z';
const expires = '2027-01-01T00:00:00Z';
const authorities = [
  {
    ca_id: 'old-root',
    role: 'root',
    fingerprint_sha256: 'c'.repeat(64),
    state: 'published',
    not_after: expires,
    since,
  },
  { ca_id: 'root', role: 'root', fingerprint_sha256: rootPrint, state: 'published', not_after: expires, since },
  {
    ca_id: 'issuing',
    role: 'issuing',
    root_id: 'root',
    fingerprint_sha256: issuingPrint,
    state: 'signing',
    not_after: expires,
    since,
  },
];
const controller = (id: string, api: string[], caId = 'issuing') => ({
  controller_id: id,
  api,
  master_key_ids: [],
  endpoints: [],
  node_addresses: [],
  ca_ids: [caId],
  version: '0.1.0',
});

async function cluster(options: Parameters<typeof testContext>[0] = {}): Promise<TestContext> {
  const context = testContext(options);
  await putAs(context, keyOf('demo', 'ca'), { authorities });
  await putAs(context, keyOf('demo', 'controller', 'c-1'), controller('c-1', [], 'other'));
  await putAs(context, keyOf('demo', 'controller', 'c-2'), controller('c-2', ['https://10.0.0.2:8443']));
  return context;
}

async function read<R>(context: TestContext, kind: Kind, ...ids: string[]): Promise<R | undefined> {
  const { kv } = await context.store.get(keyOf('demo', kind, ...ids));
  if (!kv) return undefined;
  const record: unknown = JSON.parse(kv.value);
  assert.ok(validateRecord(kind, record, { unknownFields: 'refuse' }).ok, kv.value);
  return record as R;
}

/** The acts in the audit log, in order. */
async function acts({ store }: TestContext): Promise<string[]> {
  const { kvs } = await store.list(prefixOf('demo', 'audit-record'));
  const records = kvs.map((kv) => JSON.parse(kv.value) as AuditRecord);
  assert.ok(records.every(({ actor }) => actor === 'anna@ops-1'));
  return records.map(({ action, subject }) => `${action} ${subject}`);
}

const refused = (code: string, explanation: RegExp) => (error: unknown) =>
  error instanceof PhotonError && error.code === code && explanation.test(error.explain());

test('a token comes with one command to run; the store has only the hash of its secret', async () => {
  const context = await cluster();
  const flags = ['--roles', 'worker,ingress', '--labels', 'zone=a,disk=ssd', '--uses', '3'];
  assert.equal(await ctl(context, 'node', 'token', 'create', ...flags), 0);
  const [, id = '', secret = ''] =
    /^photoncloud-agent join https:\/\/10\.0\.0\.2:8443 --token ([a-z0-9]{10})\.([\w-]{43}) --ca-fingerprint sha256:a{64}\n$/.exec(
      context.printed.out,
    ) ?? [];
  assert.match(
    context.printed.err,
    /1\. Install the package.*\n.*2\. Run the command above.*\n.*3\. .*photoncloud-ctl install/,
  );
  assert.deepEqual(await read(context, 'join-token', id), {
    token_id: id,
    hash_sha256: sha256Hex(secret),
    created_at: '2026-12-01T00:00:00.000Z',
    created_by: 'anna@ops-1',
    expires_at: '2026-12-01T01:00:00.000Z',
    uses: 3,
    roles: ['worker', 'ingress'],
    labels: { zone: 'a', disk: 'ssd' },
  });
  for (const prefix of ['photoncloud/', 'deployer/'])
    for (const { value } of (await context.store.list(prefix)).kvs) assert.ok(!value.includes(secret));
  await ctl(context, 'node', 'token', 'revoke', id);
  await ctl(context, 'node', 'token', 'revoke', id);
  assert.equal((await read<JoinToken>(context, 'join-token', id))?.revoked_at, '2026-12-01T00:00:00.000Z');
  assert.match(context.printed.out, /no more machines can join with it\njoin-token\/\w+ is revoked already\n$/);
  assert.deepEqual(await acts(context), [`token_created token/${id}`, `token_revoked token/${id}`]);
});

test('a token that could not admit any machine is refused, with the fix', async () => {
  const context = await cluster();
  const create = (...flags: string[]) => ctl(context, 'node', 'token', 'create', ...flags);
  await assert.rejects(create('--replace'), refused('invalid_argument', /--node ID/));
  await assert.rejects(create('--node', 'n', '--uses', '2'), refused('invalid_argument', /only one machine/));
  await assert.rejects(create('--roles', 'Not a role'), refused('invalid_argument', /roles\[0\]/));
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'controller', 'c-2') }]);
  await assert.rejects(create(), refused('not_found', /no running controller signs with the CA issuing\. Copy/));
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'controller', 'c-1') }]);
  await assert.rejects(create(), refused('not_found', /no controller of cluster demo is running\. Start/));
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'ca') }]);
  await assert.rejects(create(), refused('not_found', /no CA that signs certificates\. .*cert init/));
  assert.deepEqual([context.printed.out, await acts(context)], ['', []]);
});

const machine = (id: string, change: object = {}) => ({
  machine_id: id,
  hostname: 'Web-7.example',
  ip: '10.0.0.7',
  key_sha256: 'd'.repeat(64),
  announced_at: since,
  ...change,
});

test('roles and labels that an existing node would not get are refused, and nothing is written', async () => {
  const context = await cluster();
  await putAs(context, keyOf('demo', 'node', 'old'), {
    node_id: 'old',
    ip: '10.0.0.7',
    roles: ['edge'],
    labels: { zone: 'a', disk: 'ssd' },
  });
  await putAs(context, keyOf('demo', 'waiting-machine', 'm1'), machine('m1'));
  for (const command of [
    ['token', 'create'],
    ['approve', 'm1'],
  ]) {
    const run = (...flags: string[]) => ctl(context, 'node', ...command, '--node', 'old', ...flags);
    await assert.rejects(
      run('--roles', 'ingress'),
      refused('invalid_argument', /with the roles: edge.*install Caddy.*edit node old/s),
    );
    await assert.rejects(run('--labels', 'zone=b,disk=ssd'), refused('invalid_argument', /node label old zone=b$/));
  }
  assert.deepEqual(await acts(context), []);
  assert.equal(
    await ctl(context, 'node', 'token', 'create', '--node', 'old', '--roles', 'edge', '--labels', 'zone=a'),
    0,
  );
});

test('a waiting machine is admitted as a declared node, or rejected', async () => {
  const context = await cluster();
  const { length } = context.printed.out;
  for (const id of ['m1', 'm2', 'm3']) await putAs(context, keyOf('demo', 'waiting-machine', id), machine(id));
  await ctl(context, 'node', 'approve', 'm1', '--roles', 'worker');
  assert.deepEqual(await read<Node>(context, 'node', 'web-7.example'), {
    node_id: 'web-7.example',
    ip: '10.0.0.7',
    hostname: 'Web-7.example',
    machine_id: 'm1',
    state: 'pending',
    roles: ['worker'],
  });
  const { decision, decided_by, node_id, roles } = (await read<WaitingMachine>(context, 'waiting-machine', 'm1')) ?? {};
  assert.deepEqual([decision, decided_by, node_id, roles], ['approved', 'anna@ops-1', 'web-7.example', ['worker']]);
  // The second machine with this hostname is a different one.
  await assert.rejects(
    ctl(context, 'node', 'approve', 'm2'),
    refused('identity_taken', /record exists already.*--node web-7\.example/),
  );
  await assert.rejects(
    ctl(context, 'node', 'approve', 'm2', '--key', 'e'.repeat(64)),
    refused('conflict', /another key/),
  );
  await ctl(context, 'node', 'approve', 'm2', '--node', 'web-8', '--key', `sha256:${'d'.repeat(64)}`);
  await ctl(context, 'node', 'approve', 'm1');
  await ctl(context, 'status');
  assert.match(
    context.printed.out,
    /cluster: machine_waiting: 1 machine asked to join without a token\n +do: .*node list --pending\n$/,
  );
  await ctl(context, 'node', 'reject', 'm3');
  await ctl(context, 'node', 'list', '--pending');
  assert.deepEqual(context.printed.out.slice(length).match(/^m\d .*(approved|rejected|waiting)/gm)?.length, 2);
  assert.deepEqual(await acts(context), [
    'machine_approved machine/m1',
    'machine_approved machine/m2',
    'machine_approved machine/m1',
    'machine_rejected machine/m3',
  ]);
});

test('an invented crowd does not hide a waiting machine, which is also found by its name or key', async () => {
  const context = await cluster();
  for (let at = 0; at < 999; at++)
    await putAs(
      context,
      keyOf('demo', 'waiting-machine', `a${at}`),
      machine(`a${at}`, { ip: '10.0.0.8', remote_ip: '10.6.6.6' }),
    );
  const honest = machine('z', { hostname: 'rack-3', key_sha256: 'f'.repeat(64), remote_ip: '10.0.0.7' });
  await putAs(context, keyOf('demo', 'waiting-machine', 'z'), honest);
  await ctl(context, 'node', 'list', '--pending');
  const [, first = '', ...others] = context.printed.out.trim().split('\n');
  assert.match(first, /^z +rack-3 /);
  assert.equal(others.length, 10);
  assert.match(context.printed.err, /^989 more machines from 10\.6\.6\.6\. To find one by its key or host name: /);
  for (const text of ['Rack-3', `sha256:${'f'.repeat(64)}`]) {
    context.printed.out = '';
    await ctl(context, 'node', 'list', '--pending', text);
    assert.match(context.printed.out, /^MACHINE.*\nz +rack-3 [^\n]*\n$/);
  }
});

test("a machine can't get the id of a living node, and needs --replace for the id of a node that joined before", async () => {
  const context = await cluster();
  await putAs(context, keyOf('demo', 'waiting-machine', 'm1'), machine('m1'));
  await hold(context, 'n', []);
  const named = ['--node', 'n'];
  await assert.rejects(
    ctl(context, 'node', 'approve', 'm1', ...named),
    refused('identity_taken', /has joined with it.*--node n --replace/),
  );
  await putAs(context, keyOf('demo', 'liveness', 'n'), '{}');
  await assert.rejects(
    ctl(context, 'node', 'approve', 'm1', ...named, '--replace'),
    refused('identity_taken', /agent is running/),
  );
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'liveness', 'n') }]);
  await ctl(context, 'node', 'approve', 'm1', ...named, '--replace');
  const used = [{ node_id: 'n', machine_id: 'm1', at: since, key_sha256: 'd'.repeat(64), requests_sha256: [] }];
  await putAs(context, keyOf('demo', 'waiting-machine', 'm1'), machine('m1', { used }));
  await assert.rejects(
    ctl(context, 'node', 'reject', 'm1'),
    refused('already_exists', /already joined as node\/n.*node leave n/),
  );
});

/** A node and its services, with one certificate each. Their fingerprints begin with their numbers. */
async function hold(context: TestContext, node: string, services: string[]): Promise<void> {
  const print = (number: number) => String(number).padEnd(64, '0');
  const subject = (kind: string, name: string) => `spiffe://photoncloud/demo/${kind}/${name}`;
  const common = { ca_id: 'issuing', expires_at: expires };
  await putAs(context, keyOf('demo', 'node', node), { node_id: node, ip: '10.0.0.1', state: 'active' });
  const previous = [{ fingerprint_sha256: print(8), expires_at: expires, ca_id: 'issuing' }];
  const binding = {
    subject: subject('node', node),
    last_rotated_at: since,
    fingerprint_sha256: print(9),
    previous,
    ...common,
  };
  await putAs(context, keyOf('demo', 'node-certificate', node), binding);
  for (const [at, service] of services.entries()) {
    const issued = { node_id: node, serial: '01', not_before: since, fingerprint_sha256: print(1000 + at), ...common };
    await putAs(context, keyOf('demo', 'issued-certificate', service, node), {
      subject: subject('service', service),
      ...issued,
    });
  }
}

test('deleting a node revokes all its certificates and removes its records, however many there are', async () => {
  for (const services of [['web', 'iam'], Array.from({ length: 150 }, (_, at) => `s${at}`)]) {
    const context = await cluster();
    await hold(context, 'n', services);
    await hold(context, 'n-2', ['web']);
    // Already revoked, but the owner could still get a new certificate.
    const existing = {
      fingerprint_sha256: '9'.padEnd(64, '0'),
      subject: 'spiffe://photoncloud/demo/node/n',
      reason: 'x',
    };
    await putAs(context, keyOf('demo', 'revoked-certificate', existing.fingerprint_sha256), {
      ...existing,
      revoked_at: since,
      until: expires,
    });
    assert.equal(await ctl(context, 'node', 'delete', 'n'), 0);
    assert.match(context.printed.err, /may still work here:\n {2}node\/n-2: its agent does not run/);
    const { kvs } = await context.store.list(prefixOf('demo', 'revoked-certificate'));
    const revoked = kvs.map((kv) => JSON.parse(kv.value) as RevokedCertificate);
    assert.deepEqual(
      [revoked.length, revoked.filter(({ reissue }) => reissue === false).length],
      [services.length + 2, 2],
    );
    const left = (await context.store.list('photoncloud/')).kvs.filter(({ key }) => key.endsWith('/n'));
    assert.deepEqual(left, []);
    assert.ok(await read(context, 'issued-certificate', 'web', 'n-2'));
    assert.match(context.printed.out, new RegExp(`node/n deleted, ${services.length + 2} certificates revoked\n$`));
    assert.deepEqual(await acts(context), ['certificate_revoked node/n', 'node_deleted node/n']);
  }
});

test('deleting a node revokes the tokens and approvals for its id, but not those for other nodes', async () => {
  const context = await cluster();
  await hold(context, 'n', []);
  const created_at = '2026-12-01T00:00:00Z';
  const expires_at = '2026-12-01T01:00:00Z';
  const token = { hash_sha256: 'e'.repeat(64), created_at, expires_at };
  const used = [{ node_id: 'n', machine_id: 'm0', at: since, key_sha256: 'd'.repeat(64), requests_sha256: [] }];
  for (const [id, change] of Object.entries({
    aaaaaaaaaa: { node_id: 'n' },
    bbbbbbbbbb: { node_id: 'n', used },
    cccccccccc: { node_id: 'n-2' },
    dddddddddd: { used, uses: 9 },
  }))
    await putAs(context, keyOf('demo', 'join-token', id), { ...token, token_id: id, ...change });
  const approved = { decision: 'approved', decided_at: created_at, node_id: 'n' };
  for (const [id, change] of Object.entries({
    m0: { ...approved, used },
    m1: approved,
    m2: { ...approved, node_id: 'n-2' },
    m3: {},
  }))
    await putAs(context, keyOf('demo', 'waiting-machine', id), machine(id, change));
  await ctl(context, 'node', 'delete', 'n');
  const tokens = (await context.store.list(prefixOf('demo', 'join-token'))).kvs.map(
    ({ value }) => JSON.parse(value) as JoinToken,
  );
  assert.deepEqual(
    tokens.filter(({ revoked_at }) => revoked_at !== undefined).map(({ token_id }) => token_id),
    ['aaaaaaaaaa'],
  );
  const waiting = (await context.store.list(prefixOf('demo', 'waiting-machine'))).kvs.map(({ key }) => key.slice(-2));
  assert.deepEqual(waiting, ['m2', 'm3']);
  assert.match(context.printed.err, /no machine can join as node\/n any more with token\/aaaaaaaaaa, machine\/m1\n/);
  assert.deepEqual(await acts(context), [
    'certificate_revoked node/n',
    'token_revoked token/aaaaaaaaaa',
    'machine_rejected machine/m1',
    'node_deleted node/n',
  ]);
});

test('a living node is deleted only after a drain, or with --force', async () => {
  const context = await cluster();
  await hold(context, 'n', []);
  await putAs(context, keyOf('demo', 'liveness', 'n'), '{}');
  await assert.rejects(ctl(context, 'node', 'delete', 'n'), refused('unsupported', /agent is running.*node leave n/));
  const instance = { instance_id: 'web-0', service: 'web', node_id: 'n', ip: '10.0.0.1', port: 1, state: 'ready' };
  await putAs(context, keyOf('demo', 'instance', 'web', 'web-0'), instance);
  let code: number | undefined;
  void ctl(context, 'node', 'leave', 'n', '--wait', '1m').then((ended) => (code = ended));
  await context.clock.advance(1000);
  assert.match(context.printed.out, /1 instance left/);
  await context.clock.advance(60_000);
  assert.equal(code, 3);
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'instance', 'web', 'web-0') }]);
  const conditions = [{ type: 'draining', reason: 'done', message: 'nothing in use is left on it', since }];
  await putAs(context, keyOf('demo', 'node', 'n'), { ...(await read<Node>(context, 'node', 'n')), conditions });
  code = undefined;
  const volumes = [
    { source: 'files', is_own: true, mark: 'outdated' as const },
    { source: 'old', is_own: true },
  ];
  void ctl(
    { ...context, openAgents: new MemoryAgents({ n: { volumes } }).openAgents },
    'node',
    'leave',
    'n',
    '--wait',
    '1m',
  ).then((ended) => (code = ended));
  await context.clock.until(() => code !== undefined, 60_000, 'the end');
  assert.deepEqual([code, await read(context, 'node', 'n')], [0, undefined]);
  assert.match(
    context.printed.err,
    /stays on its machine.*: files \(outdated\), old \(unused\)\n.*: sudo photoncloud-ctl node uninstall\n$/,
  );
  assert.deepEqual(await acts(context), ['record_updated node/n', 'certificate_revoked node/n', 'node_left node/n']);
  await hold(context, 'n', []);
  assert.equal(await ctl(context, 'node', 'delete', 'n', '--force'), 0);
});

test('the node with the only controller is neither drained nor deleted, unless forced', async () => {
  const context = await cluster();
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'controller', 'c-1') }]);
  const node = { node_id: 'first', ip: '10.0.0.2' };
  await putAs(context, keyOf('demo', 'node', 'first'), node);
  const refusal = refused('unsupported', /only running controller.*control-plane add.*node delete first --force/);
  for (const verb of ['delete', 'leave']) await assert.rejects(ctl(context, 'node', verb, 'first'), refusal);
  assert.deepEqual(await read(context, 'node', 'first'), node);
  assert.equal(await ctl(context, 'node', 'delete', 'first', '--force'), 0);
  assert.match(context.printed.err, /its machine still runs a controller/);

  await putAs(context, keyOf('demo', 'node', 'first'), node);
  await putAs(context, keyOf('demo', 'controller', 'c-3'), controller('c-3', ['https://10.0.0.3:8443']));
  assert.equal(await ctl(context, 'node', 'delete', 'first'), 0);
});
