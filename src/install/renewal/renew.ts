// machine renew: renews what the CA of this machine has issued for the machine itself, if it is old, has expired or is
// not valid yet: the certificates of its store, of root, and of the users that got access from `install`. A single
// server also follows a new address. The agent runs this command by itself, and renews its own certificate (ADR 60).
// Guarantees: reads only files unless something is due. Renews no revoked certificate, and none of another CA.
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { exitCodes } from '#model/core/errors.ts';
import { etcdPaths, installPaths } from '#model/install/installation.ts';
import { readRecord } from '#ops/store/read.ts';
import { machineCa, readControllerFile } from '#pki/ca/machine-ca.ts';
import { fingerprintSha256, validityOfCertificate } from '#pki/x509/certificate.ts';
import { storeUser } from '#plan/access/access-roles.ts';
import { certificateNameOf } from '#plan/access/users.ts';
import { issuedAtOf } from '#plan/certificates/lifetime.ts';
import { isRevokedAfterIssue, userFingerprint } from '#plan/certificates/revocation.ts';
import { storeFiles, storeFilesDir } from '#plan/store/store-tls.ts';
import { diskFiles } from '#platform/system/files.ts';
import { closingAfter, type InstallHost } from '#install/context.ts';
import { etcd, idsOf, withStore } from '#install/control-plane/member-files.ts';
import { asUser, findLocalUsers, giveAccess, issueCredentials, UserFilesUnusable } from '#install/machine/access.ts';
import { adminEnvironment } from '#install/machine/admin.ts';
import { requireRoot } from '#install/machine/machine.ts';
import type { Administrator } from '#install/store/admin.ts';
import { StoreCa } from '#install/store/certificates.ts';
import { writeMemberCertificate } from '#install/store/members.ts';
import { followAddress } from './follow-address.ts';

/** The certificate with which a user of this machine reaches the store. */
interface OperatorCertificate {
  /** The user of the store. */
  user: string;
  certPem: string;
  /** `endpoints`: those of the store. */
  renew(endpoints: readonly string[]): Promise<unknown>;
}

/** Work with full access to the store at `endpoints`. */
type StoreAction = (administrator: Required<Administrator>, endpoints: readonly string[]) => Promise<void>;

/** Renews this machine's certificates that are due, and prints a line for each. Does nothing without a controller. */
export async function renewMachine(host: InstallHost): Promise<number> {
  requireRoot();
  const clusterId = (await readControllerFile())?.cluster.cluster_id;
  if (clusterId === undefined) return exitCodes.done;

  // The store must listen for the rest, and the restarted agent runs this command again.
  if (await followAddress(host)) return exitCodes.done;

  const storeCa = await StoreCa.open(await machineCa(), clusterId, Date.now());
  // First: no client can connect while this certificate is invalid.
  if (await renewStoreCertificate(storeCa)) host.terminal.out('renewed the certificate of the store\n');

  await renewOperators(host, clusterId, storeCa, (act) => withOwnStore(host, act));
  return exitCodes.done;
}

/** Renews the due certificates of root, and then those of the users, whose home directories may hang. */
export async function renewOperators(
  host: InstallHost,
  clusterId: string,
  storeCa: Pick<StoreCa, 'isDue'>,
  connect: (act: StoreAction) => Promise<void>,
): Promise<void> {
  for (const find of [findRootCertificate, findUserCertificates]) {
    const certificates = await find(host, clusterId);
    const due = certificates.filter((certificate) => isOfItsUser(certificate) && storeCa.isDue(certificate.certPem));
    if (due.length === 0) continue;

    await connect(async (administrator, endpoints) => {
      for (const certificate of due)
        host.terminal.out(`${await renewOperatorCertificate(certificate, administrator, endpoints)}\n`);
    });
  }
}

/** Returns whether the certificate of this machine's store was due. The store reads the new one without a restart. */
async function renewStoreCertificate(storeCa: StoreCa): Promise<boolean> {
  if (existsSync(etcd.settings)) return renewMember(etcdPaths.tls, storeCa, (await idsOf(etcd.user)).gid);
  if (!existsSync(installPaths.store)) return false;
  // That user owns the directory, and could put a symlink there.
  return asUser(await stat(installPaths.store), () => renewMember(join(installPaths.store, storeFilesDir), storeCa));
}

async function renewMember(dir: string, storeCa: StoreCa, group?: number): Promise<boolean> {
  const certPem = await diskFiles.read(join(dir, storeFiles.cert));
  if (certPem === undefined || !storeCa.isDue(certPem)) return false;

  // The store cannot be asked which CA signs.
  storeCa.signLike(certPem);
  await writeMemberCertificate(dir, hostIn(certPem), storeCa, group);
  return true;
}

/** Returns the address or name for which `StoreCa.member` has issued a certificate. */
function hostIn(certPem: string): string {
  const names = (new X509Certificate(certPem).subjectAltName ?? '').split(', ');
  const hosts = names.map((name) => name.replace(/^(DNS|IP Address):/, ''));
  return hosts.find((host) => host !== 'localhost') ?? 'localhost';
}

/** Returns the certificate of root, as a list of one or none. */
async function findRootCertificate(host: InstallHost, clusterId: string): Promise<OperatorCertificate[]> {
  const certPem = await diskFiles.read(join(installPaths.settings, `${clusterId}.crt`));
  if (certPem === undefined) return [];
  return [{ user: storeUser(clusterId, { kind: 'operator' }), certPem, renew: () => issueCredentials(host) }];
}

/** Returns the certificates of the users that got access from `install`. */
async function findUserCertificates(host: InstallHost, clusterId: string): Promise<OperatorCertificate[]> {
  return (await findLocalUsers(clusterId)).map(({ certPem, user }) => ({
    user: storeUser(clusterId, { kind: 'operator', name: certificateNameOf(user.name) }),
    certPem,
    renew: (endpoints) => giveAccess(host, user, { clusterId, endpoints: [...endpoints] }),
  }));
}

function isOfItsUser({ certPem, user }: OperatorCertificate): boolean {
  return new X509Certificate(certPem).subject.split('\n').includes(`CN=${user}`);
}

async function withOwnStore(host: InstallHost, act: StoreAction): Promise<void> {
  const { terminal } = host;
  const opened = await host.open({ config: installPaths.config, timeout: '30s' }, { env: adminEnvironment, terminal });
  await closingAfter(opened, (context) => withStore(context, (administrator) => act(administrator, context.endpoints)));
}

/** Renews a certificate unless it is revoked or its files are unusable. Returns a line that says which. */
async function renewOperatorCertificate(
  certificate: OperatorCertificate,
  administrator: Required<Administrator>,
  endpoints: readonly string[],
): Promise<string> {
  const subject = `the certificate of ${certificate.user}`;
  if (await isRevoked(certificate, administrator)) return `did not renew ${subject}: it is revoked`;
  try {
    await certificate.renew(endpoints);
    return `renewed ${subject}`;
  } catch (thrown) {
    // Each retry would issue one more certificate.
    if (!(thrown instanceof UserFilesUnusable)) throw thrown;
    return `did not renew ${subject}: ${thrown.explain()}`;
  }
}

/**
 * Checks whether an operator has revoked this certificate, or the access of its user since it was issued. With a clock
 * that is behind, an earlier revocation of the user would cover the new certificate.
 */
async function isRevoked(
  { certPem, user }: OperatorCertificate,
  { access, admin }: Required<Administrator>,
): Promise<boolean> {
  if (!(await access.hasUser(user))) return true;
  if (await readRecord(admin, 'revoked-certificate', [fingerprintSha256(certPem)])) return true;

  const ofUser = await readRecord(admin, 'revoked-certificate', [userFingerprint(user)]);
  const issuedAtMs = issuedAtOf(validityOfCertificate(new X509Certificate(certPem)));
  return ofUser !== undefined && isRevokedAfterIssue(ofUser, Math.min(issuedAtMs, Date.now()));
}
