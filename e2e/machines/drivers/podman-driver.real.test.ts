// The driver docker passes the conformance suite with Podman. The suite runs on the machine, because the driver creates
// bridges there.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import { embeddedScripts } from '#build.ts';
import { importBusybox } from '#e2e/machines/images.ts';
import { bootMachines } from '#e2e/machines/machine.ts';
import { copyTo } from '#e2e/machines/packages.ts';
import { hasControllers } from '#e2e/machines/systems.ts';

const suite = join(import.meta.dirname, '../../../agent/drivers/docker/podman/testing/conformance.ts');
/** For the packages in CommonJS. */
const prelude =
  "import { createRequire as requireOf } from 'node:module'; const require = requireOf(import.meta.url), __dirname = '/';";

test('with Podman, the driver does all that its row claims', async (t) => {
  const site = await bootMachines('podman-driver', ['one']);
  t.after(() => site.stop());
  const [machine] = site.machines;
  const { outputFiles } = await build({
    entryPoints: [suite],
    bundle: true,
    plugins: [embeddedScripts],
    write: false,
    platform: 'node',
    format: 'esm',
    banner: { js: prelude },
    loader: { '.node': 'empty' },
    external: ['cpu-features'],
  });
  await machine.write('/root/suite.mjs', outputFiles[0]?.text ?? '');
  await copyTo(machine, process.execPath, '/root/node');
  await machine.must(
    'chmod +x /root/node; systemctl stop docker.socket docker; nft flush ruleset; systemctl start podman.socket',
  );
  await importBusybox(machine, 'podman');
  await machine.must("tar -C /bin -c busybox | podman import --change 'CMD /busybox' - localhost/unused:1");
  const flags = hasControllers ? '' : "--test-skip-pattern='measures a running unit'";
  const output = await machine.must(`/root/node --test-reporter=tap ${flags} /root/suite.mjs`);
  assert.match(output, /^# pass [1-9]\d+\n# fail 0\n# cancelled 0\n# skipped 0$/m);
  assert.doesNotMatch(await machine.must('ip -brief link'), /^(br|pk)-/m, 'the bridges end with their networks');
});
