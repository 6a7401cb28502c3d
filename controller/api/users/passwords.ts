// Sets the passwords of users, and logs users in with them.
// Guarantees: an attempt is counted for all controllers before it is checked. Neither a refusal, nor its audit record,
// nor the store's revision says whether the password or the code was wrong. A code logs in at most once.
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { accountPaths, loginPaths, type NewPassword, passwordLength } from '#api/user-protocol.ts';
import { senderOf } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Credential } from '#model/core/generated.ts';
import { isObject } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { Entry } from '#model/store/entry.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { type Holder, holderOfCredential } from '#plan/access/credentials.ts';
import {
  type AttemptHashes,
  type Budget,
  budgetsOf,
  codeBudget,
  spend,
  withDevice,
} from '#plan/access/login-budgets.ts';
import { commitOne, type Write } from '#store/commit.ts';
import { accountHooks, addToAccount, ownerOf } from './account.ts';
import { addressOf } from './browser.ts';
import { type LoginOptions, startSession, textIn } from './logins.ts';
import { type Password, PasswordKeys } from './password-keys.ts';

const maxConflicts = 8;

/** Adds the routes that log in with a password, for browsers and for the CLI, and the one that sets it. */
export function addPasswordRoutes(app: FastifyInstance, options: LoginOptions): void {
  const open = { onRequest: options.callers.admitStranger };
  app.post(loginPaths.password, open, async (request, reply) => {
    const { holder, spent } = await checkLogin(options, request);
    await reply.send(await startSession(options, reply, { ...holder, name: 'password' }, spent));
  });
  app.post(loginPaths.passwordToken, open, async (request, reply) => {
    const { holder, spent } = await checkLogin(options, request);
    const { secret } = await options.credentials.create(
      { type: 'session', ...holder, name: 'password, for the CLI' },
      spent,
    );
    await reply.send({ token: secret });
  });
  app.post(accountPaths.password, accountHooks(options), (request, reply) => setPassword(options, request, reply));
}

/**
 * Checks the name, the password and, if the user has TOTP, the code of a login. Returns the user, and the write
 * (`spent`) that the caller must commit with the session: it uses up the code, and fails if the password has changed
 * meanwhile. Throws `api_denied`, alike for all wrong inputs, and `too_many_requests`.
 */
async function checkLogin(options: LoginOptions, request: FastifyRequest): Promise<{ holder: Holder; spent: Write }> {
  const { callers, credentials } = options;
  callers.countAttempt(request);
  const name = textIn(request, 'name').trim().toLowerCase();
  const password = textIn(request, 'password');
  const code = isObject(request.body) && request.body['code'] ? textIn(request, 'code') : '';
  const keys = await PasswordKeys.open(options);
  const user = await credentials.users.find(name);
  // An unknown name takes the same steps, and so the same time.
  const entry = await credentials.find('password', user?.login_id ?? '0');
  const stored = entry?.record.password;
  const hashes = hashesOf(keys, request, name);
  const knownDevices = stored?.known_devices ?? [];
  await countAttempt(options, budgetsOf(hashes, knownDevices));
  const isRight = await keys.matches(password, stored, knownDevices.includes(hashes.known ?? ''));
  const validCredential = entry && isRight && (await credentials.current(entry.record));
  const refusal = async (hasCountedCode = false): Promise<Error> => {
    if (!hasCountedCode) await writeDecoy(options);
    const next =
      'Try again; each code works only once, and ten wrong ones block the login for hours. Or ask an admin for a new invitation';
    // An unknown name may be a password in the wrong field, so it is not audited.
    return callers.refusal(request, 'password', 'the name, the password or the code is wrong', next, user?.name);
  };
  if (!entry || !stored || !validCredential) throw await refusal();
  const updatedPassword = { ...stored, known_devices: withDevice(hashes, knownDevices) };
  if (stored.totp === undefined)
    return { holder: holderOfCredential(validCredential), spent: writeOf(entry, updatedPassword) };
  // The code counts as wrong before it is checked. Undefined if there is no code, or it could not be counted.
  const modRevision = code === '' ? undefined : await countCode(options, entry, stored);
  const totpStep = await keys.stepOf(validCredential.id, stored.totp, code);
  if (modRevision === undefined || totpStep === undefined || totpStep <= (stored.totp_step ?? 0)) {
    // Not in the audit log: it would confirm a guessed password to each viewer.
    options.log.warn(
      { user: validCredential.user, remote: addressOf(request) },
      'refused a login with the right password and a wrong code',
    );
    throw await refusal(modRevision !== undefined);
  }
  // This also reverts the count of the right code.
  return {
    holder: holderOfCredential(validCredential),
    spent: writeOf({ ...entry, modRevision }, { ...updatedPassword, totp_step: totpStep }),
  };
}

function hashesOf(keys: PasswordKeys, request: FastifyRequest, name: string): AttemptHashes {
  const device = isObject(request.body) ? request.body['device'] : undefined;
  return keys.attemptHashes(
    name,
    senderOf(addressOf(request)),
    typeof device === 'string' && device.length >= 16 ? device : undefined,
  );
}

function writeOf({ key, modRevision, record }: Entry<Credential>, password: Password): Write {
  return { key, expect: modRevision, value: encodeRecord({ ...record, password }) };
}

/**
 * Counts a code as wrong. Returns the new revision of the password; undefined if no attempt is left, or another one was
 * first.
 */
async function countCode(
  { clock, store }: LoginOptions,
  entry: Entry<Credential>,
  stored: Password,
): Promise<number | undefined> {
  const fullAt = spend(codeBudget, stored.codes_full_at, clock.now());
  if (typeof fullAt === 'number') return undefined;
  const outcome = await commitOne(store, { writes: [writeOf(entry, { ...stored, codes_full_at: fullAt })] });
  if (outcome.status === 'failed') throw outcome.error;
  return outcome.status === 'done' ? outcome.revision : undefined;
}

/**
 * Raises the store's revision, which viewers see, as the count of a wrong code does after the right password. The write
 * has no guard: a parallel attempt could make that fail.
 */
async function writeDecoy({ clock, clusterId, store }: LoginOptions): Promise<void> {
  const value = encodeRecord({ budget: 'decoy', full_at: timestamp(clock.now()) });
  await store.transact([], [{ type: 'put', key: keyOf(clusterId, 'login-budget', 'decoy'), value }]);
}

/** Counts an attempt in the store. Throws `too_many_requests`, and writes nothing, if one of the budgets is used up. */
async function countAttempt({ clock, clusterId, store }: LoginOptions, budgets: readonly Budget[]): Promise<void> {
  const tooMany = (waitMs: number): PhotonError =>
    new PhotonError('too_many_requests', 'too many attempts to log in with this name, or from your address', {
      next: `Try again in ${Math.ceil(waitMs / 1000)} seconds, or log in with a passkey, or in a browser that you have used before`,
    });
  for (let conflict = 0; conflict < maxConflicts; conflict++) {
    const writes: Write[] = [];
    for (const budget of budgets) {
      const key = keyOf(clusterId, 'login-budget', budget.id);
      const { kv } = await store.get(key);
      const next = spend(budget, parseRecord(clusterId, 'login-budget', kv)?.full_at, clock.now());
      // A number is the time in ms until the budget allows another attempt.
      if (typeof next === 'number') throw tooMany(next);
      writes.push({ key, expect: kv?.modRevision ?? 0, value: encodeRecord({ budget: budget.id, full_at: next }) });
    }
    const outcome = await commitOne(store, { writes });
    if (outcome.status === 'failed') throw outcome.error;
    if (outcome.status === 'done') return;
  }
  throw tooMany(5000);
}

/** Saves the password settings of the caller's account. Without a new password, the stored one stays. */
async function setPassword(options: LoginOptions, request: FastifyRequest, reply: FastifyReply): Promise<void> {
  const { callers, credentials } = options;
  callers.countAttempt(request);
  const owner = await ownerOf(options, request);
  const asked = readNewPassword(request);
  const keys = await PasswordKeys.open(options);
  const entry = await credentials.find('password', owner.loginId);
  const stored = entry?.record.password;
  const hash = asked.password === undefined ? stored : await keys.hash(asked.password);
  if (!hash) throw new PhotonError('invalid_argument', 'you have no password yet', { where: '$.password' });
  // A thief of the previous password must not keep a budget of its own.
  const devices = withDevice(hashesOf(keys, request, owner.holder.user), hash === stored ? stored.known_devices : []);
  const totp = await nextTotp(keys, owner.loginId, asked.totp, stored);
  const password = { salt: hash.salt, argon2id: hash.argon2id, known_devices: devices, ...totp };
  const fields = { type: 'password', id: owner.loginId, password } as const;
  // The request has an invitation, which this uses up.
  if (owner.spent) return addToAccount(options, reply, owner, fields, !asked.no_session);
  const record = { ...fields, ...owner.holder, created_at: timestamp(options.clock.now()) };
  await credentials.savePassword(record, entry?.modRevision ?? 0, owner.proof);
  await reply.code(204).send();
}

/**
 * Returns the fields for TOTP after a change: `asked` is a new seed with its code, false to turn TOTP off, or undefined
 * to keep the stored one. Throws `invalid_argument` if the code does not fit the new seed.
 */
async function nextTotp(
  keys: PasswordKeys,
  loginId: string,
  asked: NewPassword['totp'],
  stored: Password | undefined,
): Promise<Pick<Password, 'totp' | 'totp_step'>> {
  if (!asked) return asked === undefined && stored?.totp ? { totp: stored.totp, totp_step: stored.totp_step ?? 0 } : {};
  const totp = keys.encryptSeed(loginId, asked.seed);
  const step = await keys.stepOf(loginId, totp, asked.code);
  if (step !== undefined) return { totp, totp_step: step };
  throw new PhotonError('invalid_argument', 'the code is wrong; nothing was changed', {
    next: "Enter the code that your app shows now, and check your phone's clock",
  });
}

/** Parses a request for a new password or TOTP seed. Throws `invalid_argument`. */
function readNewPassword({ body }: FastifyRequest): NewPassword {
  const { no_session: noSession, password, totp } = isObject(body) ? body : {};
  const { max, min } = passwordLength;
  if (password !== undefined && (typeof password !== 'string' || password.length < min || password.length > max))
    throw new PhotonError('invalid_argument', `a password must have from ${min} to ${max} characters`);
  const { code, seed } = isObject(totp) ? totp : {};
  if (
    totp !== undefined &&
    totp !== false &&
    (typeof code !== 'string' || typeof seed !== 'string' || !/^[A-Z2-7]{32}$/.test(seed))
  )
    throw new PhotonError('invalid_argument', 'is not valid', {
      where: '$.totp',
      expected: 'a seed of 32 characters in base32 and a code, or false',
    });
  return { password, totp, no_session: noSession === true } as NewPassword;
}
