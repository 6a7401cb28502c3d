// A simulated certificate API: issues real certificates from authorities in memory, with injected faults.
// Its keys are random, so a simulation must not depend on the bytes of a certificate.
import type { Signer } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { type Authorities, createAuthorities } from '#pki/ca/authority.ts';
import { readCsr } from '#pki/x509/csr.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { createRouteCa, issueForRoute, readRouteCa } from '#pki/ca/route-ca.ts';
import { identityOn } from '#pki/spiffe.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import type { Life } from './gate.ts';
import type { SimulatedMachine } from './machine.ts';

export class SimulatedAuthority {
  readonly #clusterId: string;
  /** All trusted authorities. */
  generations: Authorities[];
  signing: Authorities;
  /** Refused handshakes that agents have reported. */
  readonly reported: Refusal[] = [];
  /** Images that the cluster needs. */
  readonly neededImages = new Set<string>();
  /** What controllers give for every instance. */
  readonly secrets: { name: string; version: string; value: Buffer }[] = [];
  /** Whether a service is assigned to a node: otherwise it gets no certificate there. */
  isAssigned: (service: string, nodeId: string) => boolean = () => true;

  constructor(clusterId: string, nowMs: number) {
    this.#clusterId = clusterId;
    this.generations = [createAuthorities({ clusterId, now: nowMs })];
    this.signing = this.first;
  }

  get first(): Authorities {
    return this.generations[0] as Authorities;
  }

  /** Creates the next generation: trusted, but not signing yet. */
  next(nowMs: number): Authorities {
    const made = createAuthorities({ clusterId: this.#clusterId, now: nowMs });
    this.generations.push(made);
    return made;
  }

  /** Returns the API for the agent of one node on this machine. */
  signer(host: SimulatedMachine, life: Life, nodeId: string): Signer {
    const clusterId = this.#clusterId;
    const bundle = (): string => this.generations.map(({ root }) => root.certPem).join('');
    return {
      roots: () => host.gate.pass(life, 'signer.roots', 'api_unreachable', bundle),
      sign: ({ service, csrPem }) =>
        host.gate.pass(life, 'signer.sign', 'api_unreachable', () => {
          if (service !== undefined && !this.isAssigned(service, nodeId))
            throw new PhotonError('api_denied', `the service ${service} has no assignment on the node ${nodeId}`);
          const identity = identityOn(clusterId, nodeId, service);
          const { publicKey } = readCsr(csrPem);
          const { issuing } = this.signing;
          const { certPem } = issueLeaf(issuing, { identity, publicKey, now: host.clock.now() });
          return { certPem, chainPem: issuing.certPem, bundlePem: bundle() };
        }),
      reportRefusals: (refusals) =>
        host.gate.pass(life, 'signer.reportRefusals', 'api_unreachable', () => void this.reported.push(...refusals)),
      secrets: () => host.gate.pass(life, 'signer.secrets', 'api_unreachable', () => [...this.secrets]),
      routeSecret: ({ version }) =>
        host.gate.pass(life, 'signer.routeSecret', 'api_unreachable', () => Buffer.from(version)),
      routeCertificate: (name, csrPem) =>
        host.gate.pass(life, 'signer.routeCertificate', 'api_unreachable', () => {
          const now = host.clock.now();
          return issueForRoute(readRouteCa(createRouteCa(clusterId, now)), {
            host: name,
            publicKey: readCsr(csrPem).publicKey,
            now,
          });
        }),
      neededImages: (images) =>
        host.gate.pass(life, 'signer.neededImages', 'api_unreachable', () =>
          images.filter((image) => this.neededImages.has(image)),
        ),
    };
  }
}
