import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { PhotonError } from '#model/core/errors.ts';
import { readFlags } from './flags.ts';

const api = 'https://10.0.0.1:8443';
const hex = 'ab'.repeat(32);
const pinned = ['--ca-fingerprint', `sha256:${hex}`];

test('the join command that ctl prints is complete, and accepts a fingerprint in the format of openssl', async () => {
  const flags = await readFlags(['join', api, '--token', 'id.secret', ...pinned]);
  assert.deepEqual(flags, {
    config: '/etc/photoncloud/node-agent.toml',
    join: {
      apis: [api],
      token: 'id.secret',
      fingerprint: hex,
      configFile: '/etc/photoncloud/node-agent.toml',
      nodeId: undefined,
      ip: undefined,
      dataDir: undefined,
      start: true,
    },
  });
  const spelled = await readFlags([
    'join',
    `${api}/`,
    'https://10.0.0.2:8443',
    '--ca-fingerprint',
    Array(32).fill('AB').join(':'),
    '--no-start',
  ]);
  assert.deepEqual([spelled?.join?.apis, spelled?.join?.fingerprint], [[api, 'https://10.0.0.2:8443'], hex]);
  assert.equal(spelled?.join?.start, false);
});

describe('an invalid join command is refused with an explanation', () => {
  const table: [string[], RegExp][] = [
    [pinned, /missing required argument 'url'\. See --help/],
    [[api], /--ca-fingerprint <sha256:hex>' not specified/],
    [
      ['http://10.0.0.1:8443', ...pinned],
      /http:\/\/10\.0\.0\.1:8443 is not the address of a controller; expected https:\/\/HOST:PORT/,
    ],
    [[api, '--ca-fingerprint', 'sha256:00'], /--ca-fingerprint sha256:00 is not a fingerprint/],
    [[api, ...pinned, '--ip', 'here'], /--ip here is not an IP address/],
    [[api, ...pinned, '--token-file', '/none'], /\/none: could not read the token: ENOENT/],
  ];
  for (const [args, words] of table) {
    test(String(words), async () => {
      await assert.rejects(readFlags(['join', ...args]), (error: PhotonError) => {
        assert.equal(error.exitCode, 2);
        assert.match(error.explain(), words);
        return true;
      });
    });
  }
});
