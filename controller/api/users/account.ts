// Finds the user whose login a request reads or changes: that of an invitation, or of a session.
// Guarantees: an invitation sets one passkey or password, and is used up only by that. Without one, a change needs a
// fresh login.
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { type Account, accountPaths } from '#api/user-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { hasFreshLogin, staleLogin } from '#ops/access/logins.ts';
import { type Holder, inviterOf, sourceIdOf } from '#plan/access/credentials.ts';
import { deletionOf, type NewCredential } from '#store/access/credentials.ts';
import type { Write } from '#store/commit.ts';
import { type LoginOptions, startSession } from './logins.ts';

/** The user of a request. */
export interface Owner {
  /** Has the user as its only source. */
  holder: Holder;
  loginId: string;
  /** The id of the invitation or of the session. */
  proof: string;
  mayChange: boolean;
  /** Uses up the invitation, if the request has one. */
  spent?: Write;
  /** The login that must still hold when the change is written: the inviter's, or the session. */
  backer: Holder;
}

/** Adds the route that describes the caller's account. */
export function addAccountRoute(app: FastifyInstance, options: LoginOptions): void {
  app.get(accountPaths.account, accountHooks(options), async (request, reply) => {
    const { holder, loginId, mayChange } = await findOwner(options, request);
    const password = (await options.credentials.find('password', loginId))?.record.password;
    const account: Account = {
      name: holder.user,
      has_password: !!password,
      has_totp: !!password?.totp,
      may_change: mayChange,
    };
    await reply.send(account);
  });
}

/** Returns the options of a route that calls `ownerOf`, which checks the invitation. */
export function accountHooks({ callers }: LoginOptions) {
  return {
    onRequest: (request: FastifyRequest, reply: FastifyReply) =>
      isInvited(callers.secretOf(request)) ? callers.admitStranger(request) : callers.admit(request, reply),
  };
}

/** Returns the user whose login a request may change. Throws `api_denied`, and `not_found` if the caller is no user. */
export async function ownerOf(options: LoginOptions, request: FastifyRequest): Promise<Owner> {
  const owner = await findOwner(options, request);
  if (!owner.mayChange) throw staleLogin();
  return owner;
}

/**
 * Gives a user a passkey or a password, and responds. With an invitation, `spent` is the write that uses it up, and the
 * user is logged in if `wantsSession`. `backer` is the login that must still be valid. Throws as `Credentials.create`.
 */
export async function addToAccount(
  options: LoginOptions,
  reply: FastifyReply,
  { backer, holder, spent }: Owner,
  fields: Omit<NewCredential, keyof Holder>,
  wantsSession = true,
): Promise<void> {
  await options.credentials.actingFor(backer).create({ ...fields, ...holder }, spent);
  await (spent && wantsSession
    ? reply.send(await startSession(options, reply, { ...holder, name: 'invitation' }))
    : reply.code(204).send());
}

/**
 * Checks whether a secret is an invitation. That holds even for a truncated one, so that its error speaks of an
 * invitation.
 */
function isInvited(secret: string | undefined): secret is string {
  return secret?.startsWith('photoncloud_invitation_') === true;
}

/**
 * Finds the user whose account a request concerns, by its invitation or its login. Only an invitation or a recent login
 * may change the account. Throws if the invitation is invalid, or if the login is not that of an invited user.
 */
async function findOwner({ callers, clock, credentials }: LoginOptions, request: FastifyRequest): Promise<Owner> {
  const secret = callers.secretOf(request);
  if (isInvited(secret)) {
    const invitation = await credentials.verify(secret, ['invitation']);
    const backer = invitation && inviterOf(invitation.record);
    if (!invitation || !backer) {
      const next = 'If you have accepted it, log in. Otherwise, ask an admin for a new one';
      throw callers.refusal(
        request,
        'invitation',
        'this invitation was used already, has expired or was revoked, or is incomplete',
        next,
      );
    }
    const { id, roles, sources, user } = invitation.record;
    return {
      holder: { user, roles, sources },
      loginId: id,
      proof: id,
      mayChange: true,
      spent: deletionOf(invitation),
      backer,
    };
  }
  const { holder } = callers.of(request);
  const loginId = sourceIdOf(holder, 'user');
  if (loginId === undefined)
    throw new PhotonError('not_found', `only an invited user has a password or passkeys, and you are ${holder.user}`, {
      next: 'Ask an admin for an invitation',
    });
  return {
    holder: { user: holder.user, roles: holder.roles, sources: [`user/${loginId}`] },
    backer: holder,
    loginId,
    proof: sourceIdOf(holder, 'session') ?? '',
    mayChange: await hasFreshLogin(credentials, holder, clock.now()),
  };
}
