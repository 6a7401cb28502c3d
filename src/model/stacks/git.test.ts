import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isRef, parseGitUrl } from './git.ts';

test('each form of a URL gives the host and port that git connects to', () => {
  const parsed = (text: string): string => {
    const { host, port, scheme, url, user = '-' } = parseGitUrl(text);
    return [scheme, user, host, port, url].join(' ');
  };
  assert.equal(parsed('https://Git.Example./a/b.git'), 'https - git.example 443 https://git.example/a/b.git');
  assert.equal(
    parsed('https://deploy+1@git.example:3000/a%20b'),
    'https deploy+1 git.example 3000 https://git.example:3000/a%20b',
  );
  assert.equal(parsed('git@git.example:a/b.git'), 'ssh git git.example 22 git@git.example:a/b.git');
  assert.equal(parsed('ssh://git@[fd00::1]:2222/~a/b'), 'ssh git fd00::1 2222 ssh://git@[fd00::1]:2222/~a/b');
  assert.equal(parsed('http://0x7f.1/a'), 'http - 127.0.0.1 80 http://127.0.0.1/a');
});

test('a URL with an option, another transport, a second host or a credential is refused, and is not repeated', () => {
  const options = [
    '-oProxyCommand=secret:a',
    'ssh://-osecret/a',
    'ssh://-o@secret/a',
    'host:-secret',
    'ssh://host/%0asecret',
  ];
  const transports = ['ext::secret', 'file:///secret', '/secret', './a:secret', 'git://host/secret', 'host/secret'];
  const hosts = [
    'https://a@b@secret/c',
    String.raw`https://a\@secret/`,
    'https://a#@secret/',
    'https://a:99999/secret',
    'https://a/secret\n',
  ];
  const credentials = ['https://anna:secret@host/a', 'https://ghp_secret@host/a', 'https://host/a?token=secret'];
  for (const url of [...options, ...transports, ...hosts, ...credentials, `https://${':'.repeat(500_000)}`])
    assert.throws(() => parseGitUrl(url), { code: 'invalid_argument', message: /^(?!.*secret)/ }, url);
});

test('a ref is no option, pattern or refspec', () => {
  assert.ok(['main', 'release/1.2', 'v1.0.0+a', 'größe', 'refs/tags/v1'].every(isRef));
  assert.deepEqual(
    ['', '-a', '--upload-pack=a', 'a:b', '+a', 'a*', 'a..b', 'a b', 'a\n', 'a^{}', '@{1}'].filter(isRef),
    [],
  );
});
