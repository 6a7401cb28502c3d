// Tests how an operator secures a running store: one command with https, new flags for etcd, then the same command
// again.
import assert from 'node:assert/strict';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { run } from '#testing/cluster.ts';
import { type RunningEtcd, startEtcd, startStore } from '#testing/etcd.ts';
import { startChainfire } from '#chainfire/testing/subjects.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { saveAuthorities } from '#pki/ca/authority.ts';
import { keyOf } from '#model/core/keys.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { withTable } from '#install/store/client-config.ts';
import { runHere, untilAnswered } from '#cli/testing/run.ts';

interface Output {
  code: number;
  out: string;
  err: string;
}

describe('store secure', () => {
  let etcd: RunningEtcd;
  let dir: string;
  const config = (): string => join(dir, '.config/photoncloud/config.toml');
  before(async () => {
    etcd = await startEtcd();
    dir = mkdtempSync(join(tmpdir(), 'photoncloud-secure-'));
    mkdirSync(join(dir, '.config/photoncloud'), { recursive: true });
    writeFileSync(
      config(),
      `# mine\n[cluster]\ncluster_id = "demo" # the only one\nendpoints = ["${etcd.endpoints[0]}"]\n`,
    );
  });
  after(async () => {
    await etcd.stop();
    rmSync(dir, { recursive: true });
  });

  async function ctl(...args: string[]): Promise<Output> {
    const { printed, ended } = runHere(args, { env: { HOME: dir } });
    return { code: await ended, ...printed };
  }
  const ca = (): string[] => ['--ca-dir', join(dir, 'ca')];
  const secure = (...more: string[]) =>
    ctl(
      '--endpoints',
      etcd.endpoints.join().replace('http:', 'https:'),
      'store',
      'secure',
      ...ca(),
      '--out',
      join(dir, 'tls'),
      '--member-dir',
      join(dir, 'tls/127.0.0.1'),
      ...more,
    );
  async function ok(call: Promise<Output>): Promise<string> {
    const { code, out, err } = await call;
    assert.equal(code, 0, `${err}${out}`);
    return out;
  }

  test('a plaintext store gets TLS, then access control', async () => {
    await ok(ctl('cluster', 'init', '--environment', 'test', ...ca()));
    await etcd.etcdctl('user', 'add', 'friend', '--no-password');
    const plain = await ctl('cluster', 'store', 'secure', ...ca());
    assert.match(plain.err, /needs a store with TLS.*store secure --endpoints https:\S+/);
    assert.equal(plain.code, 2);
    assert.match(await ok(secure('--dry-run')), /does not use TLS yet/);
    assert.equal(existsSync(join(dir, 'tls')), false);
    const { members } = JSON.parse(await ok(secure('-o', 'json'))) as { members: [{ files: string; flags: string[] }] };
    const [{ files, flags }] = members;
    for (const name of readdirSync(files)) assert.equal(statSync(join(files, name)).mode & 0o777, 0o600, name);
    const handed = readFileSync(join(files, 'server.crt'), 'utf8');
    assert.match(await ok(secure()), /Restart the members one after another/);
    assert.equal(readFileSync(join(files, 'server.crt'), 'utf8'), handed, 'a second run keeps the files');

    await etcd.restart(flags);
    const plan = await ok(secure('--dry-run'));
    assert.match(plan, /user mesh@demo: created without a password\n[^]*authentication: turned on/);
    assert.match(
      await ok(secure()),
      /the store is secured\n {2}users and rights .* changes\n {2}checked .* correct\n {2}your access /,
    );
    await assert.rejects(etcd.etcdctl('get', 'photoncloud/clusters/demo/meta', '--command-timeout=1s'));
  });

  test("the configuration names the operator's new certificate, and keeps its comments", async () => {
    await ok(ctl('status'));
    const text = readFileSync(config(), 'utf8');
    assert.match(text, /^# mine\n\[cluster\]\n/);
    assert.match(text, /endpoints = \[ "https:/);
    assert.equal(statSync(join(dir, '.config/photoncloud/demo.key')).mode & 0o777, 0o600);
    assert.match((await ctl('user', 'audit', 'list')).out, /store_secured/);
  });

  test('a second run fixes differences, changes nothing else, and leaves other users alone', async () => {
    assert.match(await ok(secure('--dry-run')), /^no changes are needed\n/);
    await ok(ctl('apply', 'node', '-f', join(nodeFile())));
    const added = JSON.parse(await ok(secure('-o', 'json'))) as {
      changes: { step: string }[];
      config_file?: string;
      wrong: string[];
    };
    assert.deepEqual(
      new Set(added.changes.map(({ step }) => step)),
      new Set(['add_role', 'grant_right', 'add_user', 'grant_role']),
    );
    assert.equal(added.config_file, undefined, 'who gets in keeps the certificate');
    assert.deepEqual(added.wrong, []);
  });

  test('a wrong cluster, a missing certificate and a wrong scheme are bad input, and the error shows the fix', async () => {
    const [endpoint = ''] = etcd.endpoints;
    const ca = ['--ca-file', join(dir, '.config/photoncloud/demo-ca.crt')];
    const bare = ['--config', '/dev/null', '--cluster', 'demo'];
    const mistakes: [string[], RegExp][] = [
      [
        ['--cluster', 'dem'],
        /demo\.crt: the client certificate is for cluster demo, .*no access to cluster dem\. .*--cluster demo$/m,
      ],
      [
        [...bare, ...ca, '--endpoints', endpoint.replace('http:', 'https:')],
        /the store requires a client certificate, but none is configured\. Add --cert-file/,
      ],
      [
        [...bare, '--endpoints', endpoint.replace('https:', 'http:')],
        /the store uses TLS, but the endpoint is http\. Use https:/,
      ],
    ];
    // Otherwise the program would use TLS despite the flag.
    rmSync(join(dir, '.local/state/photoncloud/store-requires-tls-demo'));
    for (const [flags, words] of mistakes) {
      const { code, err } = await untilAnswered(() => ctl('--timeout', '3s', ...flags, 'get', 'node'));
      assert.match(err, words);
      assert.equal(code, 2, err);
    }
  });

  test('each operator can have separate credentials, which can be revoked', async () => {
    const out = join(dir, 'anna');
    await ok(ctl('cluster', 'store', 'credentials', ...ca(), '--name', 'anna', '--out', out, '--ttl', '30d'));
    const asAnna = ['--config', join(out, 'config.toml')];
    await ok(ctl(...asAnna, 'get', 'node'));
    const endpoint = String(etcd.endpoints[0]).replace('http:', 'https:');
    const files = [
      '--cacert',
      join(out, 'demo-ca.crt'),
      '--cert',
      join(out, 'demo.crt'),
      '--key',
      join(out, 'demo.key'),
    ];
    const backUp = () =>
      run('etcdctl', ['--endpoints', endpoint, ...files, 'snapshot', 'save', join(dir, 'backup')], {
        env: { ETCDCTL_API: '3' },
      });
    assert.match((await backUp()).stderr, /permission denied/);
    for (const verb of [['compact'], ['defrag'], ['export', join(dir, 'all.jsonl')]]) {
      const { code, err } = await ctl(...asAnna, 'cluster', 'store', ...verb);
      assert.equal(code, 1, `${verb.join(' ')}: ${err}`);
      assert.match(err, /expected the role admin\. .*store credentials --name NAME --role admin --out DIR/);
    }
    await ok(ctl('cluster', 'store', 'credentials', ...ca(), '--name', 'anna', '--out', out, '--role', 'admin'));
    assert.equal((await backUp()).code, 0);
    await ok(ctl(...asAnna, 'cluster', 'store', 'export', join(dir, 'all.jsonl')));
    await ok(ctl('cluster', 'store', 'credentials', ...ca(), '--name', 'anna', '--revoke'));
    const { code, err } = await ctl(...asAnna, 'get', 'node');
    assert.equal(code, 1);
    assert.match(err, /etcd denied permission|the user does not exist in etcd/);
    await ok(ctl('get', 'node'));
    const again = await ctl(
      'cluster',
      'store',
      'credentials',
      ...ca(),
      '--name',
      'anna',
      '--out',
      join(dir, 'anna-new'),
    );
    assert.match(again.err, /etcd would accept the revoked certificates of operator-anna@\S+ again/);
    assert.equal((await ctl(...asAnna, 'get', 'node')).code, 1);
  });

  function nodeFile(): string {
    const path = join(dir, 'node.json');
    writeFileSync(path, JSON.stringify({ node_id: 'node-1', ip: '10.0.0.1' }));
    return path;
  }
});

test('if authentication is already on, its administrator adds the cluster once; other users keep their access', async () => {
  const certificates = new StoreCertificates('demo');
  const { dir } = certificates;
  const etcd = await startEtcd({ tls: certificates.tls() });
  const ctl = async (...args: string[]): Promise<string> => {
    const all = ['--endpoints', etcd.endpoints.join(), '--cluster', 'demo', ...args, '--ca-dir', join(dir, 'ca')];
    const { printed, ended } = runHere(all, { env: { HOME: dir } });
    await ended;
    return printed.out + printed.err;
  };
  try {
    await saveAuthorities(join(dir, 'ca'), certificates.authorities);
    await etcd.etcdctl('user', 'add', 'root:secret');
    await etcd.etcdctl('role', 'add', 'root');
    await etcd.etcdctl('user', 'grant-role', 'root', 'root');
    await etcd.etcdctl('user', 'add', 'friend:word');
    await etcd.etcdctl('auth', 'enable');
    writeFileSync(join(dir, 'password'), 'secret', { mode: 0o600 });
    assert.match(
      await ctl('cluster', 'store', 'secure'),
      /authentication is already on in etcd.*--username NAME --password-file FILE/,
    );
    const asRoot = ['--username', 'root', '--password-file', join(dir, 'password')];
    assert.match(await ctl(...asRoot, 'cluster', 'store', 'secure'), /^the store is secured\n/);
    assert.match(await ctl('cluster', 'store', 'secure'), /^the store is secured\n.*unchanged\n/);
    assert.match(await etcd.etcdctl('user', 'list', '--user=root:secret'), /^friend$/m);
    assert.match(await etcd.etcdctl('get', 'a', '--user=root:secret', '-w', 'json'), /revision/);
  } finally {
    await etcd.stop();
    certificates.close();
  }
});

test('init prepares the certificates of an etcd, and then creates the cluster in it with access control', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-init-'));
  const etcd = await startEtcd();
  const endpoint = String(etcd.endpoints[0]).replace('http:', 'https:');
  const files = join(dir, 'tls');
  const init = async (...more: string[]): Promise<Output> => {
    const where = [
      '--endpoints',
      endpoint,
      '--cluster',
      'demo',
      'init',
      '--environment',
      'prod',
      '--ca-dir',
      join(dir, 'ca'),
    ];
    const { printed, ended } = runHere([...where, '--out', files, ...more], { env: { HOME: dir } });
    return { code: await ended, ...printed };
  };
  try {
    const first = await init();
    assert.equal(first.code, 1);
    assert.match(first.out, /key of the root .*\nthe store at https:\S+ does not use TLS yet\n.*\/etc\/etcd\/tls/);
    const flags = [...first.out.matchAll(/^ {4}(--\S+)$/gm)].map(([, flag = '']) =>
      flag.replace('/etc/etcd/tls', join(files, '127.0.0.1')),
    );
    await etcd.restart(flags);
    const second = await init();
    assert.equal(second.code, 0, second.err);
    assert.match(second.out, /^cluster demo \(prod\) created/);
    await assert.rejects(etcd.etcdctl('get', 'photoncloud/clusters/demo/meta', '--command-timeout=1s'));
    const read = runHere(['get', 'cluster', '-o', 'json'], { env: { HOME: dir } });
    assert.equal(await read.ended, 0, read.printed.err);
    assert.equal((JSON.parse(read.printed.out) as { mesh_access: string }).mesh_access, 'deny');
    assert.match((await init()).err, /exists already/);
  } finally {
    await etcd.stop();
    rmSync(dir, { recursive: true });
  }
});

test('a configuration in any notation keeps all settings except the credentials', () => {
  const named = { endpoints: ['https://a:1', 'https://b:1'], username: undefined };
  const lines =
    '# top\n[cluster] # here\nusername = "x"\n  endpoints = ["http://a:1"]\ncluster_id = "c"\n\n[other]\nendpoints = "kept"\n';
  assert.equal(
    withTable(lines, 'cluster', named),
    '# top\n[cluster] # here\nendpoints = [ "https://a:1", "https://b:1" ]\ncluster_id = "c"\n\n[other]\nendpoints = "kept"\n',
  );
  const several = withTable('cluster = { endpoints = ["http://a:1"], cluster_id = "c" }\n', 'cluster', named);
  assert.equal(several, '[cluster]\nendpoints = [ "https://a:1", "https://b:1" ]\ncluster_id = "c"\n');
  assert.equal(withTable('', 'cluster', { cluster_id: 'c' }), '[cluster]\ncluster_id = "c"\n');
});

test('the embedded store is reported as such', async () => {
  const certificates = new StoreCertificates('demo');
  const { dir } = certificates;
  const server = await startStore({ tls: { ...certificates.tls(), clientCertificates: false } }, 'chainfire');
  try {
    await saveAuthorities(join(dir, 'ca'), certificates.authorities);
    const all = [
      '--endpoints',
      server.endpoints.join(),
      '--cluster',
      'demo',
      'store',
      'secure',
      '--ca-dir',
      join(dir, 'ca'),
    ];
    const { printed, ended } = runHere([...all, '--dry-run'], { env: { HOME: dir } });
    assert.equal(await ended, 0, printed.err);
    assert.match(
      printed.out,
      /^photoncloud-chainfire at https:\S+ accepts clients without a certificate.*\n.* to tls in its --data-dir on/,
    );
  } finally {
    await server.stop();
    certificates.close();
  }
});

const web = { name: 'web', protocol: 'http', ports: { http: 80 }, run: { image: 'x' } };

const stores: Record<string, () => Promise<{ url: string; stop: () => Promise<void> }>> = {
  'an etcd': async () => {
    const etcd = await startEtcd({ args: ['--quota-backend-bytes=4194304'] });
    return { url: etcd.endpoints.join(), stop: () => etcd.stop() };
  },
  'the embedded store': () => startChainfire({ quotaBytes: 4_194_304 }),
};

for (const [name, start] of Object.entries(stores)) {
  test(`${name} without free space: status, doctor and refused writes report it, and their advice frees space`, async () => {
    const dir = mkdtempSync(join(tmpdir(), 'photoncloud-full-'));
    const { url, stop } = await start();
    const ctl = async (...args: string[]): Promise<Output> => {
      const { printed, ended } = runHere(['--endpoints', url, '--cluster', 'demo', ...args], { env: { HOME: dir } });
      return { code: await ended, ...printed };
    };
    const store = openEtcd({ endpoints: [url] });
    try {
      await ctl('cluster', 'init', '--environment', 'test', '--ca-dir', join(dir, 'ca'));
      assert.doesNotMatch((await ctl('status')).out, /out of space/);
      const fill = async (): Promise<void> => {
        for (let at = 0; at < 40; at++)
          await store.transact([], [{ type: 'put', key: 'fill', value: 'x'.repeat(500_000) }]);
      };
      await store.transact([], [{ type: 'put', key: keyOf('demo', 'service', 'web'), value: JSON.stringify(web) }]);
      await assert.rejects(fill(), { code: 'store_full' });
      const advice =
        /out of space.*[Rr]un `photoncloud-ctl cluster store compact`, then `photoncloud-ctl cluster store defrag`/s;
      assert.match((await ctl('status')).out, advice);
      const why = (await ctl('why', 'web')).out;
      assert.match(why, /blocked +the store: store_full: .*\n +do: run `photoncloud-ctl cluster store compact`/);
      assert.doesNotMatch(why, /the controller has not seen/);
      const doctor = await ctl('doctor', 'store');
      assert.match(doctor.out, /^FAIL {2}store_space /m);
      assert.match(doctor.out, advice);
      const node = join(dir, 'node.json');
      writeFileSync(node, JSON.stringify({ node_id: 'node-1', ip: '10.0.0.1' }));
      assert.match((await ctl('apply', 'node', '-f', node)).err, advice);
      for (const verb of ['compact', 'defrag']) assert.equal((await ctl('cluster', 'store', verb)).code, 0);
      assert.equal((await ctl('apply', 'node', '-f', node)).code, 0);
      assert.doesNotMatch((await ctl('status')).out, /out of space/);
    } finally {
      await store.close();
      await stop();
      rmSync(dir, { recursive: true });
    }
  });
}
