// Runs the same etcdctl commands against etcd and Chainfire and compares the output.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { after, before, test } from 'node:test';
import { type RunningServer, subjects } from './testing/subjects.ts';

/** Commands, some with input. `normal` removes what differs between runs. */
const script: (string | [string, string])[] = [
  'put a 1',
  'put b 2',
  'put a 3 --prev-kv',
  'get a',
  'get a --print-value-only',
  'get a -w fields',
  'get a b',
  'get a --from-key',
  'get a --from-key --keys-only --order=DESCEND --sort-by=KEY',
  'get a --rev=2',
  'del b --prev-kv',
  'del nothing',
  ['txn', 'value("a") = "3"\n\nput a 4\nget a\n\nput a 5\n\n'],
  ['txn', 'mod("a") > "1000"\n\nput a 4\n\nget a\ndel a\n\n'],
  'put a 6',
  'put a --ignore-value=true',
  'put missing --ignore-value=true',
  'lease grant 100',
  'lease list',
  'put kept 1 --lease={lease}',
  'lease timetolive {lease} --keys',
  'lease keep-alive {lease} --once',
  'lease revoke {lease}',
  'get kept',
  'compaction 5',
  'get a --rev=3',
  'compaction 5',
  'compaction 9999',
  'lock mutex echo held',
  'member list',
  'endpoint health',
  'alarm list',
  'alarm disarm',
  'defrag',
  'user add root:secret',
  'user list',
  'user get root',
  'role add reader',
  'role grant-permission reader read a b',
  'role grant-permission reader readwrite c --prefix',
  'role get reader',
  'role list',
  'user add ann:ann',
  'user grant-role ann reader',
  'user get ann',
  'user grant-role root root',
  'auth enable',
  'get a',
  'get a --user ann:ann',
  'get a --user ann:wrong',
  'put a 7 --user ann:ann',
  'put c 7 --user ann:ann',
  'role revoke-permission reader a b --user root:secret',
  'get a --user ann:ann',
  'user revoke-role ann reader --user root:secret',
  'user delete ann --user root:secret',
  'role delete reader --user root:secret',
  'auth disable --user root:secret',
  'get a',
];

const servers: Record<string, RunningServer> = {};

before(async () => {
  for (const [name, start] of Object.entries(subjects)) servers[name] = await start();
});

after(async () => {
  for (const server of Object.values(servers)) await server.stop();
});

/** `until`: etcdctl is interrupted, as with Ctrl-C, when this returns true for its output. */
function etcdctl(url: string, args: string[], input = '', until?: (said: string) => boolean): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn('etcdctl', ['--endpoints', url, '--command-timeout=10s', ...args], {
      env: { ...process.env, ETCDCTL_API: '3' },
    });
    // Kept apart, because the order between the two streams is not defined.
    const said = { out: '', err: '' };
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      said.out += text;
      if (until?.(said.out)) child.kill('SIGINT');
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => (said.err += text));
    child.once('error', reject);
    child.once('close', (code) => resolve(`${said.out}${said.err}exit ${code}`));
    // etcdctl may end before it reads its input.
    child.stdin.on('error', () => undefined).end(input);
  });
}

/** Removes names, times and addresses, which differ between servers. */
function normal(text: string, url: string): string {
  return text
    .replaceAll(url, 'URL')
    .replaceAll(url.replace('http://', ''), 'URL')
    .replace(/\{"level".*?"error":"([^"]*)"\}/g, '$1')
    .replace(/took = \S+|took [\d.]+\S*/g, 'took')
    .replace(/"(ClusterID|MemberID|RaftTerm|Lease)" : \d+/g, '"$1"')
    .replace(/remaining\(\d+s\)/g, 'remaining')
    .replace(/\b[0-9a-f]{13,16}\b/g, 'ID')
    .replace(/^ID, started.*$/gm, 'ID, started');
}

test('each command has the same output', async () => {
  const leases: Record<string, string> = {};
  for (const line of script) {
    const [command, input] = typeof line === 'string' ? [line, undefined] : line;
    const said: Record<string, string> = {};
    for (const [name, { url }] of Object.entries(servers)) {
      const args = command.replace('{lease}', leases[name] ?? '').split(' ');
      const text = await etcdctl(url, args, input);
      leases[name] = /^lease ([0-9a-f]+) granted/.exec(text)?.[1] ?? leases[name] ?? '';
      said[name] = normal(text, url);
    }
    assert.equal(said['chainfire'], said['etcd'], command);
  }
});

test('commands that run until they are interrupted have the same output', async () => {
  const said: Record<string, string[]> = {};
  for (const [name, { url }] of Object.entries(servers)) {
    for (const value of ['1', '2']) await etcdctl(url, ['put', 'watched', value]);
    const from = /"Revision" : (\d+)/.exec(await etcdctl(url, ['get', 'watched', '-w', 'fields']))?.[1] ?? '';
    const watched = await etcdctl(url, ['watch', 'watched', '--prev-kv', `--rev=${Number(from) - 1}`], '', (text) =>
      text.endsWith('\nwatched\n2\n'),
    );
    const elected = await etcdctl(url, ['elect', 'leader', 'me'], '', (text) => text.endsWith('\nme\n'));
    said[name] = [watched, elected].map((text) => normal(text, url));
  }
  assert.deepEqual(said['chainfire'], said['etcd']);
  assert.match(said['etcd']?.[0] ?? '', /PUT\nwatched\n1\nPUT\nwatched\n1\nwatched\n2/);
});

// Each takes a minute: only `make soak-chainfire` has the time.
if (process.env['CHECK_PERF'] !== undefined) {
  test('check perf passes', async () => {
    for (const { url } of Object.values(servers)) {
      const said = await etcdctl(url, ['check', 'perf', '--load=s', '--auto-compact', '--auto-defrag']);
      assert.match(said, /PASS: Throughput is \d+ writes\/s\n/);
      assert.match(said, /PASS\nexit 0$/);
    }
  });
}
