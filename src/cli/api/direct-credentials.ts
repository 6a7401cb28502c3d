// Users, tokens, sessions and passkeys for an operator that is connected to the store itself, and writes their records there.
import { existsSync } from 'node:fs';
import { controllerApis, listedCertificate, type PersonOptions } from '#api/person.ts';
import { timestamp } from '#model/core/time.ts';
import { installPaths } from '#model/install/installation.ts';
import type { CredentialsContext } from '#ops/access/logins.ts';
import * as users from '#ops/access/users.ts';
import type { OpContext } from '#ops/core/context.ts';
import { fingerprintSha256, readCertificate, readCertificates } from '#pki/x509/certificate.ts';
import { type Holder, holderOfCertificate } from '#plan/access/credentials.ts';
import { Credentials } from '#store/access/credentials.ts';
import type { Operations } from '#cli/core/operations.ts';
import * as operations from '#ops/access/credentials.ts';

type Operation = (context: CredentialsContext, input: never) => Promise<unknown>;

/** Returns the operations on users and credentials. `hasPassword`: the store knows the user by a password. */
export function credentialOperations(context: OpContext, personOf: () => PersonOptions, hasPassword: boolean): Partial<Operations> {
  const run = (name: string, operation: Operation) => async (input: unknown) => {
    const own = await holderOf(personOf(), hasPassword);
    // Root on a controller's machine has the CA's keys, and so could issue an admin's certificate.
    const isAdmin = name in users && process.getuid?.() === 0 && existsSync(installPaths.ca);
    const holder: Holder = isAdmin ? { ...own, roles: [{ role: 'admin' }] } : own;
    const logins = { credentials: new Credentials(context), holder, urls: () => controllerApis(context) };
    return operation({ ...context, logins }, input as never);
  };
  return Object.fromEntries(Object.entries({ ...operations, ...users }).map(([name, operation]) => [name, run(name, operation)]));
}

/** Returns the user and role. An unlisted certificate gets the least role that can write these records; an open store allows all. */
async function holderOf(person: PersonOptions, hasPassword: boolean): Promise<Holder> {
  const { certificate, user } = person;
  const [der] = certificate ? readCertificates(certificate.certPem) : [];
  if (!der) return { user, roles: [{ role: hasPassword ? 'operator' : 'admin' }], sources: [] };
  const listed = await listedCertificate(person);
  if (listed) return holderOfCertificate(listed);
  const facts = { fingerprint_sha256: fingerprintSha256(der), expires_at: timestamp(readCertificate(der).notAfter) };
  return holderOfCertificate({ ...facts, user, role: 'operator' }, 'unlisted');
}
