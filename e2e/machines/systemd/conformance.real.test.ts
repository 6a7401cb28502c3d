// Runs testing/suites.ts on a machine with systemd.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import { embeddedScripts } from '#build.ts';
import { bootMachines } from '#e2e/machines/machine.ts';
import { copyTo } from '#e2e/machines/packages.ts';
import { hasControllers } from '#e2e/machines/systems.ts';

test('with transient units, the driver process passes the conformance suite and the tests of units', async (t) => {
  const site = await bootMachines('units', ['one']);
  t.after(() => site.stop());
  const [machine] = site.machines;
  const { outputFiles } = await build({
    entryPoints: [join(import.meta.dirname, 'testing/suites.ts')],
    bundle: true,
    plugins: [embeddedScripts],
    platform: 'node',
    format: 'esm',
    // For Docker's client, which the harness imports.
    external: ['*.node'],
    define: { __dirname: '"/"' },
    banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
    write: false,
  });
  await machine.write('/srv/suites.mjs', outputFiles[0]?.text ?? '');
  await copyTo(machine, process.execPath, '/usr/local/bin/node');
  const withLimits = 'limits a unit|share their own files';
  const flags = hasControllers ? '' : `--test-skip-pattern='${withLimits}'`;
  const { code, stdout, stderr } = await machine.run(
    `chmod +x /usr/local/bin/node; STARTS_UNITS=1 node --test-reporter=spec ${flags} /srv/suites.mjs`,
  );
  process.stdout.write(stdout.replaceAll(/^(?=.)/gm, '    '));
  assert.equal(code, 0, stderr);
  assert.equal(
    await machine.must("systemctl list-units --all --no-legend 'photoncloud-*'; ls /run/credentials | grep app- || :"),
    '',
  );
});
