// Programs decide by codes and details: a sentence may change at any time.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

const root = new URL('../../../', import.meta.url).pathname;

const sentence = '(?:message|reason|cause|problem|sentence)';
const reads = new RegExp(
  [
    `\\b${sentence}\\)?[?!]?\\.(?:match|matchAll|includes|startsWith|endsWith|split|replace|replaceAll|search|indexOf)\\(`,
    `\\.(?:exec|test)\\([^)]*\\b${sentence}\\b`,
    `\\b(?:message|sentence) === ['\`][^'\`]`,
  ].join('|'),
);

/** Files that read such text, and why they may. */
const exceptions: Readonly<Record<string, string>> = {
  'agent/ingress/route-certificates.ts': 'errors of Caddy',
  'agent/drivers/docker/api/errors.ts': 'errors of the Docker Engine',
  'agent/drivers/docker/mounts.ts': 'errors of the Docker Engine',
  'agent/grants/host-paths.ts': 'removes the path from an error of Node.js',
  'agent/grants/relabel.ts': 'errors of chcon',
  'controller/nodes/join.ts': 'a code, not a sentence',
  'mesh-agent/http2/request.ts': 'encodes a header',
  'mesh-agent/io/call-failure.ts': 'removes line breaks',
  'src/chainfire/data/disk-reserve.ts': 'errors of LMDB',
  'src/install/machine/access.ts': 'errors of the TOML parser',
  'src/install/upgrade/upgrade.ts': 'removes the name of the program on the other machine',
  'src/ops/stacks/carry-out.ts': 'removes the remark that nothing was written',
  'src/ops/store/known.ts': 'names a file unless the error of Node.js does',
  'src/model/core/errors.ts': 'removes the full stop of foreign text',
  'src/model/explain/reasons.ts': 'removes the code before a text',
  'src/model/secrets/app-output.ts': 'removes the output that it has added; stored failures quote it without details',
  'src/api/client.ts': 'adds the code of Node.js unless its error has it',
  'src/plan/access/audit/chain.ts': 'the field holds a number and a digest there',
  'src/plan/ingress/dns-certificates/steps.ts': 'removes control characters from an error of lego',
  'src/plan/moves/together.ts': 'adds no note that the failure of another move has already',
  'src/platform/program/command-line.ts': 'errors of commander',
  'src/platform/config.ts': 'errors of the TOML parser',
  'src/platform/exceptions.ts': 'errors of V8',
  'src/platform/net/rest-relay.ts': 'encodes a status line',
  'src/platform/time/cron.ts': 'errors of croner',
  'src/registry/client.ts': 'errors of OpenSSL',
  'src/store/etcd/access.ts': 'errors of etcd',
  'src/store/etcd/connection.ts': 'errors of OpenSSL',
  'src/store/etcd/watch.ts': 'errors of etcd',
};

test('no program parses sentences, except those of foreign programs', () => {
  const files = globSync('{src,agent,controller,mesh-agent}/**/*.ts', { cwd: root }).filter(
    (file) => !/\.test\.ts$|\/testing\//.test(file),
  );
  assert.ok(files.length > 300, `${files.length} files`);
  const found = files.filter((file) =>
    readFileSync(root + file, 'utf8')
      .split('\n')
      .some((line) => reads.test(line)),
  );
  assert.deepEqual(found.toSorted(), Object.keys(exceptions).toSorted());
});
