import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GitRemote } from '#model/stacks/git.ts';
import { parseSubmodules, submoduleRemote } from './submodules.ts';

const https = { url: 'https://ada@git.example/team/shop.git', token: 'token' };
const ssh = { url: 'git@git.example:team/shop.git', private_key: 'key', host_key: 'pinned' };

test("a submodule on the repository's own server gets its credentials", () => {
  const cases: [GitRemote, string, string][] = [
    [https, '../lib.git', 'https://ada@git.example/team/lib.git'],
    [https, '../../other/./lib', 'https://ada@git.example/other/lib'],
    [https, './lib', 'https://ada@git.example/team/shop.git/lib'],
    [https, 'https://eve@GIT.example:443/lib.git', 'https://ada@git.example/lib.git'],
    [https, 'git@git.example:team/lib.git', 'https://ada@git.example/team/lib.git'],
    [https, 'ssh://git@git.example:2222/team/lib.git', 'https://ada@git.example/team/lib.git'],
    [ssh, '../lib.git', 'git@git.example:team/lib.git'],
    [ssh, 'ssh://git@git.example/team/lib.git', 'ssh://git@git.example/team/lib.git'],
  ];
  for (const [parent, named, url] of cases) assert.deepEqual(submoduleRemote(parent, named), { ...parent, url }, named);
});

test('a submodule with another host, port or scheme gets none', () => {
  const cases: [GitRemote, string, string][] = [
    [https, 'https://git.example.evil.example/lib', 'https://git.example.evil.example/lib'],
    [https, 'https://git.example@evil.example/lib', 'https://evil.example/lib'],
    [https, 'https://git.example:8443/lib', 'https://git.example:8443/lib'],
    [https, 'http://git.example:443/lib', 'http://git.example:443/lib'],
    [https, 'git@evil.example:team/lib.git', 'https://evil.example/team/lib.git'],
    [ssh, 'ssh://git@git.example:2222/lib', 'https://git.example/lib'],
    [ssh, 'git@[2001:db8::1]:lib', 'https://[2001:db8::1]/lib'],
    [ssh, 'https://git.example/lib', 'https://git.example/lib'],
  ];
  for (const [parent, named, url] of cases) assert.deepEqual(submoduleRemote(parent, named), { url }, named);
});

test('no relative URL replaces the host, or becomes an option', () => {
  for (const parent of [https, ssh])
    for (const named of ['../../../evil.example/lib', '../../../../evil.example:lib', '../a\nb'])
      assert.throws(() => submoduleRemote(parent, named), { code: 'invalid_argument' }, named);
  assert.throws(() => submoduleRemote(ssh, '../../-oProxyCommand'), { code: 'invalid_argument' });
});

test('a submodule without a URL, or with update = none, is left out', () => {
  const settings = [
    'a.b.path\nlib',
    'a.b.url\n../lib',
    'c.path\nc',
    'c.url',
    'd.path\nd',
    'd.url\n../d',
    'd.update\nnone',
  ];
  const listing = settings.map((setting) => `submodule.${setting}\0`).join('');
  assert.deepEqual([...parseSubmodules(listing)], [['lib', '../lib']]);
});
