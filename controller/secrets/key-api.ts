// Answers operators who rotate, seal and unseal the master key, and controllers that lack it. Unseals it at a login.
// Guarantees: a key leaves this controller only for a client that has proved that it has the cluster's CA. Shares stay
// in memory. Each request is in the audit log before it has an effect.
import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { combine, split } from 'shamir-secret-sharing';
import { advise, commandFor } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { MasterKeys } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { type MasterKey, masterKeyOf } from '#pki/ca/master-keys.ts';
import { presentedLeaf } from '#pki/verify.ts';
import { storeUser } from '#plan/access/access-roles.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import type { Principal } from '#plan/access/principal.ts';
import {
  type BoundKey,
  isSealed,
  type KeyAnswer,
  type KeyRequest,
  keysInUse,
  keysToRecover,
  lostKeys,
  neededKeys,
  startRotation,
} from '#plan/secrets/master-keys.ts';
import { parseShare, type Share, shareCount, sharesNeeded, shareText } from '#plan/secrets/master-key-shares.ts';
import type { Act } from '#plan/core/cluster/actions.ts';
import { validated } from '#ops/store/change.ts';
import type { Credentials } from '#store/access/credentials.ts';
import { isDone, type Write } from '#store/commit.ts';
import { lostKeyDeletions, readMasterKeys, stolenKeyDeletions } from '#store/secrets/rotation.ts';
import type { Refusals } from '#controller/certificates/handshake-refusals.ts';
import { type Keyring, type KeyringOptions, keyTitle, noKey } from './keyring.ts';
import { bindToTang, recoverFromTang } from './tang.ts';

export interface KeyApiOptions extends KeyringOptions {
  credentials: Pick<Credentials, 'oidc'>;
  keyring: Keyring;
  refusals: Refusals;
}

export class KeyApi {
  readonly #options: KeyApiOptions;
  /** By the id of their key, then by their number. */
  readonly #shares = new Map<string, Map<string, Share>>();

  constructor(options: KeyApiOptions) {
    this.#options = options;
  }

  /**
   * Checks whether the peer is a controller: only a trusted CA can sign the name under which one has full access to the
   * store.
   */
  isController(socket: TLSSocket): boolean {
    const { authorities, clock, clusterId } = this.#options;
    return presentedLeaf(socket).some((der) => {
      const leaf = new X509Certificate(der);
      return (
        leaf.subject.split('\n').includes(`CN=${storeUser(clusterId, { kind: 'controller' })}`) &&
        clock.now() < leaf.validToDate.getTime() &&
        authorities.trusted().some(({ issuing }) => leaf.verify(issuing.certificate.publicKey))
      );
    });
  }

  /** Gives a master key to another controller. The caller must check `isController`. */
  async keyOfPeer(id: string, remote: string): Promise<{ key: string }> {
    const { key } = await this.#options.keyring.find(id);
    await this.#commit([], {
      actor: 'controller',
      action: 'master_key_sent',
      subject: keyTitle(id),
      reason: `to ${remote}`,
    });
    return { key: key.toString('hex') };
  }

  /**
   * Answers a user's request about the master key. Throws `api_denied`, and notes that, if the user's role forbids it.
   */
  async answer(principal: Principal, request: KeyRequest): Promise<KeyAnswer> {
    const user = principal.name;
    const refusal = whyForbidden(principal, { type: 'master-key' });
    if (refusal !== undefined) {
      this.#options.refusals.note({
        actor: user,
        action: 'master_key_refused',
        subject: 'master-keys',
        reason: request.action,
      });
      throw new PhotonError('api_denied', refusal);
    }
    const shares = (request.shares ?? []).map(parseShare);
    switch (request.action) {
      case 'split':
        return this.#split(user, request);
      case 'rotate':
        return this.#rotate(user, request, request.shares ? await keyIn(shares) : masterKeyOf());
      case 'replace-own':
        return this.#replaceOwn(user);
      case 'unseal':
        return this.#unseal(user, shares);
    }
  }

  /** Returns the keys for `unsealByLogin`; none unless that would unseal this controller. */
  async recoverableKeys(): Promise<BoundKey[]> {
    const record = (await readMasterKeys(this.#options))?.record;
    return record ? keysToRecover(record, this.#options.keyring.reported()) : [];
  }

  /** Decrypts the sealed keys with tang. Its proxy decides by the user's ID token. Throws `process_failed`. */
  async unsealByLogin(actor: string, tangUrl: string, idToken: string): Promise<void> {
    for (const { id, jwe } of await this.recoverableKeys()) {
      const key = await recoverFromTang(jwe, tangUrl, idToken);
      if (key.id !== id) throw new PhotonError('process_failed', `the record master-keys has a false copy of ${id}`);

      await this.#commit([], { actor, action: 'master_key_unsealed', subject: keyTitle(id), reason: 'single sign-on' });
      this.#options.keyring.add(key);
    }
  }

  /** Encrypts a key for the tang server of the OIDC settings. Returns undefined if they name none. */
  async #bind(key: MasterKey): Promise<string | undefined> {
    const unseal = (await this.#options.credentials.oidc())?.record.unseal;
    return unseal && bindToTang(key, unseal.tang_url);
  }

  /**
   * Creates a master key, and returns it only as shares. The controller does not keep it: a later `rotate` must rebuild
   * it from the shares, which proves that they work.
   */
  async #split(actor: string, request: KeyRequest): Promise<KeyAnswer> {
    this.#checkRotation((await readMasterKeys(this.#options))?.record, request);
    // A trial, so that a fault of tang shows before the holders save their shares.
    await this.#bind(masterKeyOf());

    const { id: keyId, key } = masterKeyOf();
    // The library refuses a Buffer.
    const parts = await split(new Uint8Array(key), shareCount, sharesNeeded);
    await this.#commit([], { actor, action: 'master_key_split', subject: keyTitle(keyId) });
    return {
      key_id: keyId,
      shares: parts.map((part) => shareText({ keyId, data: Buffer.from(part).toString('hex') })),
    };
  }

  /**
   * Throws unless a rotation may begin: the store is trusted, and `is_lost` is set exactly if a needed key is lost.
   * Returns the ids of the lost keys.
   */
  #checkRotation(record: MasterKeys | undefined, { is_lost: isLost = false }: Pick<KeyRequest, 'is_lost'>): string[] {
    const { isTrusted, keyring, known } = this.#options;
    if (!isTrusted())
      throw new PhotonError('store_foreign', 'the cluster is frozen', {
        next: advise`See: ${commandFor('clusterStatus')}`,
      });
    if (!record && !isLost) throw noKey();
    if (!record) return [];
    const lost = lostKeys(record, keyring.reported(), known.liveControllers());
    if (lost[0] !== undefined && !isLost) throw keyring.lacksKey(record, lost[0]);
    if (lost[0] === undefined && isLost)
      throw new PhotonError('invalid_argument', 'the master key is not lost: a controller has it', {
        next: 'Omit --key-is-lost',
      });
    return lost;
  }

  /**
   * Begins the rotation to a new master key. A key that was given as shares is sealed: it is saved only
   * encrypted for tang, if at all. Repeating the same request changes nothing.
   */
  async #rotate(actor: string, request: KeyRequest, key: MasterKey): Promise<KeyAnswer> {
    const { authorities, clusterId, keyring } = this.#options;
    const { modRevision: expect = 0, record } = (await readMasterKeys(this.#options)) ?? {};
    const seals = request.shares !== undefined;
    // The answer of another controller was lost.
    if (record && (record.next ?? record.current) === key.id) {
      keyring.add(key);
      return { key_id: key.id };
    }
    if (record && [...neededKeys(record), ...(record.retired ?? [])].includes(key.id))
      throw new PhotonError('conflict', 'another rotation has replaced this key', { next: 'Run the command again' });
    const lost = this.#checkRotation(record, request);
    if (record && isSealed(record, record.current) && !seals && !request.to_disk)
      throw new PhotonError('invalid_argument', 'the master key is in shares, and the new one would be on disk', {
        next: advise`For a new key with new shares: ${commandFor('seal')}. To keep it on disk from now on, add --to-disk`,
      });
    const jwe = seals ? await this.#bind(key) : undefined;
    // tang decides the size of the JWE, and an invalid record would lock all secrets.
    const next = validated('master-keys', startRotation(record, { id: key.id, isSealed: seals, jwe }, lost));
    const ownKeyDeletionWrites = request.is_lost ? await lostKeyDeletions(this.#options, keysInUse(next)) : [];
    // First, so that the rotation continues after a restart.
    if (!seals) await authorities.masterKeys.save(key);
    keyring.add(key);
    await this.#commit(
      [{ key: keyOf(clusterId, 'master-keys'), expect, value: encodeRecord(next) }, ...ownKeyDeletionWrites],
      {
        actor,
        action: seals ? 'master_key_sealed' : 'master_key_created',
        subject: keyTitle(key.id),
        ...(request.is_lost && { reason: 'the previous key is lost' }),
      },
    );
    return { key_id: key.id };
  }

  /**
   * Replaces the cluster's own keys, but only after a rotation: before its end, the previous master key would encrypt
   * the new ones.
   */
  async #replaceOwn(actor: string): Promise<KeyAnswer> {
    const { record } = (await readMasterKeys(this.#options)) ?? {};
    this.#checkRotation(record, {});
    if (record && neededKeys(record).length > 1)
      throw new PhotonError('conflict', 'another rotation has started', { next: 'Run the command again' });
    await this.#commit(await stolenKeyDeletions(this.#options), {
      actor,
      action: 'master_key_own_keys_replaced',
      subject: 'master-keys',
    });
    return {};
  }

  /**
   * Collects shares of the sealed master keys, and unseals each key that has enough. Returns how many are still needed.
   */
  async #unseal(actor: string, shares: readonly Share[]): Promise<KeyAnswer> {
    const { keyring } = this.#options;
    const record = (await readMasterKeys(this.#options))?.record;
    const sealed = record ? keysInUse(record).filter((id) => isSealed(record, id)) : [];
    const foreign = shares.find(({ keyId }) => !sealed.includes(keyId));
    if (foreign)
      throw new PhotonError(
        'invalid_argument',
        `this share belongs to the key ${foreign.keyId}, which the cluster does not use`,
        {
          ...(sealed.length > 0 && { expected: sealed.map((id) => `share-${id}-…`).join(' or ') }),
        },
      );
    for (const share of shares) {
      const { data, keyId } = share;
      if (keyring.get(keyId)) continue;
      await this.#commit([], { actor, action: 'master_key_share_given', subject: keyTitle(keyId) });
      // The last byte of a share is its number, so the same share counts only once.
      const collected = (this.#shares.get(keyId) ?? new Map<string, Share>()).set(data.slice(-2), share);
      this.#shares.set(keyId, collected);
      if (collected.size < sharesNeeded) continue;
      this.#shares.delete(keyId);
      keyring.add(await keyIn([...collected.values()]));
    }
    for (const id of this.#shares.keys()) if (keyring.get(id) || !sealed.includes(id)) this.#shares.delete(id);
    const needed = sealed.map((id) => (keyring.get(id) ? 0 : sharesNeeded - (this.#shares.get(id)?.size ?? 0)));
    return { shares_needed: needed.reduce((sum, count) => sum + count, 0) };
  }

  async #commit(writes: readonly Write[], act: Omit<Act, 'result'>): Promise<void> {
    if (!isDone(await this.#options.audit.commit({ writes }, [{ ...act, result: 'done' }])))
      throw new PhotonError('conflict', 'another rotation has continued meanwhile', { next: 'Run the command again' });
  }
}

async function keyIn(shares: readonly Share[]): Promise<MasterKey> {
  const combined = await combine(shares.map(({ data }) => new Uint8Array(Buffer.from(data, 'hex')))).catch(() => []);
  const key = masterKeyOf(Buffer.from(combined));
  if (key.id === shares[0]?.keyId) return key;
  throw new PhotonError('invalid_argument', 'the shares do not give their key: one of them is forged', {
    next: `All were discarded. Give ${sharesNeeded} shares again, with another selection`,
  });
}
