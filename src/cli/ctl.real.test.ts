// Tests the whole command line of photoncloud-ctl against a real etcd. Runs it in this process, and in a separate one
// for exit codes, signals, pipes and races.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import {
  copyFileSync,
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
import { programFile } from '#testing/programs.ts';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { Service } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { keyOf } from '#model/core/keys.ts';
import { runHere, untilAnswered } from './testing/run.ts';

interface Output {
  code: number | null;
  out: string;
  err: string;
}

interface RunOptions {
  input?: string;
  env?: Record<string, string>;
}

let etcd: RunningEtcd;
let dir: string;
/** A copy of the program, without an agent beside it. */
let main: string;
let clusters = 0;

before(async () => {
  etcd = await startEtcd();
  dir = mkdtempSync(join(tmpdir(), 'photoncloud-ctl-'));
  main = join(dir, 'photoncloud-ctl');
  copyFileSync(programFile('ctl'), main);
});
after(async () => {
  await etcd.stop();
  rmSync(dir, { recursive: true });
});

/** Runs ctl for a separate cluster. */
class Ctl {
  readonly cluster = `c${++clusters}`;

  #env(env: Record<string, string> = {}): Record<string, string | undefined> {
    return {
      PATH: process.env['PATH'],
      HOME: dir,
      PHOTONCLOUD_ENDPOINTS: etcd.endpoints.join(','),
      PHOTONCLOUD_CLUSTER: this.cluster,
      ...env,
    };
  }

  /** Runs in this process. The caller can read the output while the command runs. */
  begin(
    args: string[],
    { input = '', env }: RunOptions = {},
  ): { printed: { out: string; err: string }; ended: Promise<Output> } {
    const { printed, ended } = runHere(args, { env: this.#env(env), input });
    return { printed, ended: ended.then((code) => ({ code, ...printed })) };
  }

  run(args: string[], options?: RunOptions): Promise<Output> {
    return this.begin(args, options).ended;
  }

  start(args: string[], env?: Record<string, string>): ChildProcess {
    const child = spawn(process.execPath, [main, ...args], {
      env: { ...this.#env(env), NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] },
    });
    // The process may end before it reads its input.
    child.stdin.on('error', () => undefined);
    return child;
  }

  /** Runs in a shell on a pseudo-terminal. */
  startOnTerminal(line: string): ChildProcess {
    return spawn('script', ['--quiet', '--command', `'${process.execPath}' '${main}' ${line}`, '/dev/null'], {
      env: this.#env(),
    });
  }

  /** Runs in a separate process. */
  async process(args: string[], { input = '', env }: RunOptions = {}): Promise<Output> {
    const child = this.start(args, env);
    child.stdin?.end(input);
    return collect(child);
  }

  async ok(args: string[], input = ''): Promise<string> {
    const { code, out, err } = await this.run(args, { input });
    assert.equal(code, 0, `ctl ${args.join(' ')}: ${out}${err}`);
    return out;
  }

  async json(args: string[]): Promise<unknown> {
    return JSON.parse(await this.ok([...args, '-o', 'json']));
  }

  async init(): Promise<void> {
    await this.ok(['init', '--environment', 'dev', '--ca-dir', join(dir, this.cluster, 'ca')]);
  }

  key(kind: Parameters<typeof keyOf>[1], ...ids: string[]): string {
    return keyOf(this.cluster, kind, ...ids);
  }
}

function collect(child: ChildProcess): Promise<Output> {
  let out = '';
  let err = '';
  child.stdout?.on('data', (data: Buffer) => (out += data.toString()));
  child.stderr?.on('data', (data: Buffer) => (err += data.toString()));
  const timer = setTimeout(() => child.kill('SIGKILL'), patienceMs);
  return new Promise((resolve) => {
    child.on('close', (code) => {
      clearTimeout(timer);
      resolve({ code, out, err });
    });
  });
}

const service = { name: 'web', protocol: 'http', ports: { http: 8080 }, run: { image: 'x:1' }, replicas: 2 };
const manifest = JSON.stringify({ kind: 'Service', ...service });

describe('init', () => {
  test('init creates the record and the CA once, and never overwrites them', async () => {
    const ctl = new Ctl();
    const ca = join(dir, 'init/ca');
    const config = join(dir, 'init/ctl.toml');
    const out = await ctl.ok(['cluster', 'init', '--environment', 'prod', '--ca-dir', ca, '--write-config', config]);
    assert.match(out, /cluster c\d+ \(prod\) created/);
    const lost = await new Ctl().run([
      'init',
      '--environment',
      'prod',
      '--ca-dir',
      join(dir, 'init/lost'),
      '--write-config',
      '/proc/none/c',
    ]);
    assert.equal(lost.code, 2, lost.err);
    assert.match(lost.err, /^photoncloud-ctl: \/proc\/none: could not use this file/);
    assert.ok(!existsSync(join(dir, 'init/lost')), 'nothing was made');
    const files = readdirSync(ca).sort();
    const [caId = '', masterKey = ''] = files;
    for (const key of [join(caId, 'issuing.key'), masterKey])
      assert.equal(statSync(join(ca, key)).mode & 0o777, 0o600, key);
    assert.ok(!existsSync(join(ca, caId, 'root.key')), 'the key of the root is elsewhere');
    const meta = (await ctl.json(['get', 'cluster'])) as Record<string, unknown>;
    assert.deepEqual([meta['cluster_id'], meta['environment'], typeof meta['uid']], [ctl.cluster, 'prod', 'string']);
    const again = await ctl.run(['cluster', 'init', '--environment', 'dev', '--ca-dir', join(dir, 'init/other')]);
    assert.equal(again.code, 4);
    assert.match(again.err, /exists already/);
    assert.ok(!existsSync(join(dir, 'init/other')));
    const other = new Ctl();
    const sameDir = await other.run(['init', '--environment', 'dev', '--ca-dir', ca]);
    assert.equal(sameDir.code, 4);
    assert.match(sameDir.err, new RegExp(`ca: contains the CA of cluster ${ctl.cluster}`));
    assert.deepEqual(readdirSync(ca).sort(), files);
    assert.equal((await other.run(['get', 'cluster', '-o', 'json'])).code, 1);
    const fromConfig = await ctl.run(['get', 'cluster', '-o', 'json', '--config', config], {
      env: { PHOTONCLOUD_ENDPOINTS: '', PHOTONCLOUD_CLUSTER: '' },
    });
    assert.equal(fromConfig.code, 2, 'an empty variable is invalid, not unset');
    const child = spawn(process.execPath, [main, 'get', 'cluster', '-o', 'json', '--config', config], {
      env: { PATH: process.env['PATH'], HOME: dir },
    });
    assert.equal((JSON.parse((await collect(child)).out) as Record<string, unknown>)['uid'], meta['uid']);
  });

  test('a secret is not read from a terminal on which the command cannot ask for it', async () => {
    const ctl = new Ctl();
    await ctl.init();
    const { out } = await collect(ctl.startOnTerminal('secret set password 2>&1 | cat'));
    assert.match(out, /cannot ask for the input: standard error is not a terminal/);
  });

  test('two simultaneous inits create one cluster, and the refused one leaves no CA behind', async () => {
    const ctl = new Ctl();
    const dirs = [join(dir, 'race/a'), join(dir, 'race/b')];
    const both = await Promise.all(dirs.map((ca) => ctl.process(['init', '--environment', 'dev', '--ca-dir', ca])));
    assert.deepEqual(
      both.map(({ code }) => code).sort((a, b) => (a ?? -1) - (b ?? -1)),
      [0, 4],
    );
    for (const [at, { code }] of both.entries()) {
      const ca = dirs[at] ?? '';
      assert.equal(existsSync(ca) ? readdirSync(ca).length : 0, code === 0 ? 2 : 0, 'the CA and the master key');
    }
  });

  test('an invalid environment is refused', async () => {
    const ctl = new Ctl();
    const { code, err } = await ctl.run([
      'cluster',
      'init',
      '--environment',
      'production',
      '--ca-dir',
      join(dir, 'none'),
    ]);
    assert.equal(code, 2);
    assert.match(err, /\$\.environment must be one of dev, stg, prod, test; found "production"/);
    assert.ok(!existsSync(join(dir, 'none')));
  });
});

describe('records', () => {
  test('apply, get, diff, describe, delete', async () => {
    const ctl = new Ctl();
    await ctl.init();
    const files = join(dir, 'manifests');
    mkdirSync(join(files, 'sub'), { recursive: true });
    writeFileSync(join(files, 'a.json'), manifest);
    writeFileSync(
      join(files, 'sub/nodes.yaml'),
      'kind: Node\nnode_id: n1\nip: 10.0.0.1\nlabels: { zone: a }\n---\nkind: node\nnode_id: n2\nip: 10.0.0.2\n',
    );
    writeFileSync(join(files, 'README.md'), 'not a manifest');
    assert.equal(await ctl.ok(['apply', '-f', files]), 'service/web created\nnode/n1 created\nnode/n2 created\n');
    assert.equal(await ctl.ok(['apply', '-f', files]), 'service/web unchanged\nnode/n1 unchanged\nnode/n2 unchanged\n');
    const {
      mod_revision: revision,
      kind,
      ...record
    } = (await ctl.json(['get', 'service', 'web'])) as Record<string, unknown>;
    assert.deepEqual([kind, record], ['Service', service]);
    assert.ok(typeof revision === 'number' && revision > 0);
    assert.equal(((await ctl.json(['get', 'nodes'])) as unknown[]).length, 2);
    assert.match(await ctl.ok(['get', 'svc']), /^SERVICE +READY +UPDATED.*\nweb +\?\/2/);
    assert.match(await ctl.ok(['get', 'node', '-o', 'wide']), /n1 .*zone=a/);
    assert.equal((await ctl.run(['apply', '--diff', '-f', files])).code, 0);
    const changed = await ctl.run(['apply', '--diff', '-f', '-'], {
      input: manifest.replace('"replicas":2', '"replicas":3'),
    });
    assert.equal(changed.code, 1);
    assert.match(changed.out, /~ service\/web\n {4}\$\.replicas: 2 → 3\n/);
    assert.match(
      await ctl.ok(['describe', 'service', 'web']),
      /service\/web[\s\S]*replicas: 2[\s\S]*Status:\n {2}ready \?\/2/,
    );
    assert.equal(await ctl.ok(['delete', 'service', 'web']), 'service/web deleted\n');
    assert.equal((await ctl.run(['get', 'service', 'web'])).code, 1);
  });

  test('diff and --dry-run show what the controller would do, and write nothing', async () => {
    const ctl = new Ctl();
    await ctl.init();
    const node = { kind: 'Node', node_id: 'n1', ip: '10.0.0.1', state: 'active' };
    await ctl.ok(['apply', '-f', '-'], JSON.stringify(node));
    const live = { session: 's', agent_uid: 'u', machine_id: 'm', boot_id: 'b', version: '1' };
    const lease = /lease (\w+) granted/.exec(await etcd.etcdctl('lease', 'grant', '600'))?.[1] ?? '';
    await etcd.etcdctl('put', `--lease=${lease}`, ctl.key('liveness', 'n1'), JSON.stringify(live));
    const before = await etcd.etcdctl('get', '--prefix', `photoncloud/clusters/${ctl.cluster}/`, '-w', 'json');
    const dry = await ctl.ok(['apply', '--dry-run', '-f', '-'], manifest);
    assert.match(dry, /\+ service\/web/);
    assert.match(dry, /The controller would then:[\s\S]*instance_create +instances\/web\//);
    const diff = await ctl.run(['apply', '--diff', '-f', '-', '-o', 'json'], { input: manifest });
    assert.equal(diff.code, 1);
    const { changes, actions } = JSON.parse(diff.out) as { changes: { action: string }[]; actions: { kind: string }[] };
    assert.deepEqual(
      changes.map(({ action }) => action),
      ['create'],
    );
    assert.equal(actions.filter(({ kind }) => kind === 'instance_create').length, 2);
    const kvsOf = (text: string): unknown => (JSON.parse(text) as { kvs: unknown }).kvs;
    assert.deepEqual(
      kvsOf(await etcd.etcdctl('get', '--prefix', `photoncloud/clusters/${ctl.cluster}/`, '-w', 'json')),
      kvsOf(before),
    );
  });

  test('one invalid document of fifty: exit code 2 with its position, and nothing is written', async () => {
    const ctl = new Ctl();
    await ctl.init();
    const documents = Array.from(
      { length: 50 },
      (_, at) => `kind: Service\nname: s${at}\nprotocol: http\nports: { http: ${at === 49 ? 0 : 80} }\n`,
    );
    const { code, out, err } = await ctl.run(['apply', '-f', '-'], { input: documents.join('---\n') });
    assert.deepEqual([code, out], [2, '']);
    assert.match(
      err,
      /nothing was written\n {2}stdin:249: document 50, service\/s49: \$\.ports\.http must be between 1 and 65535; found 0/,
    );
    assert.deepEqual(await ctl.json(['get', 'service']), []);
  });

  test('a thousand documents are written, each of them once', async () => {
    const ctl = new Ctl();
    await ctl.init();
    const documents = Array.from({ length: 1000 }, (_, at) => ({
      kind: 'Service',
      name: `s${at}`,
      protocol: 'http',
      ports: { http: 80 },
    }));
    const input = JSON.stringify(documents);
    // Input and output are larger than the buffer of a pipe: the process must not lose any of it when it exits.
    const created = await ctl.process(['apply', '-f', '-'], { input });
    assert.deepEqual([created.code, created.err], [0, '']);
    assert.equal(created.out.split('\n').filter((line) => line.endsWith('created')).length, 1000);
    assert.equal(
      (await ctl.ok(['apply', '-f', '-'], input)).split('\n').filter((line) => line.endsWith('unchanged')).length,
      1000,
    );
    assert.equal(((await ctl.json(['get', 'service'])) as unknown[]).length, 1000);
  });

  test('invalid records in the store are shown as such, and block nothing', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', '-f', '-'], manifest);
    await etcd.etcdctl('put', ctl.key('service', 'bad'), 'not { json');
    await etcd.etcdctl('put', ctl.key('node', 'typo'), '{"node_id":"typo","ip":"10.0.0.1","role":[]}');
    await etcd.etcdctl('put', `photoncloud/clusters/${ctl.cluster}/service/web`, '{}');
    assert.match(await ctl.ok(['get', 'service']), /bad .*INVALID: \$ is not JSON[\s\S]*web/);
    const listed = (await ctl.json(['get', 'service'])) as Record<string, unknown>[];
    assert.deepEqual(
      listed.map(({ name, invalid }) => name ?? invalid),
      [true, 'web'],
    );
    assert.match(await ctl.ok(['describe', 'service', 'bad']), /INVALID/);
    const shown = await ctl.ok(['status']);
    assert.match(shown, /service\/bad: invalid_record: \$ is not JSON/);
    assert.match(shown, /node\/typo: unknown_field: \$\.role; did you mean roles\?/);
    const { findings } = (await ctl.json(['status'])) as { findings: { subject: string; reason: string }[] };
    assert.deepEqual(findings.map(({ subject, reason }) => `${subject} ${reason}`).sort(), [
      'cluster no_leader',
      'node/typo unknown_field',
      `photoncloud/clusters/${ctl.cluster}/service/web unknown_key`,
      'service/bad invalid_record',
    ]);
    await ctl.ok(['apply', '-f', '-'], manifest.replace('"web"', '"bad"'));
    for (const args of [['service', 'bad'], ['service/bad']])
      assert.equal(((await ctl.json(['get', ...args])) as Record<string, unknown>)['name'], 'bad');
  });

  test('a wrong --cluster is refused, and a broken meta record is reported', async () => {
    const other = new Ctl();
    await other.init();
    const ctl = new Ctl();
    for (const args of [
      ['diff', '-f', '-'],
      ['apply', '-f', '-'],
      ['get', 'service'],
      ['job', 'list'],
      ['events'],
      ['cluster', 'cert', 'list'],
      ['user', 'audit', 'list'],
      ['user', 'audit', 'verify'],
    ]) {
      const { code, err } = await ctl.run(args, { input: manifest });
      assert.match(err, /has no meta record, so no controller.*Check --cluster/);
      assert.match(err, new RegExp(`expected one of .*\\b${other.cluster}\\b`));
      assert.equal(code, 2);
    }
    assert.equal((await etcd.etcdctl('get', '--prefix', `photoncloud/clusters/${ctl.cluster}/`)).trim(), '');
    assert.equal(
      (
        await ctl.run(['apply', '--diff', '-f', '-'], {
          input: `${manifest}\n---\nkind: Cluster\nenvironment: dev\ncluster_id: ${ctl.cluster}`,
        })
      ).code,
      1,
    );
    const { code, out } = await ctl.run(['status']);
    assert.match(out, /has no meta record/);
    assert.equal(code, 1, 'a mistyped cluster id is an error');
    await ctl.init();
    assert.equal((await ctl.run(['apply', '-f', '-'], { input: manifest })).err, '');
    await etcd.etcdctl('put', keyOf(ctl.cluster, 'cluster'), 'zzz');
    assert.match(await ctl.ok(['status']), /has an invalid meta record/);
  });

  test('a lost or changed uid in the meta record is reported with the fix, and a document can restore it', async () => {
    const ctl = new Ctl();
    await ctl.init();
    const key = keyOf(ctl.cluster, 'cluster');
    const {
      kind: _kind,
      mod_revision: _revision,
      ...meta
    } = (await ctl.json(['get', 'cluster'])) as Record<string, string>;
    const { uid, ...rest } = meta;
    const reasons = async (): Promise<string[]> =>
      ((await ctl.json(['status'])) as { findings: { reason: string }[] }).findings.flatMap(({ reason }) =>
        reason === 'no_leader' ? [] : reason,
      );
    assert.deepEqual(await reasons(), []);
    await etcd.etcdctl('put', key, JSON.stringify(rest));
    assert.match(
      await ctl.ok(['status']),
      new RegExp(`store: uid_lost: .*lost the uid ${uid}\\n +do: put the uid back: photoncloud-ctl edit cluster`),
    );
    await ctl.ok(['apply', '-f', '-'], JSON.stringify({ kind: 'Cluster', ...meta }));
    assert.equal(((await ctl.json(['get', 'cluster'])) as { uid: string }).uid, uid);
    assert.deepEqual(await reasons(), []);
    await etcd.etcdctl('put', key, JSON.stringify({ ...meta, uid: 'another-uid' }));
    assert.match(
      await ctl.ok(['status']),
      new RegExp(`store: foreign_store: .*its uid is another-uid, not ${uid}\\n +do: .*raise epoch above 0`),
    );
    await etcd.etcdctl('put', key, JSON.stringify({ ...meta, uid: 'another-uid', epoch: 1 }));
    assert.deepEqual(await reasons(), []);
    // After a manual deletion and a new record, only a controller knows the previous uid.
    await etcd.etcdctl('del', key);
    await etcd.etcdctl('put', key, JSON.stringify(rest));
    assert.deepEqual(await reasons(), []);
    const distrust = explain('uid_lost', { uid: uid ?? '', epoch: 0 });
    const controller = {
      controller_id: 'c-1',
      api: [],
      master_key_ids: [],
      endpoints: [],
      node_addresses: [],
      ca_ids: [],
      version: '1',
      distrust,
    };
    await etcd.etcdctl('put', keyOf(ctl.cluster, 'controller', 'c-1'), JSON.stringify(controller));
    assert.match(await ctl.ok(['status']), /store: uid_lost: the meta record has lost the uid/);
    await etcd.etcdctl(
      'put',
      keyOf(ctl.cluster, 'service', 'web'),
      JSON.stringify({ name: 'web', ports: { http: 80 }, protocol: 'http' }),
    );
    assert.match(
      await ctl.ok(['why', 'web']),
      /the store: uid_lost: the meta record has lost the uid .*\n +do: put the uid back/,
    );
  });

  test('put guards writes with --expect, and needs --force for kinds of other owners', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', 'service', 'web'], JSON.stringify(service));
    const { mod_revision: read } = (await ctl.json(['get', 'service', 'web'])) as { mod_revision: number };
    await ctl.ok(['apply', 'service', '--expect', String(read)], JSON.stringify({ ...service, replicas: 3 }));
    const stale = await ctl.run(['apply', 'service', '--expect', String(read)], {
      input: JSON.stringify({ ...service, replicas: 4 }),
    });
    assert.equal(stale.code, 4);
    assert.match(stale.err, /\$\.replicas: 2 → 3/);
    assert.equal(((await ctl.json(['get', 'service', 'web'])) as { replicas: number }).replicas, 3);
    const status = { observed_mod_revision: 1, desired: 0, ready: 0, updated: 0, blocked: [], conditions: [] };
    const foreign = await ctl.run(['apply', 'status', 'web'], { input: JSON.stringify(status) });
    assert.equal(foreign.code, 2);
    assert.match(foreign.err, /is written by the controller.*--force/);
    await ctl.ok(['apply', 'status', 'web', '--force'], JSON.stringify(status));
    const wrong = await ctl.run(['apply', 'service', 'other'], { input: JSON.stringify(service) });
    assert.equal(wrong.code, 2);
    assert.match(wrong.err, /must agree with the record's key: "other"; found "web"/);
    assert.equal((await ctl.run(['apply', 'service', '--expect', 'x'], { input: manifest })).code, 2);
  });

  test('of several simultaneous applies each writes onto the version that it read, or reports the other change', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', '-f', '-'], manifest);
    const expected = [3, 4, 5, 6];
    const all = await Promise.all(
      expected.map((replicas) =>
        ctl.run(['apply', '-f', '-'], { input: JSON.stringify({ kind: 'Service', ...service, replicas }) }),
      ),
    );
    const written = expected.filter((_, at) => all[at]?.code === 0);
    for (const { code, err } of all) {
      assert.ok(code === 0 || code === 4, err);
      if (code === 4) assert.match(err, /was changed meanwhile.*\$\.replicas: \d → \d/);
    }
    const { replicas } = (await ctl.json(['get', 'service', 'web'])) as { replicas: number };
    assert.ok(written.includes(replicas), `the store has ${replicas}, the successful writes were ${written.join()}`);
    const history = await etcd.etcdctl('get', ctl.key('service', 'web'), '-w', 'json');
    const [kv] = (JSON.parse(history) as { kvs: { version: number }[] }).kvs;
    assert.equal(kv?.version, 1 + written.length, 'one write for each success');
  });

  test('edit writes only the edited fields; an invalid edit is refused and kept', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', '-f', '-'], manifest);
    assert.equal(
      (await ctl.run(['edit', 'service', 'web'], { env: { EDITOR: 'true' } })).out,
      'service/web unchanged\n',
    );
    const edited = await ctl.run(['edit', 'service', 'web'], {
      env: { EDITOR: "sed -i 's/replicas: 2/replicas: 5/'" },
    });
    assert.deepEqual([edited.code, edited.out], [0, 'service/web updated\n']);
    assert.equal(((await ctl.json(['get', 'service', 'web'])) as { replicas: number }).replicas, 5);
    const broken = await ctl.process(['edit', 'service', 'web'], {
      env: { EDITOR: "sed -i 's/replicas: 5/replicas: many/'", TMPDIR: dir },
    });
    assert.equal(broken.code, 2);
    assert.match(broken.err, /\$\.replicas must be a whole number; found the string "many"/);
    const [, kept = ''] = /kept in (\S+)/.exec(broken.err) ?? [];
    assert.match(readFileSync(kept, 'utf8'), /replicas: many/);
    const other = JSON.stringify({ ...service, replicas: 7 });
    const meanwhile = `sh -c 'ETCDCTL_API=3 etcdctl --endpoints ${etcd.endpoints[0]} put ${ctl.key('service', 'web')} "$(cat ${join(dir, 'other.json')})" && sed -i s/replicas:.5/replicas:\\ 6/ "$1"' sh`;
    writeFileSync(join(dir, 'other.json'), other);
    const conflict = await ctl.process(['edit', 'service', 'web'], { env: { EDITOR: meanwhile, TMPDIR: dir } });
    assert.equal(conflict.code, 4, conflict.err);
    assert.match(conflict.err, /\$\.replicas: 5 → 7/);
    assert.equal((await ctl.run(['edit', 'service', 'web'], { env: { EDITOR: 'false' } })).code, 1);
  });

  test('edit shows a broken record completely, so that the operator can fix it', async () => {
    const ctl = new Ctl();
    await ctl.init();
    const long = { ...service, metadata: { about: 'x'.repeat(500), version: '7' } };
    for (const text of [
      JSON.stringify({ ...long, replicas: 'many' }),
      JSON.stringify(long).replace('"replicas":', '"replicas"'),
    ]) {
      await etcd.etcdctl('put', ctl.key('service', 'web'), text);
      const EDITOR = `sed -i -E 's/replicas: many/replicas: 2/; s/"replicas"([0-9])/"replicas":\\1/'`;
      const mended = await ctl.run(['edit', 'service', 'web'], { env: { EDITOR } });
      assert.deepEqual([mended.code, mended.out], [0, 'service/web updated\n'], mended.err);
      assert.deepEqual(((await ctl.json(['get', 'service', 'web'])) as typeof long).metadata, long.metadata);
    }
  });

  test('delete refuses records that other programs own or use', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', '-f', '-'], 'kind: Node\nnode_id: n1\nip: 10.0.0.1\n');
    const assignment = {
      instance_id: 'a-0',
      service: 'a',
      node_id: 'n1',
      managed: false,
      desired: 'running',
      health: {},
      mesh: { mode: 'none' },
    };
    await etcd.etcdctl('put', ctl.key('assignment', 'n1', 'a', 'a-0'), JSON.stringify(assignment));
    // The assignment of the mesh on an ingress node is not an instance: it is deleted with the node.
    const ingress = { ...assignment, service: 'ingress', instance_id: 'ingress-0' };
    await etcd.etcdctl('put', ctl.key('assignment', 'n1', 'ingress', 'ingress-0'), JSON.stringify(ingress));
    const node = await ctl.run(['delete', 'node', 'n1']);
    assert.equal(node.code, 2);
    assert.match(
      node.err,
      /the node has 1 instance\. The node does not respond.*photoncloud-ctl node delete n1 --force/,
    );
    const liveness = { session: 'a', agent_uid: 'a', machine_id: 'a', boot_id: 'a', version: '2.0.0' };
    const [, lease] = (await etcd.etcdctl('lease', 'grant', '600')).split(' ');
    await etcd.etcdctl('put', `--lease=${lease}`, ctl.key('liveness', 'n1'), JSON.stringify(liveness));
    assert.match((await ctl.run(['delete', 'node', 'n1'])).err, /the node has 1 instance.*node drain n1/);
    await etcd.etcdctl('del', ctl.key('liveness', 'n1'));
    assert.equal((await ctl.run(['delete', 'assignment', 'n1/a/a-0'])).code, 2);
    assert.equal((await ctl.run(['delete', 'cluster'])).code, 2);
    await ctl.ok(['delete', 'assignment', 'n1/a/a-0', '--force']);
    await ctl.ok(['delete', 'node', 'n1']);
    for (const args of [
      ['delete', 'node', 'n1'],
      ['node', 'drain', 'node/n1'],
    ]) {
      const missing = await ctl.run(args);
      assert.equal(missing.code, 1);
      assert.match(missing.err, /there is no node\/n1 in/);
    }
  });

  test('policy explain prints the rule, and warns if it admits anonymous callers', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', '-f', '-'], manifest);
    const policy = (id: string, source: string, mode: string, required: boolean): string =>
      `kind: MTLSPolicy\npolicy_id: ${id}\nenvironment: dev\nsource_service: "${source}"\ntarget_service: web\nmtls_required: ${required}\nmode: ${mode}\n`;
    await ctl.ok(
      ['apply', '-f', '-'],
      `${policy('all', '*', 'strict', true)}---\n${policy('open', 'legacy', 'disabled', false)}`,
    );
    const strict = await ctl.run(['network', 'policy', 'explain', 'other', 'web']);
    assert.match(strict.out, /policy all \(\* → web\)[\s\S]*uses mtls[\s\S]*accepts mtls/);
    assert.match(strict.err, /policy open \(legacy → web\) allows calls to web from anonymous callers \(plain/);
    const answer = (await ctl.json(['network', 'policy', 'explain', 'legacy', 'web'])) as Record<string, unknown>;
    assert.deepEqual([answer['mode'], answer['speaks']], ['disabled', 'plain']);
    const contrary = await ctl.run(['apply', '-f', '-'], { input: policy('open', 'legacy', 'disabled', true) });
    assert.match(contrary.err, /mtls_required: true has no effect with mode disabled/);
  });
});

describe('waiting and watching', () => {
  async function beController(ctl: Ctl, ready: number): Promise<void> {
    const service = (await ctl.json(['get', 'service', 'web'])) as Service & { mod_revision: number };
    const observed = service.mod_revision;
    const revision = revisionOf(service);
    const status = {
      observed_mod_revision: observed,
      revision,
      desired: 2,
      ready,
      updated: ready,
      blocked: [],
      conditions: [],
    };
    await ctl.ok(['apply', 'status', 'web', '--force'], JSON.stringify(status));
  }

  test('--wait ends when the status of this write is ready', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', '-f', '-'], manifest);
    await beController(ctl, 2);
    const { printed, ended } = ctl.begin(['apply', '-f', '-', `--wait=${patienceMs}ms`], {
      input: manifest.replace('x:1', 'x:2'),
    });
    await waitFor('the old status does not count', () => printed.out.includes('waiting for a controller'));
    await beController(ctl, 1);
    await waitFor('progress is printed', () => printed.out.includes('1/2 ready'));
    await beController(ctl, 2);
    const { code, out } = await ended;
    assert.equal(code, 0);
    assert.match(
      out,
      /service\/web updated\nweb {2}waiting for a controller\nweb {2}1\/2 ready, 1 updated\nweb {2}2\/2 ready, 2 updated\n$/,
    );
  });

  test('if --wait times out, the exit code is 3 and the output shows the reason', async () => {
    const ctl = new Ctl();
    await ctl.init();
    const { code, err } = await ctl.run(['apply', '-f', '-', '--wait=1s'], { input: manifest });
    assert.equal(code, 3);
    assert.match(err, /timed out after 1s[\s\S]*no controller leads this cluster/);
  });

  test('delete --wait ends when the last instance is gone', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', '-f', '-'], manifest);
    const instance = { instance_id: 'web-0', service: 'web', node_id: 'n1', ip: '10.0.0.1', port: 1, state: 'ready' };
    await ctl.ok(['apply', 'instance', 'web/web-0'], JSON.stringify(instance));
    const { printed, ended } = ctl.begin(['delete', 'service', 'web', `--wait=${patienceMs}ms`]);
    await waitFor('it waits', () => printed.out.includes('1 instance left: 1 ready'));
    await etcd.etcdctl('del', ctl.key('instance', 'web', 'web-0'));
    const { code, out } = await ended;
    assert.equal(code, 0);
    assert.match(out, /web {2}gone\n$/);
  });

  test('watch prints the existing records, then each change, and ends with 0 on SIGINT', async () => {
    const ctl = new Ctl();
    await ctl.init();
    await ctl.ok(['apply', '-f', '-'], manifest);
    const child = ctl.start(['get', '--watch', 'service', '-o', 'json']);
    let out = '';
    child.stdout?.on('data', (data: Buffer) => (out += data.toString()));
    const ended = collect(child);
    await waitFor('what is there', () => out.includes('"present"'));
    await ctl.ok(['apply', '-f', '-'], manifest.replace('x:1', 'x:2'));
    await ctl.ok(['delete', 'service', 'web']);
    await waitFor('the deletion', () => out.includes('"deleted"'));
    child.kill('SIGINT');
    assert.equal((await ended).code, 0);
    const events = out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { type: string; id: string });
    assert.deepEqual(
      events.map(({ type, id }) => `${type} ${id}`),
      ['present web', 'changed web', 'deleted web'],
    );
  });
});

describe('usage', () => {
  test('wrong usage: exit code 2 with a hint', async () => {
    const ctl = new Ctl();
    for (const [args, expected] of [
      [['gte', 'service'], /Did you mean get/],
      [['get', 'servicee'], /did you mean service/],
      [['get'], /missing required argument/],
      [['delete', 'service'], /the id of the service is missing; expected photoncloud-ctl delete service NAME/],
      [['node', 'drain', 'service/web'], /"service\/web" is not a valid node id; expected NODE_ID/],
      [['apply'], /required option/],
      [['get', 'service', '-o', 'xml'], /Allowed choices are table, wide, json, yaml/],
      [['get', 'service', '--endpoint', 'x'], /Did you mean --endpoints/],
      [['apply', '-f', '/no/such/file'], /\/no\/such\/file: can't be read \(ENOENT\)/],
      [['apply', '-f', '-', '--wait=soon'], /--wait: "soon" is not a duration/],
    ] as const) {
      const { code, err } = await ctl.run([...args], { input: manifest });
      assert.equal(code, 2, `${args.join(' ')}: ${err}`);
      assert.match(err, expected);
    }
  });

  test('a process reports the outcome in its exit code, data on stdout and errors on stderr', async () => {
    const ctl = new Ctl();
    await ctl.init();
    for (const [args, code, out, err] of [
      [['--help'], 0, /Exit codes: 0 success, 1 failure/, /^$/],
      [['--version'], 0, /^\d+\.\d+\.\d+\n$/, /^$/],
      [['get', 'service', '-o', 'json'], 0, /^\[\]\n$/, /^$/],
      [['diff', '-f', '-'], 1, /\+ service\/web/, /^$/],
      [['get', 'service', 'web'], 1, /^$/, /there is no service\/web/],
      [['gte', 'service'], 2, /^$/, /Did you mean get/],
      [['init', '--environment', 'dev', '--ca-dir', join(dir, 'another')], 4, /^$/, /exists already/],
    ] as const) {
      const ran = await ctl.process([...args], { input: manifest });
      assert.equal(ran.code, code, `${args.join(' ')}: ${ran.err}`);
      assert.match(ran.out, out);
      assert.match(ran.err, err);
    }
  });

  test('node join runs the agent of this machine with all its arguments, and returns its exit code', async () => {
    const ctl = new Ctl();
    const bin = join(dir, 'bin');
    mkdirSync(bin);
    writeFileSync(join(bin, 'photoncloud-agent'), '#!/bin/sh\necho "$@"\nexit 7\n', { mode: 0o755 });
    const given = ['join', 'https://10.0.0.1:8443', '--token', 't', '--config', '/x.toml', '--help'];
    const { code, out } = await ctl.process(['node', ...given], { env: { PATH: `${bin}:/usr/bin:/bin` } });
    assert.deepEqual([code, out], [7, `${given.join(' ')}\n`]);
    const missing = await ctl.process(['node', ...given], { env: { PATH: '/usr/bin:/bin' } });
    assert.equal(missing.code, 1);
    assert.match(missing.err, /photoncloud-agent is neither in the PATH nor beside/);
  });

  test('a reader that closes the output early causes no failure', async () => {
    const ctl = new Ctl();
    const child = ctl.start(['--help']);
    child.stdin?.end();
    child.stdout?.destroy();
    const { code, err } = await collect(child);
    assert.deepEqual([code, err], [0, '']);
  });

  test('if the store is unreachable, one error names the endpoint and the reason', async () => {
    const ctl = new Ctl();
    const { code, err } = await untilAnswered(() =>
      ctl.process(['get', 'service', '--endpoints', 'http://127.0.0.1:1', '--timeout', '2s']),
    );
    assert.equal(code, 1);
    assert.equal(err.trim().split('\n').length, 1, err);
    assert.match(err, /http:\/\/127\.0\.0\.1:1: .*ECONNREFUSED/);
  });

  test('if the store stops answering, one error names the endpoint within the timeout', async () => {
    const ctl = new Ctl();
    await ctl.init();
    etcd.pause();
    try {
      const { code, err } = await ctl.run(['apply', '-f', '-', '--timeout', '2s'], { input: manifest });
      assert.equal(code, 1);
      assert.match(err, new RegExp(`${etcd.endpoints[0]}.*did not respond within 2 s`));
    } finally {
      etcd.resume();
    }
  });
});
