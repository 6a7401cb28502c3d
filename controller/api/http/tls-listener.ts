// The listener of the API, and its certificate.
// Guarantees: presents its whole chain with the root, which a joining machine needs to check the root's fingerprint;
// creates its key at each start and never stores it. Starts whatever the clock shows, and has a valid certificate within
// seconds once the clock is right.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import { parseListen } from '#platform/net/health-server.ts';
import { type HttpsListener, openHttpsListener } from '#platform/net/https-listener.ts';
import type { BasePorts } from '#platform/ports.ts';
import { commandLine } from '#model/core/advice.ts';
import { sameJson } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { addressKindOf, isLoopback, isUnspecified } from '#model/core/address.ts';
import { isUnexpired } from '#pki/ca/authority.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import { mayCertify } from '#pki/ca/external.ts';
import { type Authority, issueServerCertificate } from '#pki/ca/issue.ts';
import { validityOfCertificate } from '#pki/x509/certificate.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { isValidAt, renewalAt } from '#plan/certificates/lifetime.ts';
import { repeat } from '#platform/time/periodic.ts';

/** Open connections of callers that have not proved to be nodes, and of nodes. */
const maxConnections = 2048;
/** A timer for the time of the renewal would not notice a jump of the clock. */
const renewalCheckMs = 5000;
/** Before the end of a CA. */
const lastIssueMs = 1000;
/** Node.js cannot listen at an address before the machine has it. */
const floatingRetryMs = 500;

export interface ListenerOptions extends BasePorts {
  /** `host:port`; port 0 lets the kernel choose. */
  listen: string;
  /** DNS names and addresses besides the listen address. */
  names: readonly string[];
  /** The cluster's floating address. */
  floating: { current(): string | undefined; onChange(handler: () => void): void };
  /** Returns the addresses at which VPN devices reach a controller that is advertised at these hosts. */
  meshAddressesOf: (hosts: readonly string[]) => string[];
  authorities: CaDirectory;
  /** From the first byte of a request to its last. */
  requestTimeoutMs: number;
  onRequest: (request: IncomingMessage, response: ServerResponse) => Promise<void>;
  /** Id of the node that a connection belongs to, by its certificate. */
  nodeOf: (socket: TLSSocket) => string | undefined;
  /** Called for a connection that ended before a request. */
  onDropped: (remote: string, reason: string) => void;
}

export interface Listener extends Pick<HttpsListener, 'address' | 'know'> {
  /** Stops accepting, closes idle connections, and the rest after 5 s. */
  close(): Promise<void>;
}

/** Serves the API over TLS, and renews its certificate. Rejects with `port_taken` if it cannot listen. */
export async function openListener(options: ListenerOptions): Promise<Listener> {
  const { listen, log, nodeOf: clientOf, onDropped, onRequest, requestTimeoutMs: timeoutMs } = options;
  const credentials = credentialsOf(options);
  const next = 'Free the port, or configure another address for the API';
  const listener = await openHttpsListener({
    listen,
    context: credentials.context,
    timeoutMs,
    most: maxConnections,
    offersHttp2: true,
    onRequest,
    clientOf,
    onDropped,
    next,
  });
  const renewal = renewCredentials(options, listener, credentials);
  const floating = followFloatingAddress(options, listener, renewal.renew);
  const { host: address, port } = listener.address;
  log.info({ address, port }, 'serving the API');
  return {
    address: listener.address,
    know: (socket, client) => listener.know(socket, client),
    close: () => {
      renewal.cancel();
      floating.cancel();
      return listener.close(5000);
    },
  };
}

/**
 * Renews the certificate whenever the cluster's floating address changes, and also listens at that address. Binding is
 * retried until this machine has the address; the socket then stays open even if the address moves to another machine.
 */
function followFloatingAddress(
  { clock, floating }: ListenerOptions,
  listener: HttpsListener,
  renew: () => void,
): { cancel(): void } {
  let current: { address: string | undefined; stop?: () => void } | undefined = { address: undefined };
  const listen = async (attempt: NonNullable<typeof current>, address: string): Promise<void> => {
    const stop = await listener.listenAlso(address).catch(() => undefined);
    if (attempt !== current) return stop?.();
    const retry = stop ? undefined : clock.after(floatingRetryMs, () => void listen(attempt, address));
    attempt.stop = stop ?? (() => retry?.cancel());
  };
  const follow = (): void => {
    const address = floating.current();
    if (!current || address === current.address) return;
    current.stop?.();
    current = { address };
    renew();
    // A listener for all addresses has it too, and one on loopback is not for other machines.
    if (address !== undefined && isIP(address) !== 0 && addressKindOf(listener.address.host) === 'unicast')
      void listen(current, address);
  };
  floating.onChange(follow);
  follow();
  return {
    cancel: () => {
      current?.stop?.();
      current = undefined;
    },
  };
}

/**
 * Returns the URLs of a listener for others: from the configured names, or else the addresses that stay with this
 * machine.
 */
export function advertised(listen: string, names: readonly string[], port: number, floating?: string): string[] {
  return advertisedHosts(listen, names, floating).map(
    (name) => `https://${isIP(name) === 6 ? `[${name}]` : name}:${port}`,
  );
}

function advertisedHosts(listen: string, names: readonly string[], floating: string | undefined): string[] {
  const { host } = parseListen(listen);
  const own = isUnspecified(host)
    ? addressesOf().filter((address) => !isLoopback(address) && address !== floating)
    : [host];
  return [...new Set(names.length > 0 ? names : own.length > 0 ? own : ['127.0.0.1'])];
}

/** The API's certificate. It needs no renewal while the time of `issuingTimeOf` is from `notBefore` until `renewAt`. */
interface Credentials {
  context: SecureContextOptions;
  issuer: Authority;
  meshAddresses: string[];
  notBefore: number;
  renewAt: number;
}

/**
 * Returns the time at which the API's certificate is dated: now, or the nearest time at which its CA is valid. So a
 * wrong clock does not keep the API from starting.
 */
function issuingTimeOf(issuer: Authority, nowMs: number): number {
  const { notAfter, notBefore } = validityOfCertificate(issuer.certificate);
  return Math.min(Math.max(nowMs, notBefore), notAfter - lastIssueMs);
}

/** Issues the API's server certificate with a new key. Logs an error if its CA is not valid now. */
function credentialsOf(options: ListenerOptions): Credentials {
  const { authorities, clock, floating, listen, log, names, random } = options;
  const { privateKey, privateKeyPem } = generateKey();
  const nowMs = clock.now();
  const issuer = issuerOf(authorities, nowMs);
  if (!isValidAt(validityOfCertificate(issuer.certificate), nowMs))
    log.error(
      { ca_id: issuer.caId },
      `the CA is not valid at ${timestamp(nowMs)}, so this controller admits no machines and signs no certificates. Correct the clock. If it is right, rotate the CA: ${commandLine('rotateCa')}`,
    );

  // A single name that an external CA may not certify makes its clients refuse the certificate. The cluster needs the
  // advertised ones.
  const meshAddresses = ownMeshAddresses(options);
  const certifiableNames = [...ownNames(parseListen(listen).host), ...meshAddresses].filter((name) =>
    mayCertify(issuer, name),
  );
  const subjectNames = [
    ...new Set(
      [...certifiableNames, ...advertisedHosts(listen, names, floating.current()), floating.current() ?? []].flat(),
    ),
  ];
  const issued = issueServerCertificate(issuer, {
    dns: subjectNames.filter((name) => isIP(name) === 0),
    ips: subjectNames.filter((name) => isIP(name) !== 0),
    publicKey: privateKey,
    now: issuingTimeOf(issuer, nowMs),
  });
  const context: SecureContextOptions = {
    key: privateKeyPem,
    cert: issued.certPem + authorities.chainPem(issuer) + authorities.rootOf(issuer).certPem,
    ca: [...new Set(authorities.generations().map(({ root }) => root.certPem))],
  };
  return { context, issuer, meshAddresses, notBefore: issued.notBefore, renewAt: renewalAt(issued, random.next()) };
}

function ownMeshAddresses({ floating, listen, meshAddressesOf, names }: ListenerOptions): string[] {
  return meshAddressesOf(advertisedHosts(listen, names, floating.current()));
}

/** Returns the signing CA; until the store has named it, the oldest valid one here, which most machines know. */
function issuerOf(authorities: CaDirectory, nowMs: number): Authority {
  try {
    return authorities.signing();
  } catch (thrown) {
    const all = authorities.generations();
    const oldest = all.find((authorities) => isUnexpired(authorities, nowMs)) ?? all[0];
    if (!oldest) throw thrown;
    return oldest.issuing;
  }
}

/** Returns the names and addresses that clients may use for a listener on this host. */
function ownNames(host: string): string[] {
  if (isIP(host) === 0 || !isUnspecified(host)) return isLoopback(host) ? [host, 'localhost'] : [host];
  return ['localhost', hostname().toLowerCase(), ...addressesOf()];
}

/** Returns the addresses of this machine, without link-local ones of IPv6. */
export function addressesOf(): string[] {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return all.filter(({ scopeid }) => !scopeid).map(({ address }) => address);
}

/**
 * Replaces the certificate when it is due or not valid yet, and after each change of the authorities, or of this
 * machine's address in the mesh.
 */
function renewCredentials(
  options: ListenerOptions,
  listener: HttpsListener,
  first: Credentials,
): { renew: () => void; cancel(): void } {
  const { authorities, clock, log } = options;
  let current = first;
  let hasFailed = false;

  const renew = (): void => {
    try {
      const next = credentialsOf(options);
      listener.renew(next.context);
      current = next;
      hasFailed = false;
    } catch (error) {
      if (!hasFailed)
        log.error({ err: error }, "could not renew the API's own certificate; the previous one stays in use");
      hasFailed = true;
    }
  };
  const renewIfDue = (): void => {
    const timeMs = issuingTimeOf(current.issuer, clock.now());
    const hasOtherAddress = !sameJson(ownMeshAddresses(options), current.meshAddresses);
    if (hasFailed || hasOtherAddress || timeMs < current.notBefore || timeMs >= current.renewAt) renew();
  };

  const timer = repeat(clock, renewalCheckMs, 'api_certificate', renewIfDue);
  const watch = authorities.onChange(renew);
  return {
    renew,
    cancel: () => {
      watch.cancel();
      timer.cancel();
    },
  };
}
