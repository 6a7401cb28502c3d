// The file with the roots that all programs of this node trust.
// Guarantees: once there is a bundle, it is never empty. Its copy replaces a damaged file, because the node needs the
// roots to reach the store and the controllers. New roots must match a published fingerprint, or come with a
// certificate from a controller.
import { commandLine } from '#model/core/advice.ts';
import type { Files, Signer } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import { writePem } from '#pki/x509/pem.ts';

/** Fingerprint → PEM, in the order of the file. */
type Roots = Map<string, string>;

export class TrustBundle {
  readonly #files: Files;
  readonly #path: string;
  readonly #copyPath: string;
  #fingerprints: readonly string[] | undefined;

  constructor(files: Files, path: string) {
    this.#files = files;
    this.#path = path;
    this.#copyPath = `${path}.copy`;
  }

  /** Reads the bundle as PEM; undefined if there is no file. */
  read(): Promise<string | undefined> {
    return this.#files.read(this.#path);
  }

  /**
   * Returns the fingerprints of the roots; empty without a readable bundle. Reads the file again if `fresh`, because
   * `join` may have changed it.
   */
  async fingerprints(fresh: boolean): Promise<readonly string[]> {
    if (fresh || !this.#fingerprints) this.#fingerprints = [...(await this.#roots()).keys()];
    return this.#fingerprints;
  }

  /** Replaces all roots, as when the node joins. */
  async replace(pem: string): Promise<void> {
    await this.#write(rootsOf(pem));
  }

  /** Adds new roots and keeps the existing ones. Only `trust` removes roots. */
  async add(pem: string): Promise<void> {
    const roots = await this.#roots();
    const known = roots.size;
    for (const [fingerprint, root] of rootsOf(pem)) roots.set(fingerprint, root);
    if (roots.size > known) await this.#write(roots);
  }

  /**
   * Trusts exactly these roots. Requests missing ones from the controllers; if they lack one too, it saves the others
   * and throws `api_unreachable`.
   */
  async trust(fingerprints: readonly string[], signer: Signer): Promise<void> {
    const known = await this.#roots();
    const missing = fingerprints.filter((fingerprint) => !known.has(fingerprint));
    if (missing.length > 0)
      for (const [fingerprint, root] of rootsOf(await signer.roots(fingerprints))) known.set(fingerprint, root);
    const trusted: Roots = new Map(
      fingerprints.flatMap((fingerprint) => {
        const root = known.get(fingerprint);
        return root === undefined ? [] : [[fingerprint, root]];
      }),
    );
    if (trusted.size > 0) await this.#write(trusted);
    if (trusted.size === fingerprints.length) return;
    throw new PhotonError('api_unreachable', 'could not fetch a new root CA: no reachable controller has it', {
      next: `See ${commandLine('caRotationStatus')}`,
    });
  }

  /** Reads the roots from the bundle and updates its backup copy. If the bundle has none, restores it from the copy. */
  async #roots(): Promise<Roots> {
    const roots = await this.#rootsAt(this.#path);
    if (roots.size > 0) {
      await this.#writeTo(this.#copyPath, roots);
      return roots;
    }
    const copy = await this.#rootsAt(this.#copyPath);
    if (copy.size > 0) await this.#writeTo(this.#path, copy);
    return copy;
  }

  /** Returns no roots if the file is damaged: the copy then replaces it. */
  async #rootsAt(path: string): Promise<Roots> {
    try {
      return rootsOf((await this.#files.read(path)) ?? '');
    } catch {
      return new Map();
    }
  }

  async #write(roots: Roots): Promise<void> {
    for (const path of [this.#copyPath, this.#path]) await this.#writeTo(path, roots);
    this.#fingerprints = [...roots.keys()];
  }

  async #writeTo(path: string, roots: Roots): Promise<void> {
    const pem = [...roots.values()].join('');
    if (pem !== (await this.#files.read(path))) await this.#files.write(path, pem, 0o644);
  }
}

function rootsOf(pem: string): Roots {
  if (pem === '') return new Map();
  return new Map(
    readCertificates(pem).map((certificate) => [fingerprintSha256(certificate), writePem(certificate, 'CERTIFICATE')]),
  );
}
