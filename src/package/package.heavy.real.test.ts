// `make package`, checked with the tools of each format.
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { withReleases } from '#install/ssh/releases.ts';
import { createScratch, freePort, type Scratch, waitFor } from '#testing/scratch.ts';
import { runProgram } from '#platform/system/exec.ts';
import { version } from '#platform/version.ts';

let scratch: Scratch;
let dir: string;
const shell = (script: string): Promise<string> => runProgram('sh', ['-ec', `cd ${dir}/out; ${script}`]);

before(async () => {
  scratch = await createScratch('packages');
  ({ dir } = scratch);
  await runProgram(process.execPath, [join(import.meta.dirname, 'main.ts'), join(dir, 'out')]);
});
after(() => scratch?.close());

test('each package has a checksum, and the six for machines contain the same release', async () => {
  assert.equal((await shell('sha256sum --check SHA256SUMS')).match(/: OK$/gm)?.length, 7);
  const files = readdirSync(join(dir, 'out')).flatMap((name) =>
    /^SHA256SUMS$|\.tgz$/.test(name) ? [] : [join(dir, 'out', name)],
  );
  await withReleases(files, async (releases) => {
    assert.equal(new Set(releases.map(({ id }) => id)).size, 1);
    assert.deepEqual(releases.map(({ arch }) => arch).sort(), ['amd64', 'amd64', 'amd64', 'arm64', 'arm64', 'arm64']);
    for (const { arch, dir: release } of releases.filter(
      (release) => release.arch === (process.arch === 'x64' ? 'amd64' : process.arch),
    ))
      assert.equal(
        await runProgram('env', ['PATH=/usr/bin:/bin', join(release, 'photoncloud-ctl'), '--version']),
        `${version}\n`,
        arch,
      );
  });
});

test('the .deb and the .rpm depend on nftables and recommend Docker and Caddy, and man reads their pages', async () => {
  assert.match(
    await shell('dpkg-deb --field *_amd64.deb Depends Recommends'),
    /nftables.*\nRecommends: docker\.io.*caddy/,
  );
  assert.match(
    await shell(`rpm --dbpath ${dir}/rpm -qp --requires --recommends *.x86_64.rpm`),
    /nftables.*docker-ce.*caddy|nftables.*caddy.*docker-ce/s,
  );
  const page = await shell(
    `dpkg-deb --fsys-tarfile *_amd64.deb | tar -xO ./usr/share/man/man1/photoncloud-ctl.1.gz | zcat | man --warnings -l - 2>&1`,
  );
  assert.match(page, /photoncloud-ctl stack deploy/);
  assert.doesNotMatch(page, /warning:/);
  const summaries = await shell(
    `dpkg-deb --extract *_amd64.deb ${dir}/pages; lexgrog ${dir}/pages/usr/share/man/man1/photoncloud-*`,
  );
  assert.match(summaries, /"photoncloud-mesh-agent - The sidecar/);
  assert.doesNotMatch(summaries, / --\w/);
});

test('each package has the pages that messages name', async () => {
  const page = /share\/doc\/photoncloud\/docs\/guides\/routes\.md$/.source;
  assert.match(await shell('dpkg-deb --fsys-tarfile *_amd64.deb | tar -t'), new RegExp(`^\\./usr/${page}`, 'm'));
  assert.match(await shell(`rpm --dbpath ${dir}/rpm -qpl *.x86_64.rpm`), new RegExp(`^/usr/${page}`, 'm'));
  assert.match(await shell('tar -tf *_amd64.tar.gz'), new RegExp(page, 'm'));
});

test('the store of the arm64 package runs under qemu, and its ctl creates a cluster there', async (t) => {
  await shell('dpkg-deb --extract *_arm64.deb ../arm64');
  const release = join(dir, 'arm64/usr/lib/photoncloud');
  const stopping = new AbortController();
  const run = (name: string, ...args: string[]): Promise<string> =>
    runProgram(
      'qemu-aarch64-static',
      ['-L', '/usr/aarch64-linux-gnu', join(release, 'node'), join(release, `photoncloud-${name}`), ...args],
      {
        env: { HOME: dir },
        signal: stopping.signal,
      },
    );
  const url = `http://127.0.0.1:${await freePort()}`;
  mkdirSync(join(dir, 'store'));
  const store = run('chainfire', '--data-dir', join(dir, 'store'), '--listen-client-url', url).catch(
    (error: unknown) => error,
  );
  t.after(() => stopping.abort());
  const listens = waitFor('the store', async () => (await fetch(`${url}/health`)).ok);
  assert.equal(await Promise.race([listens, store]), true);
  const flags = ['--endpoints', url, '--cluster', 'arm', '--timeout', '5m'];
  assert.match(
    await run('ctl', ...flags, 'init', '--environment', 'dev', '--ca-dir', join(dir, 'ca')),
    /cluster arm \(dev\) created/,
  );
});
