// The renewal of the certificates of root and of local users, whatever the users do to their files. Needs no root:
// the machine's directories are temporary ones, and the process keeps its ids.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs, { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { installPaths } from '#model/install/installation.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueStoreCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { diskFiles, fileError } from '#platform/system/files.ts';
import type { InstallHost } from '#install/context.ts';
import { changeSettings } from '#install/machine/settings.ts';
import type { Administrator } from '#install/store/admin.ts';
import { renewOperators } from './renew.ts';

const clusterId = 'demo';
const now = Date.now();
const { issuing } = createAuthorities({ clusterId, now });
const users = { 1000: 'alice', 1001: 'bob' };
const [root, alice, bob] = ['', '-alice', '-bob'].map((name) => `the certificate of operator${name}@demo`);

/** A store that has all users, and no revocation. */
const administrator = {
  access: { hasUser: async () => true },
  admin: { clusterId, store: { get: async () => ({}) } },
} as unknown as Required<Administrator>;

function issue(name?: string): string {
  const client = { kind: 'operator', ...(name !== undefined && { name }) } as const;
  const publicKey = generateKey().privateKey;
  return issueStoreCertificate(issuing, { clusterId, client, publicKey, now, lifetimeMs: 60_000 }).certPem;
}

/** Creates a machine on which all certificates are due, and returns the directory with its files. */
function createMachine(t: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-renew-'));
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
    process.env['PATH'] = process.env['PATH']?.replace(`${dir}:`, '');
    rmSync(dir, { recursive: true });
  });
  const paths: Record<keyof typeof installPaths, string> = installPaths;
  t.mock.property(paths, 'settings', dir);
  t.mock.property(paths, 'localUsers', join(dir, 'local-users'));
  for (const name of ['setgroups', 'setegid', 'seteuid'] as const)
    t.mock.method(process as Required<NodeJS.Process>, name, () => undefined);
  t.mock.method(fs.promises, 'mkdtemp', async () => mkdtempSync(join(dir, 'out-')));
  syncBuiltinESMExports();
  process.env['PATH'] = `${dir}:${process.env['PATH']}`;

  writeFileSync(join(dir, 'getent'), `#!/bin/sh\ngrep ":$3:" '${dir}/passwd'\n`, { mode: 0o755 });
  writeFileSync(join(dir, 'demo.crt'), issue());
  mkdirSync(installPaths.localUsers);
  for (const [uid, name] of Object.entries(users)) {
    const certPem = issue(name);
    writeFileSync(join(dir, 'passwd'), `${name}:x:${uid}:${uid}::${dir}/${name}:/bin/sh\n`, { flag: 'a' });
    writeFileSync(join(installPaths.localUsers, `${uid}.crt`), certPem);
    mkdirSync(fileOf(dir, name, ''), { recursive: true });
    writeFileSync(fileOf(dir, name, 'demo.crt'), certPem);
    writeFileSync(fileOf(dir, name, 'config.toml'), '[cluster]\ncluster_id = "demo"\n');
  }
  return dir;
}

const fileOf = (dir: string, user: string, name: string): string => join(dir, user, '.config/photoncloud', name);

/** Runs the renewal, and returns its lines. Calls `onIssue` with the user's name while `store credentials` runs. */
async function renew(onIssue: (name: string | undefined) => void = () => undefined): Promise<string[]> {
  let printed = '';
  const execute: InstallHost['execute'] = async ({ args, terminal }) => {
    const [name, out] = ['--name', '--out'].map((flag) => args.find((_arg, at) => args[at - 1] === flag));
    onIssue(name);
    if (out !== undefined)
      for (const end of ['-ca.crt', '.crt', '.key']) writeFileSync(join(out, clusterId + end), issue(name));
    terminal.out('{}');
    return 0;
  };
  const host = { execute, terminal: { out: (text: string) => void (printed += text) } } as InstallHost;
  await renewOperators(host, clusterId, { isDue: () => true }, (act) => act(administrator, ['https://10.0.0.1:2379']));
  return printed.trimEnd().split('\n');
}

function replace(path: string, create: (path: string) => void): void {
  rmSync(path);
  create(path);
}

const unreadableFiles: Record<string, (path: string) => void> = {
  'a FIFO': (path) => execFileSync('mkfifo', [path]),
  'a symlink to a device': (path) => symlinkSync('/dev/null', path),
  'a symlink to itself': (path) => symlinkSync(path, path),
  'a large file': (path) => {
    writeFileSync(path, '');
    truncateSync(path, 2 ** 21);
  },
};

const brokenTexts = {
  'invalid TOML': 'password = "hunter2\n',
  'too deeply nested': `[cluster]\n${'a.'.repeat(50_000)}a = 1\n`,
};

test('the certificate of root is renewed before any home directory is read', async (t) => {
  createMachine(t);
  const steps: string[] = [];
  t.mock.method(process as Required<NodeJS.Process>, 'seteuid', () => void steps.push('act as a user'));

  const lines = await renew((name) => steps.push(`issue for ${name ?? 'root'}`));
  assert.equal(steps[0], 'issue for root');
  assert.deepEqual(lines, [`renewed ${root}`, `renewed ${alice}`, `renewed ${bob}`]);
  assert.deepEqual(await renew(), lines, 'the new certificates are renewed too');
});

for (const [kind, create] of Object.entries(unreadableFiles)) {
  test(`a user whose configuration or certificate is ${kind} is skipped`, async (t) => {
    const dir = createMachine(t);
    replace(fileOf(dir, 'alice', 'config.toml'), create);
    replace(fileOf(dir, 'bob', 'demo.crt'), create);
    assert.deepEqual(await renew(), [`renewed ${root}`]);
  });

  test(`a configuration that becomes ${kind} during the renewal stops no other user's`, async (t) => {
    const file = fileOf(createMachine(t), 'alice', 'config.toml');
    const [, refusal = '', last] = await renew((name) => name === 'alice' && replace(file, create));
    assert.ok(refusal.startsWith(`did not renew ${alice}: ${file}: `), refusal);
    assert.equal(last, `renewed ${bob}`);

    // As for a new address of the machine.
    await assert.rejects(changeSettings(file, clusterId, { cluster: { endpoints: [] } }), { where: file });
  });
}

for (const [kind, text] of Object.entries(brokenTexts))
  test(`a configuration that is ${kind} gets one line without its content, and its user keeps the certificate`, async (t) => {
    const dir = createMachine(t);
    const readCertificate = (): string => readFileSync(fileOf(dir, 'alice', 'demo.crt'), 'utf8');
    const previous = readCertificate();
    writeFileSync(fileOf(dir, 'alice', 'config.toml'), text);

    const [, refusal = '', ...rest] = await renew();
    assert.ok(refusal.startsWith(`did not renew ${alice}: `), refusal);
    assert.deepEqual(rest, [`renewed ${bob}`]);
    assert.equal(readCertificate(), previous);
  });

test("a full home directory stops no other user's renewal, and fails no run", async (t) => {
  const dir = createMachine(t);
  const write = diskFiles.write.bind(diskFiles);
  t.mock.method(diskFiles, 'write', (path: string, content: string, mode: number) =>
    path.startsWith(join(dir, 'alice'))
      ? Promise.reject(fileError(path, { code: 'EDQUOT' }))
      : write(path, content, mode),
  );

  const [, refusal = '', last] = await renew();
  assert.match(refusal, /^did not renew .*alice.*no space left/);
  assert.equal(last, `renewed ${bob}`);
});
