// The built programs, as they run on a node: from an empty directory, with nothing but Node.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { chmod, chown, copyFile, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { buildPrograms } from '#build.ts';
import { ctlCodeName, ctlStarterName, type ProgramName, programs } from '#package/programs.ts';
import { version } from '#platform/version.ts';
import { breakTimer, positionOfTimer } from '#testing/stack-trace.ts';
import { startStore } from '#testing/etcd.ts';

interface Ran {
  code: number;
  stdout: string;
  stderr: string;
}

describe('built programs', () => {
  let dist: string;
  let empty: string;

  before(async () => {
    dist = await mkdtemp(join(tmpdir(), 'photoncloud-dist-'));
    empty = await mkdtemp(join(tmpdir(), 'photoncloud-empty-'));
    await buildPrograms(dist);
  });
  after(() => Promise.all([dist, empty].map((dir) => rm(dir, { recursive: true, force: true }))));

  const run = (path: string, ...args: string[]): Promise<Ran> =>
    new Promise((resolve) => {
      // Nothing of the caller's environment but the node of the PATH, which `env` in the first line finds.
      const env = { PATH: `${dirname(process.execPath)}:/usr/bin:/bin`, HOME: empty };
      execFile(path, args, { cwd: empty, env, timeout: 60_000 }, (error, stdout, stderr) => {
        resolve({ code: error ? Number(error.code ?? -1) : 0, stdout, stderr });
      });
    });

  test('only the programs that check or place services contain the library for CEL', async () => {
    const names = Object.keys(programs);
    const texts = await Promise.all(names.map((name) => readFile(join(dist, name), 'utf8')));
    const found = names.filter((_name, at) => texts[at]?.includes('unlistedVariablesAreDyn'));
    assert.deepEqual(found, ['photoncloud-controller', 'photoncloud-ctl']);
  });

  test('programs have only ASCII, and their validators of records do not repeat the code for an error', async () => {
    for (const name of Object.keys(programs))
      assert.equal(/[^\0-~]/.exec(await readFile(join(dist, name), 'latin1'))?.index, undefined, name);

    const validators = await readFile(new URL('../src/model/validation/validators.ts', import.meta.url), 'utf8');
    const [short, long] = [/withError\(/g, /schemaPath:/g].map((form) => validators.match(form)?.length ?? 0);
    assert.ok(Number(short) > 20 * Number(long), `${short} short and ${long} long: adapt shortenErrors to ajv`);
  });

  test('a stack trace of each program names the file and the line of its source', async () => {
    const preload = join(empty, 'broken.cjs');
    await writeFile(preload, breakTimer);
    const position = await positionOfTimer();

    for (const name of Object.keys(programs)) {
      const { stderr } = await run(process.execPath, '--require', preload, join(dist, name));
      assert.ok(stderr.includes(`at runMain (${position})`), stderr);
    }
  });

  test('Node.js does not load the file of --env-file, which may come from a repository', async () => {
    await writeFile(join(empty, 'hostile.cjs'), 'process.exit(42)');
    await writeFile(join(empty, 'hostile.env'), 'NODE_OPTIONS=--require ./hostile.cjs');
    const args = ['stack', 'deploy', '--env-file', 'hostile.env', '--help'];
    assert.equal((await run(join(dist, 'photoncloud-ctl'), ...args)).code, 0);
  });

  /** Lays out the CLI as a package does, in a new home directory. */
  async function installCtl() {
    const home = await mkdtemp(join(empty, 'home-'));
    const code = join(home, ctlCodeName);
    const starter = join(home, 'photoncloud-ctl');
    const preload = join(home, 'home.cjs');
    await copyFile(join(dist, 'photoncloud-ctl'), code);
    await copyFile(join(dist, ctlStarterName), starter);
    await writeFile(preload, `require('os').userInfo = () => ({ homedir: __dirname, username: 'test' });`);

    const caches = join(home, '.cache/photoncloud-ctl');
    const cache = join(caches, 'help');
    const ctl = (...args: string[]) => run(process.execPath, '--require', preload, starter, ...args);
    const uncached = await ctl('--help');
    /** Runs a command. The starter replaces a cache that it has not used. */
    const usesCache = async (): Promise<boolean> => {
      const { ino } = await stat(cache);
      assert.deepEqual(await ctl('--help'), uncached);
      return (await stat(cache)).ino === ino;
    };
    return { cache, caches, code, ctl, usesCache };
  }

  test('the second run of a command uses the code cache of the first, and a mistyped command has none', async () => {
    const { caches, ctl, usesCache } = await installCtl();
    assert.equal(await usesCache(), true);
    assert.equal((await ctl('statsu')).code, 2);
    assert.match((await ctl('status', '--help')).stdout, /Usage: photoncloud-ctl status/);
    assert.deepEqual((await readdir(caches)).sort(), ['help']);
  });

  test('the starter prints the version without the code of the commands', async () => {
    const { code, ctl } = await installCtl();
    await writeFile(code, 'throw 1');
    assert.deepEqual(await ctl('--version'), { code: 0, stdout: `${version}\n`, stderr: '' });
  });

  test('a code cache that is damaged, or that another user can write, is not used', async () => {
    const { cache, caches, ctl, usesCache } = await installCtl();
    await writeFile(cache, (await readFile(cache)).fill(0, 1000, 2000));
    assert.equal(await usesCache(), false);
    await chmod(cache, 0o620);
    assert.equal(await usesCache(), false);
    if (process.getuid?.() === 0) {
      await chown(cache, 1, 1);
      assert.equal(await usesCache(), false);
    }

    await rm(cache);
    await chmod(caches, 0o777);
    assert.equal((await ctl('--help')).code, 0);
    assert.deepEqual(await readdir(caches), []);
  });

  test('after an upgrade to code of the same length, the CLI runs the new code', async () => {
    const { code, ctl } = await installCtl();
    await writeFile(code, (await readFile(code, 'utf8')).replaceAll('Usage:', 'USAGE:'));
    assert.match((await ctl('--help')).stdout, /USAGE:/);
  });

  for (const name of Object.keys(programs) as ProgramName[]) {
    test(`${name} prints its version and help, and exits with code 2 for an unknown option`, async () => {
      const path = join(dist, name);
      assert.equal((await stat(path)).mode & 0o777, 0o755);
      assert.match(await readFile(path, 'utf8'), /^#!\/(usr\/bin\/env node|bin\/sh)\n/);
      assert.deepEqual(await run(path, '--version'), { code: 0, stdout: `${version}\n`, stderr: '' });
      const help = await run(path, '--help');
      assert.deepEqual([help.code, help.stderr], [0, '']);
      assert.match(help.stdout, new RegExp(`Usage: ${name} `));
      const wrong = await run(path, '--no-such-option');
      assert.equal(wrong.code, 2, wrong.stderr);
      assert.match(wrong.stderr, /no-such-option|--config/);
    });
  }

  test('a copied program runs in an ES module package, in a CommonJS package and outside any package', async () => {
    for (const type of ['module', 'commonjs', undefined]) {
      const dir = join(empty, String(type));
      await mkdir(dir);
      if (type) await writeFile(join(dir, 'package.json'), JSON.stringify({ type }));
      const copy = join(dir, 'photoncloud-ctl');
      await copyFile(join(dist, 'photoncloud-ctl'), copy);
      assert.deepEqual(await run(copy, '--version'), { code: 0, stdout: `${version}\n`, stderr: '' }, String(type));
    }
  });

  test('with an old Node.js, each program exits and names the required version', async () => {
    // What an old one lacks, and the version that it says.
    const old = join(empty, 'old.cjs');
    await writeFile(
      old,
      "Object.defineProperty(process, 'versions', { value: { node: '18.20.8' } }); delete process.getBuiltinModule; delete Promise.withResolvers;",
    );
    for (const name of Object.keys(programs)) {
      const ran = await run(process.execPath, '--require', old, join(dist, name), '--version');
      const stderr = `${name} needs Node.js 26 or newer; ${process.execPath} is version 18.20.8\n`;
      assert.deepEqual(ran, { code: 2, stdout: '', stderr });
    }
  });

  test('programs contain no native or SSH code, and licences and the native store module are separate files', async () => {
    const scripts = [ctlStarterName, ...Object.keys(programs)].flatMap((name) => [name, `${name}.map`]);
    assert.deepEqual(
      (await readdir(dist)).sort(),
      ['THIRD-PARTY-LICENSES.txt', 'bundled-packages.json', 'photoncloud-chainfire.node', ...scripts].sort(),
    );
    for (const name of Object.keys(programs))
      assert.doesNotMatch(
        await readFile(join(dist, name), 'latin1'),
        /require\([^)]*\.node["'`]|cpu-features|ssh-userauth/,
        name,
      );
    const licences = await readFile(join(dist, 'THIRD-PARTY-LICENSES.txt'), 'utf8');
    for (const name of ['etcd3', 'pino', '@grpc/grpc-js', 'node-forge', '@homebridge/ciao', '@homebridge/dbus-native'])
      assert.match(licences, new RegExp(`^${name} \\d`, 'm'));
    assert.match(licences, /Howard Chu.*The OpenLDAP Public License.*Yann Collet/s);
  });

  test('two builds produce identical files', async () => {
    const again = join(empty, 'again');
    await buildPrograms(again, ['photoncloud-ctl']);
    assert.ok((await readFile(join(again, 'photoncloud-ctl'))).equals(await readFile(join(dist, 'photoncloud-ctl'))));
  });

  test('ctl reads and writes a real store', async () => {
    const etcd = await startStore();
    try {
      const ctl = (...args: string[]) =>
        run(join(dist, 'photoncloud-ctl'), '--endpoints', etcd.endpoints.join(','), '--cluster', 'demo', ...args);
      const manifest = join(empty, 'node.json');
      await writeFile(
        manifest,
        JSON.stringify({
          kind: 'node',
          node_id: 'node-1',
          ip: '10.0.0.1',
          hostname: 'one',
          roles: ['worker'],
          labels: {},
        }),
      );
      const init = await ctl('cluster', 'init', '--environment', 'dev', '--ca-dir', join(empty, 'ca'));
      assert.equal(init.code, 0, init.stderr);
      const applied = await ctl('apply', '-f', manifest);
      assert.equal(applied.code, 0, applied.stderr);
      const got = await ctl('get', 'node', '-o', 'json');
      assert.equal(got.code, 0, got.stderr);
      assert.match(got.stdout, /"node_id": ?"node-1"/);
      const missing = await ctl('get', 'node', 'node-9');
      assert.equal(missing.code, 1);
      assert.match(missing.stderr, /node-9/);
    } finally {
      await etcd.stop();
    }
  });
});
