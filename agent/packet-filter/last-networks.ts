// Remembers the bridges of services, so that the rules for other ports can change while the engine does not answer.
// Guarantees: they survive a restart of the agent. A full disk changes nothing else.
import type { UnitNetwork } from '#platform/ports.ts';
import type { StateFiles } from '#platform/system/state-files.ts';

export class LastNetworks {
  readonly #files: Pick<StateFiles, 'readAs' | 'write'>;
  readonly #path: string;
  #networks: readonly UnitNetwork[] | undefined;
  #saved = '';

  constructor(files: Pick<StateFiles, 'readAs' | 'write'>, path: string) {
    this.#files = files;
    this.#path = path;
  }

  /** `current`, or the last networks if it is undefined; undefined if there never were any. */
  async after(current: readonly UnitNetwork[] | undefined): Promise<readonly UnitNetwork[] | undefined> {
    this.#networks = current ?? this.#networks ?? (await this.#files.readAs(this.#path, parseNetworks));
    const text = `${JSON.stringify(this.#networks)}\n`;
    if (current && text !== this.#saved)
      await this.#files.write(this.#path, text, 0o600).then(
        () => (this.#saved = text),
        () => undefined,
      );
    return this.#networks;
  }
}

function parseNetworks(text: string): UnitNetwork[] {
  const networks = JSON.parse(text) as UnitNetwork[];
  const isWhole = ({ gateway, service, subnet }: UnitNetwork): boolean =>
    [gateway, service, subnet].every((one) => typeof one === 'string');
  if (networks.every(isWhole)) return networks;
  throw new TypeError('a network has no service, subnet or gateway');
}
