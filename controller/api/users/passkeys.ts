// Adds passkeys to users, and logs users in with them.
// Guarantees: each step may reach another controller, and a stranger's request writes nothing: a challenge has its time
// and a signature. A challenge logs in at most once. A passkey works only at the origin at which it was added.
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { AuthenticationResponseJSON, RegistrationResponseJSON } from '@simplewebauthn/server';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { accountPaths, type BrowserSession, loginPaths } from '#api/user-protocol.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isObject } from '#model/core/json.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { holderOfCredential } from '#plan/access/credentials.ts';
import { accountHooks, addToAccount, ownerOf } from './account.ts';
import { originOf } from './browser.ts';
import { hostNameOf, type LoginOptions, startSession, textIn } from './logins.ts';

const timeout = 300_000;
const library = () => import('@simplewebauthn/server');
const idOf = (credentialId: string): string => sha256Hex(credentialId).slice(0, 16);

/** Adds the routes that log in with a passkey, and those that add one to an account. */
export function addPasskeyRoutes(app: FastifyInstance, options: LoginOptions): void {
  const { callers, clusterId, credentials } = options;
  const open = { onRequest: callers.admitStranger };
  const known = accountHooks(options);
  app.post(loginPaths.passkeyOptions, open, async (request, reply) => {
    callers.countAttempt(request);
    const asked = { rpID: relyingParty(request), challenge: await newChallenge(options, 'login'), timeout };
    await reply.send(await (await library()).generateAuthenticationOptions({ ...asked, userVerification: 'required' }));
  });
  app.post(loginPaths.passkey, open, async (request, reply) => {
    callers.countAttempt(request);
    await reply.send(await logIn(options, request, reply));
  });
  app.post(accountPaths.passkeyOptions, known, async (request, reply) => {
    const rpID = relyingParty(request);
    const { holder, proof } = await ownerOf(options, request);
    const { user } = holder;
    const own = (await credentials.list('passkey')).filter(({ record }) => record.user === user);
    const excludeCredentials = [];
    for (const { record } of own)
      if (record.passkey && (await credentials.current(record)))
        excludeCredentials.push({ id: record.passkey.credential_id });
    const registration = await (await library()).generateRegistrationOptions({
      rpName: `PhotonCloud ${clusterId}`,
      rpID,
      userName: user,
      userID: new Uint8Array(Buffer.from(sha256Hex(`${clusterId}/${user}`), 'hex')),
      challenge: await newChallenge(options, `add ${proof}`),
      timeout,
      excludeCredentials,
      authenticatorSelection: { residentKey: 'required', userVerification: 'required' },
    });
    await reply.send(registration);
  });
  app.post(accountPaths.passkey, known, (request, reply) => add(options, request, reply));
}

/** Verifies the registration of a passkey, and adds the passkey to the caller's account. */
async function add(options: LoginOptions, request: FastifyRequest, reply: FastifyReply): Promise<void> {
  const expectedRPID = relyingParty(request);
  const origin = originOf(request);
  const owner = await ownerOf(options, request);
  const body = isObject(request.body) ? request.body : {};
  const response = body['response'] as RegistrationResponseJSON;
  const timeOf = await challengeReader(options, `add ${owner.proof}`);
  const [{ verifyRegistrationResponse }, helpers] = await Promise.all([
    library(),
    import('@simplewebauthn/server/helpers'),
  ]);
  const verify = async () => {
    const attestation = helpers.decodeAttestationObject(
      helpers.isoBase64URL.toBuffer(response.response.attestationObject),
    );
    // To check a certificate, the library would fetch the addresses in it.
    if (!['none', 'packed'].includes(attestation.get('fmt')) || attestation.get('attStmt').get('x5c'))
      throw new Error('it has an attestation, which was not requested');
    const expectedChallenge = (challenge: string): boolean => timeOf(challenge) !== undefined;
    const { registrationInfo } = await verifyRegistrationResponse({
      response,
      expectedChallenge,
      expectedOrigin: origin,
      expectedRPID,
    });
    if (!registrationInfo) throw new Error('its signature is wrong');
    return registrationInfo.credential;
  };
  const { counter, id, publicKey } = await verify().catch((thrown: unknown) => {
    throw new PhotonError('invalid_argument', `could not add the passkey: ${(thrown as Error).message.slice(0, 200)}`, {
      next: 'Try again',
    });
  });
  const passkey = { credential_id: id, public_key: Buffer.from(publicKey).toString('base64url'), origin, counter };
  const name = body['name'] ? { name: textIn(request, 'name') } : {};
  if (await options.credentials.find('passkey', idOf(id)))
    throw new PhotonError('already_exists', 'this passkey was added already');
  await addToAccount(options, reply, owner, { type: 'passkey', id: idOf(id), passkey, ...name });
}

/** Verifies the response of a passkey to a challenge, and starts a browser session for its user. */
async function logIn(options: LoginOptions, request: FastifyRequest, reply: FastifyReply): Promise<BrowserSession> {
  const { callers, credentials } = options;
  const refusal = (why: string) =>
    callers.refusal(request, 'passkey', why, 'Try again, or ask an admin for a new invitation');
  const entry = await credentials.find('passkey', idOf(textIn(request, 'id')));
  const passkey = entry?.record.passkey;
  const current = entry && (await credentials.current(entry.record));
  if (!entry || !passkey || !current)
    throw refusal('this passkey was deleted, or its user was disabled or invited again');
  const timeOf = await challengeReader(options, 'login');
  // A challenge from a clock that was ahead must not lock the user out. It is too far ahead to be replayed now.
  const usedMs = parseTimestamp(passkey.used_at ?? '') ?? 0;
  const lastChallengeMs = usedMs > options.clock.now() + timeout ? 0 : usedMs;
  let challengeMs = 0;
  const result = await (await library())
    .verifyAuthenticationResponse({
      response: request.body as AuthenticationResponseJSON,
      // Against replays, the challenge must be newer than the last one that this passkey has used.
      expectedChallenge: (challenge) => (challengeMs = timeOf(challenge) ?? 0) > lastChallengeMs,
      // Not that of the request: a page at another port could get a signature, and state its own origin.
      expectedOrigin: passkey.origin,
      expectedRPID: new URL(passkey.origin).hostname,
      credential: {
        id: passkey.credential_id,
        publicKey: new Uint8Array(Buffer.from(passkey.public_key, 'base64url')),
        counter: passkey.counter,
      },
    })
    .catch(() => undefined);
  if (!result?.verified)
    throw refusal(`this passkey's answer is invalid or too old. It logs in only at ${passkey.origin}`);
  const used = {
    ...entry.record,
    passkey: { ...passkey, counter: result.authenticationInfo.newCounter, used_at: timestamp(challengeMs) },
  };
  const markUsed = { key: entry.key, expect: entry.modRevision, value: encodeRecord(used) };
  return startSession(options, reply, { ...holderOfCredential(current), name: 'passkey' }, markUsed);
}

function relyingParty(request: FastifyRequest): string {
  const name = hostNameOf(originOf(request));
  if (name !== undefined) return name;
  throw new PhotonError(
    'unsupported',
    'browsers allow passkeys only at a host name with a trusted certificate, and this is an IP address',
    {
      next: "Open the dashboard by a host name with a public certificate, or by one of `names` in the controller's [api] and trust the cluster's CA",
    },
  );
}

/** Creates a challenge: the time, 16 random bytes, and their signature. */
async function newChallenge(options: LoginOptions, purpose: string): Promise<Uint8Array<ArrayBuffer>> {
  const signed = randomBytes(22);
  signed.writeUIntBE(Math.floor(options.clock.now()), 0, 6);
  return new Uint8Array(Buffer.concat([signed, (await signer(options, purpose))(signed)]));
}

/**
 * Returns a function that gives the time of a challenge; undefined if it is forged, too old, or for another purpose.
 */
async function challengeReader(
  options: LoginOptions,
  purpose: string,
): Promise<(challenge: string) => number | undefined> {
  const sign = await signer(options, purpose);
  return (challenge) => {
    const bytes = Buffer.from(challenge, 'base64url');
    if (bytes.length !== 54 || !timingSafeEqual(sign(bytes.subarray(0, 22)), bytes.subarray(22))) return undefined;
    const atMs = bytes.readUIntBE(0, 6);
    return Math.abs(options.clock.now() - atMs) <= timeout ? atMs : undefined;
  };
}

async function signer({ vault }: LoginOptions, purpose: string): Promise<(signed: Buffer) => Buffer> {
  const key = await vault.own('challenge-key', () => randomBytes(32));
  return (signed) => createHmac('sha256', key).update(signed).update(purpose).digest();
}
