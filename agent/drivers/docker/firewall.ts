// Asks Docker which firewall backend it uses. Only a restart of dockerd changes that.
import type Docker from 'dockerode';
import { engineError } from './errors.ts';

export class DockerFirewall {
  /** As of Docker's last answer. */
  isNftables = false;
  readonly #docker: Docker;
  #isChecked = false;

  constructor(docker: Docker) {
    this.#docker = docker;
  }

  /** Asks Docker, unless it has answered since the last `forget`. Throws engine_*. */
  async check(): Promise<void> {
    if (this.#isChecked) return;
    const asked = this.#docker.info().catch((error: unknown) => Promise.reject(engineError(error, 'read the firewall backend of Docker')));
    const { FirewallBackend: backend } = (await asked) as { FirewallBackend?: { Driver?: string } };
    // The field exists since API 1.49, and this backend since Docker 29. It may be `nftables+firewalld`.
    this.isNftables = backend?.Driver?.startsWith('nftables') === true;
    this.#isChecked = true;
  }

  /** Call if Docker may have restarted. */
  forget(): void {
    this.#isChecked = false;
  }
}
