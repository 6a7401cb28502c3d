import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Login, PasswordChecks } from './password-checks.ts';

/** Returns checks whose hash of a password is the password itself, and which compare only on request. */
function setUp() {
  const compared: string[] = [];
  let gate = Promise.withResolvers<void>();
  gate.resolve();
  const checks = new PasswordChecks(async (password, hash) => {
    compared.push(password);
    await gate.promise;
    await nextTurn();
    return password === hash;
  });
  const accounts = new Map([['alice', 'right']]);
  const check = (login: Partial<Login> = {}) =>
    checks.check({
      stack: 'shop',
      route: 'shop',
      accounts,
      sender: '192.0.2.1',
      user: 'alice',
      password: 'right',
      ...login,
    });
  const hold = (): (() => void) => (gate = Promise.withResolvers()).resolve;
  return { check, compared, hold };
}

const times = <T>(length: number, create: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => create(index));

test('a right password is compared once, even if many requests have it at once', async () => {
  const { check, compared } = setUp();
  const results = [...(await Promise.all(times(100, () => check()))), await check()];
  assert.deepEqual([new Set(results), compared], [new Set(['right']), ['right']]);
});

test('a cached login ends with its account', async () => {
  const { check } = setUp();
  await check();
  assert.equal(await check({ accounts: new Map([['alice', 'changed']]) }), 'wrong');
  assert.equal(await check({ accounts: new Map([['bob', 'right']]) }), 'wrong');
});

test("an unknown user costs a comparison too, and cannot use another user's password", async () => {
  const { check, compared } = setUp();
  assert.deepEqual([await check({ user: 'mallory' }), compared], ['wrong', ['right']]);
});

test('guesses run one at a time, and one sender leaves room for others', async () => {
  const { check, compared, hold } = setUp();
  const release = hold();
  const guesses = times(100, (index) => check({ password: `guess ${index}`, sender: '192.0.2.66' }));
  const login = check();
  await nextTurn();
  assert.equal(compared.length, 1);

  release();
  const { limited = [], wrong = [] } = Object.groupBy(await Promise.all(guesses), (result) => result);
  assert.deepEqual([wrong.length, limited.length, await login], [8, 92, 'right']);
});

test('many senders fill only the queue of their route, and delay no user who has logged in', async () => {
  const { check, compared, hold } = setUp();
  await check();
  await nextTurn();
  const release = hold();
  const guesses = times(100, (index) => check({ password: `guess ${index}`, sender: `192.0.2.${index}` }));
  const elsewhere = check({ route: 'blog', password: 'blog' });
  assert.deepEqual([await check(), await check({ password: 'new' })], ['right', 'limited']);

  release();
  await Promise.all([...guesses, elsewhere]);
  assert.deepEqual([compared.slice(1, 3), compared.length], [['guess 0', 'blog'], 34]);
});

test('a new user displaces a guess from the full queue of four senders, and is compared next', async () => {
  const { check, compared, hold } = setUp();
  const release = hold();
  const guesses = times(32, (index) => check({ password: `guess ${index}`, sender: `198.51.100.${index % 4}` }));
  const login = check();

  release();
  const { limited = [], wrong = [] } = Object.groupBy(await Promise.all(guesses), (result) => result);
  assert.deepEqual([await login, compared.indexOf('right'), wrong.length, limited.length], ['right', 1, 31, 1]);
});

test('senders that pause their guesses do not count as new afterwards', async () => {
  const { check } = setUp();
  const burst = () => times(32, (index) => check({ password: `guess ${index}`, sender: `198.51.100.${index}` }));
  await Promise.all(burst());
  await nextTurn();

  const [login] = (await Promise.all([...burst(), check()])).slice(-1);
  assert.equal(login, 'right');
});

test('while 100 senders keep guessing, a new user gets in, even after a typo', async () => {
  const { check, compared } = setUp();
  const attack = new AbortController();
  let guesses = 0;
  const attackers = times(100, async (index) => {
    while (!attack.signal.aborted) {
      await check({ password: `guess ${guesses++}`, sender: `198.51.100.${index}` });
      await nextTurn();
    }
  });
  while (compared.length < 300) await nextTurn();

  const before = compared.length;
  const results = [await check({ password: 'typo' }), await check()];
  attack.abort();
  await Promise.all(attackers);
  assert.deepEqual(results, ['wrong', 'right']);
  assert.ok(compared.indexOf('right') - before <= 3, `after ${compared.indexOf('right') - before} comparisons`);
});

test('a sender that guesses learns nothing from the cached password of another', async () => {
  const { check, compared, hold } = setUp();
  await check();
  const sender = '198.51.100.66';
  const release = hold();
  const guesses = times(8, (index) => check({ password: `guess ${index}`, sender }));
  const whileWaiting = await check({ sender });

  release();
  await Promise.all(guesses);
  const afterFailures = await check({ sender });
  assert.deepEqual([whileWaiting, afterFailures, compared.at(-1)], ['limited', 'right', 'right']);
});

test('a password that many senders share is compared once, and stays cached for each after its typo', async () => {
  const { check, compared } = setUp();
  await check();
  await Promise.all(times(100, (index) => check({ sender: `198.51.100.${index}` })));
  await check({ sender: '198.51.100.7', password: 'typo' });
  assert.deepEqual([await check({ sender: '198.51.100.7' }), compared], ['right', ['right', 'typo']]);
});

test("repeats of one guess leave most of a stack's connections free, and keep no new user out", async () => {
  const { check, hold } = setUp();
  const release = hold();
  const repeats = times(5000, () => check({ password: 'guess', sender: '198.51.100.66' }));
  const login = check();

  release();
  const { wrong = [] } = Object.groupBy(await Promise.all(repeats), (result) => result);
  assert.deepEqual([wrong.length, await login], [513, 'right']);
});

test('guesses at many routes of a stack delay a login of another stack by one comparison', async () => {
  const { check, compared, hold } = setUp();
  const release = hold();
  const guesses = times(100, (index) => check({ route: `shop-${index}`, password: `guess ${index}` }));
  const elsewhere = check({ stack: 'blog', route: 'blog', password: 'blog' });

  release();
  await Promise.all([...guesses, elsewhere]);
  assert.equal(compared.indexOf('blog'), 1);
});

test('a failed comparison admits no user, and blocks no later one', async () => {
  let failures = 1;
  const checks = new PasswordChecks(() =>
    failures-- > 0 ? Promise.reject(new Error('EAGAIN')) : Promise.resolve(true),
  );
  const login = {
    stack: 'shop',
    route: 'shop',
    accounts: new Map([['alice', 'x']]),
    sender: '',
    user: 'alice',
    password: 'x',
  };
  await assert.rejects(checks.check(login), /EAGAIN/);
  assert.equal(await checks.check(login), 'right');
});
