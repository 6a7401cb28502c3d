// Tokens, sessions and passkeys for a person that is connected to the store itself.
// An operator writes their records there. The store hides them from other roles, so their operations run at a controller.
import { request } from 'node:https';
import { json } from 'node:stream/consumers';
import { unreachable } from '#api/client.ts';
import { controllerApis, listedCertificate, type PersonOptions, withController } from '#api/person.ts';
import { type ApiError, operationPath } from '#api/people-protocol.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import type { OpContext } from '#ops/core/context.ts';
import * as operations from '#ops/access/credentials.ts';
import { fingerprintSha256, readCertificate, readCertificates } from '#pki/x509/certificate.ts';
import { type Holder, holderOfCertificate, includesRoles } from '#plan/access/credentials.ts';
import { Credentials } from '#store/access/credentials.ts';
import type { Operations } from '#cli/core/operations.ts';

type Operation = (context: operations.CredentialsContext, input: never) => Promise<unknown>;

/** `hasPassword`: the store knows the person by a password. */
export function credentialOperations(context: OpContext, personOf: () => PersonOptions, hasPassword: boolean): Partial<Operations> {
  const run = (name: string, operation: Operation) => async (input: unknown) => {
    const person = personOf();
    const holder = await holderOf(person, hasPassword);
    if (!includesRoles(holder.roles, [{ role: 'operator' }])) return runAtController(person, name, input);
    const logins = { credentials: new Credentials(context), holder, urls: () => controllerApis(context) };
    return operation({ ...context, logins }, input as never);
  };
  return Object.fromEntries(Object.entries(operations).map(([name, operation]) => [name, run(name, operation)]));
}

/** Without a record of the certificate, the role is the least that can write these records. A store that asks for nothing allows all. */
async function holderOf(person: PersonOptions, hasPassword: boolean): Promise<Holder> {
  const { certificate, user } = person;
  const [der] = certificate ? readCertificates(certificate.certPem) : [];
  if (!der) return { user, roles: [{ role: hasPassword ? 'operator' : 'admin' }], sources: [] };
  const listed = await listedCertificate(person);
  if (listed) return holderOfCertificate(listed);
  const facts = { fingerprint_sha256: fingerprintSha256(der), expires_at: timestamp(readCertificate(der).notAfter) };
  return holderOfCertificate({ ...facts, user, role: 'operator' }, 'unlisted');
}

const timeoutMs = 15_000;

/** Runs an operation at a controller, with the person's certificate. */
function runAtController(person: PersonOptions, name: string, input: unknown): Promise<unknown> {
  const tls = { cert: person.certificate?.certPem, key: person.certificate?.keyPem, agent: false };
  return withController(person, async (api, ca) => {
    const options = { ...tls, ca, method: 'POST', headers: { 'content-type': 'application/json' }, signal: AbortSignal.timeout(timeoutMs) };
    const [status, body] = await new Promise<[number | undefined, unknown]>((resolve, reject) => {
      request(
        api + operationPath(name),
        options,
        (response) => void json(response).then((one) => resolve([response.statusCode, one]), reject),
      )
        .on('error', reject)
        .end(JSON.stringify(input ?? {}));
    }).catch((thrown: unknown) => Promise.reject(unreachable(api, thrown)));
    if (status === 200) return body;
    const { advice, code, detail } = body as ApiError;
    throw new PhotonError(code as ErrorCode, detail, advice === undefined ? {} : { next: advice });
  });
}
