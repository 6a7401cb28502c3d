// photoncloud-ctl network policy, and what apply says about access policies.
import assert from 'node:assert/strict';
import { beforeEach, describe, it } from 'node:test';
import { textOf } from '#model/core/advice.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { parseManifests } from '#ops/write/manifest.ts';
import { planChanges } from '#ops/write/write.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';

let context: TestContext;

const pair = (policy_id: string, source_service: string, target_service: string): object => ({
  policy_id,
  environment: 'prod',
  source_service,
  target_service,
});
const put = (kind: 'policy' | 'service' | 'calls', id: string, record: object): Promise<number> =>
  putAs(context, keyOf('demo', kind, id), record);
const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z' };

beforeEach(async () => {
  context = testContext();
  await putAs(context, keyOf('demo', 'cluster'), meta);
  for (const name of ['front', 'back', 'db'])
    await put('service', name, { name, protocol: 'http', ports: { http: 80 } });
});

/** Node n1 has seen these calls for two days. */
async function report(...calls: [source: string, target: string][]): Promise<void> {
  const now = context.clock.now();
  const seen = calls.map(([source, target]) => ({ source, target, last_seen: timestamp(now) }));
  await put('calls', 'n1', {
    node_id: 'n1',
    since: timestamp(now - 172_800_000),
    updated_at: timestamp(now),
    calls: seen,
  });
}

async function placed(service: string, node_id: string): Promise<void> {
  const record = {
    instance_id: `${service}-0`,
    service,
    node_id,
    ip: '10.0.0.1',
    port: 80,
    mesh_port: 81,
    state: 'ready',
  };
  await putAs(context, keyOf('demo', 'instance', service, `${service}-0`), record);
}

/** Notes of `apply`. */
async function notesOn(...documents: object[]): Promise<string[]> {
  const text = documents.map((document) => JSON.stringify(document)).join('\n---\n');
  return (await planChanges(context, parseManifests([{ file: 'f', text }], { clusterId: 'demo' }))).flatMap(
    ({ notes }) => notes.map(textOf),
  );
}

describe('policy explain', () => {
  it('says that no policy applies on a network of Docker', async () => {
    const run = { image: 'app', external_networks: [{ name: 'proxy' }] };
    for (const name of ['front', 'back'])
      await put('service', name, { name, protocol: 'http', ports: { http: 80 }, run });
    await put('policy', 'no', { ...pair('no', 'front', 'back'), access: 'deny' });
    for (const node_id of ['n1', 'n2'])
      await putAs(context, keyOf('demo', 'node', node_id), { node_id, ip: '10.0.0.1' });
    await placed('front', 'n1');
    for (const node of ['n2', 'n1']) {
      await placed('back', node);
      await ctl(context, 'network', 'policy', 'explain', 'front', 'back');
    }
    assert.match(context.printed.out, /access +denied.*access +allowed by Docker's network proxy/s);
  });

  it('names WireGuard only while both nodes route their containers to each other', async () => {
    await putAs(context, keyOf('demo', 'cluster'), { ...meta, container_network: 'wireguard' });
    for (const [name, node] of Object.entries({ front: 'n1', db: 'n2' })) {
      await put('service', name, { name, protocol: 'tcp', ports: { tcp: 80 }, run: { image: name } });
      await placed(name, node);
    }
    const remoteWith = async (connected: string[], conditions: object[] = []): Promise<string | undefined> => {
      const public_key = `${'A'.repeat(43)}=`;
      for (const node_id of ['n1', 'n2'])
        await putAs(context, keyOf('demo', 'node', node_id), {
          node_id,
          ip: '10.0.0.1',
          wireguard: { public_key, connected },
          conditions,
        });
      await ctl(context, 'network', 'policy', 'explain', 'front', 'db');
      return context.printed.out.match(/(?<=remote +)\S.*/g)?.at(-1);
    };
    const outside = {
      type: 'outside_range',
      reason: 'outside_range',
      message: 'front is not routed',
      since: meta.created_at,
    };
    assert.match((await remoteWith(['n1', 'n2'])) ?? '', /WireGuard encrypts/);
    assert.equal(
      await remoteWith([]),
      'calls by name pass the sidecars; WireGuard has no direct path between n1 and n2',
    );
    assert.equal(
      await remoteWith(['n1', 'n2'], [outside]),
      'calls by name pass the sidecars; node n1: front is not routed',
    );
  });

  it('shows how a call is secured, whether it is allowed, and both rules', async () => {
    await put('policy', 'all', { ...pair('all', '*', 'back'), mode: 'strict', mtls_required: true });
    await put('policy', 'no', { ...pair('no', 'front', 'back'), access: 'deny' });
    await ctl(context, 'network', 'policy', 'explain', 'front', 'back');
    assert.equal(
      context.printed.out,
      [
        'front → back in prod',
        '  rule      policy all (* → back)',
        '  mode      strict, mTLS required',
        '  outbound  front uses mtls',
        '  inbound   back accepts mtls',
        '  access    denied by policy no (front → back)',
        '',
      ].join('\n'),
    );
    context.printed.out = '';
    await ctl(context, 'network', 'policy', 'explain', 'db', 'back');
    assert.match(context.printed.out, /access {4}allowed by mesh_access allow of the cluster\n/);
    context.output = 'json';
    context.printed.out = '';
    await ctl(context, 'network', 'policy', 'explain', 'front', 'back');
    const { access, access_rule: rule } = JSON.parse(context.printed.out) as Record<string, unknown>;
    assert.deepEqual([access, rule], ['deny', 'policy no (front → back)']);
  });

  it('shows for users only whether they may reach the service', async () => {
    await putAs(context, keyOf('demo', 'cluster'), { ...meta, mesh_access: 'deny' });
    await ctl(context, 'network', 'policy', 'explain', 'port-forward', 'db');
    assert.equal(context.printed.out, 'port-forward → db in prod\n  access    allowed by the role operator\n');
    await put('policy', 'no', { ...pair('no', 'port-forward', 'db'), access: 'deny' });
    context.output = 'json';
    context.printed.out = '';
    await ctl(context, 'network', 'policy', 'explain', 'port-forward', 'db');
    const { access, access_rule: rule } = JSON.parse(context.printed.out) as Record<string, unknown>;
    assert.deepEqual([access, rule, context.printed.err], ['deny', 'policy no (port-forward → db)', '']);
  });

  it('says if a call is denied because its caller has no identity', async () => {
    await put('policy', 'open', { ...pair('open', '*', 'back'), mode: 'disabled', mtls_required: false });
    await put('policy', 'no', { ...pair('no', 'db', 'back'), access: 'deny' });
    await ctl(context, 'network', 'policy', 'explain', 'front', 'back');
    assert.match(
      context.printed.out,
      /access {4}denied by policy no \(db → back\); with plain the caller has no identity\n/,
    );
  });
});

describe('policy suggest', () => {
  it('prints manifests that apply accepts, and with them deny by default refuses no call of the last day', async () => {
    await report(['front', 'back'], ['ingress', 'front']);
    await placed('back', 'n1');
    assert.equal(await ctl(context, 'network', 'policy', 'suggest'), 0);
    const { out, err } = context.printed;
    assert.equal(err, '');
    assert.match(
      out,
      /^# seen by n1\nkind: MTLSPolicy\npolicy_id: front-to-back\nenvironment: prod\n.*\n.*\naccess: allow\n---\n# seen by n1\n/,
    );
    const manifests = parseManifests([{ file: 'f', text: out }], { clusterId: 'demo' });
    assert.deepEqual(
      manifests.map(({ name }) => name),
      ['policy/front-to-back', 'policy/ingress-to-front'],
    );

    for (const { key, record } of manifests) await putAs(context, key, record);
    context.printed.err = '';
    await ctl(context, 'network', 'policy', 'suggest');
    assert.equal(context.printed.err, 'policies already allow all calls of the last day\n');
    for (const { key } of manifests) await context.store.transact([], [{ type: 'delete', key }]);

    const closed = { kind: 'ClusterMeta', ...meta, mesh_access: 'deny' };
    assert.deepEqual(await notesOn(closed), [
      '$.mesh_access: deny refuses calls that were seen in the last day: front → back, ingress → front; to allow them: photoncloud-ctl network policy suggest',
    ]);
    assert.deepEqual(await notesOn(closed, ...manifests.map(({ record }) => ({ kind: 'MTLSPolicy', ...record }))), []);
  });

  it('warns of callers that no policy can name, and of nodes that may have missed callers', async () => {
    await report(['*', 'back']);
    await placed('db', 'n2');
    await ctl(context, 'network', 'policy', 'suggest');
    const { out, err } = context.printed;
    assert.equal(out, '');
    assert.match(err, /warning: back has callers without an identity on n1, .* require mTLS for back/);
    assert.match(err, /warning: callers may be missing, .*: n2 \(db\)\n/);
    assert.match(
      (await notesOn({ kind: 'ClusterMeta', ...meta, mesh_access: 'deny' })).join(),
      /callers without an identity → back.*n2 \(db\)/,
    );
  });
});

describe('apply', () => {
  it('refuses a policy that decides nothing, or only half of the mode', async () => {
    for (const [rest, problem] of [
      [{}, /\$\.mode is missing: a policy needs mode and mtls_required, or only access/],
      [{ access: 'allow', mode: 'strict' }, /\$\.mtls_required is missing/],
      [
        { source_service: 'port-forward', mode: 'strict', mtls_required: true },
        /\$\.mode has no effect for port-forward/,
      ],
    ] as const)
      await assert.rejects(notesOn({ kind: 'MTLSPolicy', ...pair('p', 'front', 'back'), ...rest }), problem);
  });

  it('warns of an access policy without effect, or with more effect than expected', async () => {
    const deny = { kind: 'MTLSPolicy', ...pair('p', 'front', 'back'), access: 'deny' };
    for (const source_service of ['ingress', 'port-forward'])
      assert.deepEqual(await notesOn(deny, { ...deny, policy_id: 'more', source_service }), []);
    await put('policy', 'open', { ...pair('open', '*', 'back'), mode: 'disabled', mtls_required: false });
    assert.deepEqual(await notesOn(deny), [
      'policy open (* → back) lets callers of back use plain, which does not identify them: all are refused by policy p (front → back)',
    ]);
    await put('service', 'db', { name: 'db', protocol: 'tcp', ports: { tcp: 1 }, mesh_mode: 'none' });
    assert.deepEqual(await notesOn({ ...deny, target_service: 'db' }), [
      '$.access has no effect: db has mesh_mode none, so no sidecar checks its callers',
    ]);
  });

  it('warns of upstreams that refuse the calls of the service', async () => {
    await putAs(context, keyOf('demo', 'cluster'), { ...meta, mesh_access: 'deny' });
    const front = {
      kind: 'Service',
      name: 'front',
      protocol: 'http',
      ports: { http: 80 },
      upstreams: [{ service: 'back', bind: 9000 }],
      run: { image: 'x' },
    };
    assert.deepEqual(await notesOn(front), [
      '$.upstreams: back refuses calls of front, by mesh_access deny of the cluster; to allow them, apply an MTLSPolicy with access: allow',
    ]);
    const allow = { kind: 'MTLSPolicy', ...pair('p', 'front', 'back'), access: 'allow' };
    assert.deepEqual(await notesOn(front, allow), []);
  });

  it('takes a common network for an allowed call, and warns that a deny with * leaves it open', async () => {
    await putAs(context, keyOf('demo', 'cluster'), { ...meta, mesh_access: 'deny' });
    const db = {
      kind: 'Service',
      name: 'shop-db',
      stack: 'shop',
      protocol: 'tcp',
      ports: { tcp: 80 },
      run: { image: 'x' },
    };
    const web = { ...db, name: 'shop-web', upstreams: [{ service: 'shop-db', bind: 9000 }] };
    assert.deepEqual(await notesOn(web, db), []);
    assert.deepEqual(await notesOn({ kind: 'MTLSPolicy', ...pair('p', '*', 'shop-db'), access: 'deny' }, db), [
      "$.access: deny with '*' refuses no call on the network shop_default; for that, name both services",
    ]);
  });
});
