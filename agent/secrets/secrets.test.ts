import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AgentConfig } from '#agent/config/config.ts';
import { type Bed, cluster, withBed } from '#agent/testing/testbed.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Assignment, Event, JobOutput, Run, SecretUse } from '#model/core/generated.ts';
import { keyOf, reportedKeyOf } from '#model/core/keys.ts';

const key = keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0');
const directory = '/run/memory/node-1/web_web-0';
const versionOf = (value: string): string => sha256Hex(value).slice(0, 16);
const pair = (number: number): [SecretUse, string][] => [
  [{ name: 'cert', on_change: 'signal' }, `cert-value-${number}`],
  [{ name: 'key', on_change: 'signal' }, `key-value-${number}`],
];

/** Assigns the instance with these values, or changes them. */
async function give(bed: Bed, values: [SecretUse, string][], base: Run = { image: 'example/app:1' }): Promise<void> {
  for (const [{ name }, value] of values)
    bed.authority.secrets.push({ name, version: versionOf(value), value: Buffer.from(value) });
  const run = { ...base, secrets: values.map(([use, value]) => ({ ...use, version: versionOf(value) })) };
  const assignment = await bed.read<Assignment>(key);
  await (assignment ? bed.put(key, { ...assignment, run }) : bed.assign('web-0', { run }));
}

async function started(
  bed: Bed,
  values: [SecretUse, string][],
  config: Partial<AgentConfig> = {},
  run?: Run,
): Promise<void> {
  await bed.cluster('node-1');
  bed.run('node-1', config);
  await give(bed, values, run);
  await bed.untilState('web-0', 'ready');
}

const untilHas = (bed: Bed, value: string): Promise<void> =>
  bed.clock.until(
    async () => (await bed.instance('web-0'))?.secret_versions?.includes(versionOf(value)) === true,
    120_000,
    value,
  );
const untilReason = (bed: Bed, code: string): Promise<void> =>
  bed.clock.until(async () => (await bed.instance('web-0'))?.reason_code === code, 120_000, code);
const filesWith = (bed: Bed, text: string): string[] =>
  bed.host.files
    .all()
    .filter((path) => [text, btoa(text)].some((encoded) => bed.host.files.read(path)?.includes(encoded)));
const startsOf = (bed: Bed): number => bed.host.starts.filter(({ instance }) => instance === 'web-0').length;
const loseControllers = (bed: Bed): void =>
  bed.host.gate.plan('signer.secrets', { kind: 'fail' }, Number.POSITIVE_INFINITY);

function restart(bed: Bed, { boots = false, ...config }: Partial<AgentConfig> & { boots?: boolean } = {}): void {
  bed.runs.at(-1)?.life.end();
  if (boots) bed.host.reboot();
  bed.run('node-1', config);
}

test('an instance waits for its secret with the cause that the controller gives', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const error = new PhotonError('api_unreachable', 'this controller lacks the master key', { next: 'Copy it' });
    bed.host.gate.plan('signer.secrets', { kind: 'fail', error }, 6);
    bed.run();
    await give(bed, pair(1));
    await untilReason(bed, 'secret_pending');
    const details = { secrets: ['cert', 'key'], problem: 'this controller lacks the master key', advice: 'Copy it' };
    assert.deepEqual([(await bed.instance('web-0'))?.reason_details, bed.units()], [details, []]);
    await bed.untilState('web-0', 'ready');
    assert.deepEqual(bed.host.signals, []);
  }));

test('values are only in memory, also the variable of a process', () =>
  withBed(async (bed) => {
    const values: [SecretUse, string][] = [[{ name: 'password', env: 'PASSWORD' }, 'password-value'], ...pair(1)];
    await started(bed, values, {}, { driver: 'process', command: ['/app'] });
    assert.deepEqual(filesWith(bed, 'password-value'), [`${directory}/variables.json`]);
    assert.deepEqual(filesWith(bed, 'key-value-1'), [`${directory}/files/key`]);
    assert.equal(bed.host.files.modeOf(`${directory}/files/key`), 0o400);
    assert.equal(bed.host.processes.running('app-web-0')?.spec.env['PHOTONCLOUD_SECRETS'], `${directory}/files`);
  }));

test('files that change together cause one signal; a file with `none` and a restart of the agent cause none', () =>
  withBed(async (bed) => {
    const quiet = (value: string): [SecretUse, string] => [{ name: 'list', on_change: 'none' }, value];
    await started(bed, [...pair(1), quiet('list-1')]);
    await give(bed, [...pair(2), quiet('list-1')]);
    await untilHas(bed, 'key-value-2');
    assert.deepEqual(bed.host.signals, ['web-0 SIGHUP']);
    restart(bed);
    await give(bed, [...pair(2), quiet('list-2')]);
    await untilHas(bed, 'list-2');
    assert.deepEqual([bed.host.signals.length, startsOf(bed)], [1, 1]);
    assert.deepEqual(filesWith(bed, 'list-'), [`${directory}/files/list`]);
    assert.equal(bed.host.files.list('/data/node-1/secrets').length, 3);
  }));

test('a version is reported only after its signal, and an app that restarts before it needs none', () =>
  withBed(async (bed) => {
    await started(bed, pair(1));
    bed.host.gate.plan('engine.signal', { kind: 'fail' }, Number.POSITIVE_INFINITY);
    await give(bed, pair(2));
    await bed.clock.advance(20_000);
    assert.equal(bed.host.files.read(`${directory}/files/key`), 'key-value-2');
    assert.ok((await bed.instance('web-0'))?.secret_versions?.includes(versionOf('key-value-1')));
    bed.host.crashUnit('web-0', 1);
    await bed.clock.until(() => startsOf(bed) === 2, 120_000, 'the restart');
    await untilHas(bed, 'key-value-2');
  }));

test('after a boot without controllers, an app starts with the last versions that its node has', () =>
  withBed(async (bed) => {
    await started(bed, pair(1));
    loseControllers(bed);
    await give(bed, pair(2));
    await bed.clock.advance(5000);
    restart(bed, { boots: true });
    await bed.clock.until(() => startsOf(bed) === 2, 120_000, 'the start');
    assert.equal(bed.host.files.read(`${directory}/files/key`), 'key-value-1');
  }));

test('with keep_secrets = false the disk loses its secrets, and after a boot the app waits for a controller', () =>
  withBed(async (bed) => {
    const policy = { keep_secrets: false };
    await started(bed, pair(1));
    loseControllers(bed);
    restart(bed, { policy });
    await bed.clock.advance(60_000);
    assert.deepEqual(
      [bed.host.files.all().filter((path) => path.includes('secrets')), bed.units()],
      [[], ['web-0 running']],
    );
    restart(bed, { policy, boots: true });
    await untilReason(bed, 'secret_pending');
    assert.equal(startsOf(bed), 1);
  }));

test('a value that no variable can have is refused without being shown', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await give(bed, [[{ name: 'blob', env: 'BLOB' }, 'hidden\0']]);
    await untilReason(bed, 'process_failed');
    assert.match(
      (await bed.instance('web-0'))?.reason ?? '',
      /^process_failed: the secret blob can't be an environment variable: its value is not text$/,
    );
  }));

const login: [SecretUse, string][] = [[{ name: 'url', env: 'URL' }, 'postgres://app:swordfish@db']];
const prints = 'refused swordfish\n';

async function crashOutput(bed: Bed): Promise<unknown> {
  bed.host.crashUnit('web-0', 1);
  const read = () => bed.read<Event>(reportedKeyOf(cluster, 'node-1', 'event', 'instance', 'web-0', 'crashed'));
  await bed.clock.until(async () => (await read()) !== undefined, 120_000, 'the event');
  return (await read())?.details?.['output'];
}

test('a secret that an app has printed is hidden in the event of its crash, even after a restart of the agent', () =>
  withBed(async (bed) => {
    const policy = { keep_secrets: false };
    bed.host.behaviour = () => ({ prints });
    await started(bed, login, { policy });
    restart(bed, { policy });
    await bed.clock.advance(60_000);
    assert.match(String(await crashOutput(bed)), /refused \*\*\* /);
  }));

test('an agent that lacks the secrets of an app stores none of its output', () =>
  withBed(async (bed) => {
    const policy = { keep_secrets: false };
    bed.host.behaviour = () => ({ prints });
    await started(bed, login, { policy });
    loseControllers(bed);
    restart(bed, { policy });
    await bed.clock.advance(60_000);
    assert.match(String(await crashOutput(bed)), /^\(not stored: /);
  }));

test('a secret that a health command has printed is hidden in the reason of the instance', () =>
  withBed(async (bed) => {
    await started(bed, login);
    bed.host.behaviour = () => ({ prints, healthyAfterMs: 1e9 });
    const { run } = (await bed.read<Assignment>(key)) ?? assert.fail();
    await bed.assign('web-1', { ...(run && { run }), health: { type: 'command', command: ['check'] } });
    const reported = async () => JSON.stringify(await bed.instance('web-1'));
    await bed.clock.until(async () => (await reported()).includes('refused'), 120_000, 'the failed check');
    assert.doesNotMatch(await reported(), /swordfish/);
  }));

test('a secret that a job has printed is hidden in its stored output', () =>
  withBed(async (bed) => {
    await started(bed, login);
    bed.host.behaviour = () => ({ prints, exitAfterMs: 10, exitCode: 1 });
    const ids = { service: 'web', run_id: 'r1' };
    await bed.put(keyOf(cluster, 'job-run', 'web', 'r1'), {
      ...ids,
      trigger: 'operator',
      created_at: '2026-01-01T00:00:00Z',
    });
    const { run } = (await bed.read<Assignment>(key)) ?? assert.fail();
    await bed.assign('web-1', {
      ...(run && { run }),
      health: { type: 'none' },
      job: { run_id: 'r1', index: 0, attempt: 1 },
    });
    await bed.untilState('web-1', 'gone');
    const output = await bed.read<JobOutput>(reportedKeyOf(cluster, 'node-1', 'job-output', 'web', 'r1', '0'));
    assert.equal(output?.text, 'web-1 starts\nrefused ***\nends with 1\n');
  }));
