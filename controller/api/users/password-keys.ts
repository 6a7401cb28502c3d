// Hashes passwords, and checks codes for TOTP, with the cluster's key for logins.
// Guarantees: a copy of the store allows no guess of a password, and has no seed. Hashes run one at a time, outside the
// event loop.
import { argon2, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import PQueue from 'p-queue';
import { PhotonError } from '#model/core/errors.ts';
import type { Credential } from '#model/core/generated.ts';
import { clusterScope } from '#model/secrets/secrets.ts';
import type { AttemptHashes } from '#plan/access/login-budgets.ts';
import { decrypt, encrypt } from '#store/secrets/cipher.ts';
import type { LoginOptions } from './logins.ts';

export type Password = NonNullable<Credential['password']>;

/** As OWASP recommends; `memory` is in KiB. */
const cost = { memory: 19_456, passes: 2, parallelism: 1, tagLength: 32 };
/** One for the process, as the thread pool that files and DNS need too. */
const hashes = new PQueue({ concurrency: 1 });
const maxWaiting = 32;

export class PasswordKeys {
  readonly #key: Buffer;
  readonly #options: LoginOptions;

  private constructor(key: Buffer, options: LoginOptions) {
    this.#key = key;
    this.#options = options;
  }

  /**
   * Loads the key for logins from the vault, or creates it. Throws as `Vault.own`, such as while the cluster is sealed.
   */
  static async open(options: LoginOptions): Promise<PasswordKeys> {
    return new PasswordKeys(await options.vault.own('login-key', () => randomBytes(32)), options);
  }

  attemptHashes(name: string, sender: string, device: string | undefined): AttemptHashes {
    const hash = (...parts: string[]): string =>
      createHmac('sha256', this.#key).update(JSON.stringify(parts)).digest('hex').slice(0, 32);
    return {
      source: hash('source', sender),
      account: hash('account', name),
      ...(device && { known: hash('known', name, device) }),
    };
  }

  /**
   * Hashes a password. Throws `too_many_requests` if too many hashes wait; one for a known device goes first instead.
   */
  async hash(
    password: string,
    isKnown = false,
    salt = randomBytes(16).toString('base64'),
  ): Promise<Pick<Password, 'salt' | 'argon2id'>> {
    if (!isKnown && hashes.size >= maxWaiting)
      throw new PhotonError('too_many_requests', 'the controller is checking too many passwords', {
        next: 'Try again in a moment',
      });
    // Keyboards encode the same letter in different ways.
    const input = {
      ...cost,
      message: password.normalize('NFKC'),
      nonce: Buffer.from(salt, 'base64'),
      secret: this.#key,
    };
    const hash = await hashes.add(() => promisify(argon2)('argon2id', input), { priority: isKnown ? 1 : 0 });
    return { salt, argon2id: hash.toString('base64') };
  }

  /** Checks a password. It takes as long without a stored one. Throws as `hash`. */
  async matches(password: string, stored: Password | undefined, isKnown: boolean): Promise<boolean> {
    const found = Buffer.from((await this.hash(password, isKnown, stored?.salt)).argon2id);
    const expected = Buffer.from(stored?.argon2id ?? '');
    return found.length === expected.length && timingSafeEqual(found, expected);
  }

  /** Encrypts a seed for one login of a user. */
  encryptSeed(loginId: string, seed: string): string {
    return encrypt(...this.#encryptionContext(loginId), Buffer.from(seed)).ciphertext;
  }

  /**
   * Returns the time step of a code, which may be one step off; undefined if the code is wrong. `totp`: from
   * `encryptSeed`.
   */
  async stepOf(loginId: string, totp: string, code: string): Promise<number | undefined> {
    const { Secret, TOTP } = await import('otpauth');
    const secret = Secret.fromBase32(decrypt(...this.#encryptionContext(loginId), totp).toString());
    const token = code.replaceAll(' ', '');
    const timestamp = this.#options.clock.now();
    const offset = /^\d{6}$/.test(token) ? TOTP.validate({ token, secret, timestamp, window: 1 }) : null;
    return offset === null ? undefined : TOTP.counter({ timestamp }) + offset;
  }

  #encryptionContext(loginId: string) {
    return [
      { id: 'login-key', key: this.#key },
      this.#options.clusterId,
      { scope: clusterScope, name: 'totp', version: loginId },
    ] as const;
  }
}
