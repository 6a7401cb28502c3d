// store credentials [--name NAME]: creates, renews or revokes an operator's credentials for the store, or lists the
// users.
import { join, resolve } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { programName } from '#model/core/command-table.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { Credential } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { type DirectRole, type StoreClient, storeUser } from '#plan/access/access-roles.ts';
import { endsWithDirectAccess } from '#plan/access/credentials.ts';
import { isEmbedded } from '#plan/access/etcd-caveats.ts';
import type { StoreOperator } from '#plan/access/user-changes.ts';
import { userFingerprint } from '#plan/certificates/revocation.ts';
import { visible } from '#platform/terminal.ts';
import type { Write } from '#store/commit.ts';
import { Credentials, deletionOf } from '#store/access/credentials.ts';
import { saveCredentials } from '#install/store/client-config.ts';
import { commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import type { DirectContext } from '#cli/core/context.ts';
import { certificatesOf, revokeStoreCertificates } from '#ops/certificates/store-users.ts';
import { readOne } from '#ops/store/read.ts';
import { printResult, printTable } from '#cli/output/result.ts';
import { asAdministrator } from '#install/store/admin.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import type { Issued } from '#install/store/certificates.ts';

/** In one transaction; leaves room for its audit record. */
const maxWrites = 100;

export interface CredentialOptions {
  ca: CaSource;
  /** Directory for the files; absent: that of the current configuration file, which then names them. */
  out?: string;
  /** The operator's name; absent: the operator that `store secure` creates. */
  name?: string;
  lifetimeMs: number;
  /** Absent: keeps the current role. */
  role?: DirectRole;
  revoke: boolean;
  list: boolean;
}

/**
 * Runs `store credentials`: lists the store's users, revokes one, or grants it a role and saves a new certificate.
 * Deletes the user's logins that need more than the resulting role. Throws `unsupported` if the store does not accept
 * the cluster's certificates, and `conflict` if etcd would accept revoked certificates of this name again.
 */
export function storeCredentials(context: DirectContext, options: CredentialOptions): Promise<number> {
  const { clusterId, terminal } = context;
  const { name, out, lifetimeMs, revoke, role } = options;
  const client: StoreClient = { kind: 'operator', ...(name !== undefined && { name }), ...(role && { role }) };
  const user = storeUser(clusterId, client);
  return asAdministrator(context, options.ca, async ({ storeCa, foreignCa, admin, access }) => {
    if (!admin || !access)
      throw new PhotonError('unsupported', 'etcd does not accept certificates of this cluster', {
        next: `Run ${commandLine('secureStore')} first`,
      });
    if (options.list) {
      printTable(context, await access.operators(user), ['USER', 'ROLE'], (user) => [user.user, user.role]);
      return exitCodes.done;
    }
    if (revoke) {
      await access.revoke(client);
      // For the message. Once the certificates are revoked, a controller deletes these logins too.
      const endedLogins = await loginsBeyond(admin, user, undefined);
      await revokeStoreCertificates(admin, user, storeCa.lastExpiry());
      await retryOnConflict(async () => {
        for (const login of await loginsBeyond(admin, user, undefined))
          await commitAudited(admin, { writes: [deletionOf(login)] }, []);
      });
      // A certificate has its time in whole seconds, and the next one must be later than the revocation.
      await context.clock.sleep(1000);
      printResult(context, { user, revoked: true }, () => terminal.out(`${user} no longer has access to the store\n`));
      noteInvitations(context, endedLogins);
      return exitCodes.done;
    }
    const currentRole = async () => (await access.operators(user)).find((candidate) => candidate.user === user)?.role;
    // The default would also give the user's earlier certificates all rights of an operator.
    if (name !== undefined && !role && !(await currentRole()) && (await access.hasUser(user)))
      throw new PhotonError(
        'invalid_argument',
        `the store has the user ${user}, but with no known role; nothing was written`,
        {
          next: 'Add --role operator or --role admin, which also applies to its earlier certificates. Or remove the user with --revoke',
        },
      );
    if (!isEmbedded(await access.members()) && !(await access.hasUser(user))) await refuseRevokedName(admin, user);
    await access.grant(client);
    const grantedRole = await currentRole();
    const issued = storeCa.client(client, lifetimeMs);
    const endedLogins = await retryOnConflict(async () => {
      const logins = grantedRole ? await loginsBeyond(admin, user, grantedRole) : [];
      const certificateUpdates = grantedRole ? await certificateWrites(admin, { user, role: grantedRole }, issued) : [];
      // The logins first: after a failure, the command finds them again by the previous role of the certificates.
      const writes = [...logins.map(deletionOf), ...certificateUpdates];
      while (writes.length > maxWrites) await commitAudited(admin, { writes: writes.splice(0, maxWrites) }, []);
      await commitAudited(admin, { writes }, [
        { action: 'access_granted', subject: `person/${user}`, ...(grantedRole && { reason: grantedRole }) },
      ]);
      return logins;
    });
    const configFile = out === undefined ? context.configFile : join(resolve(out), 'config.toml');
    const written = await saveCredentials(configFile, {
      clusterId,
      endpoints: admin.endpoints,
      issued,
      caFile: foreignCa,
    });
    const until = timestamp(issued.notAfter);
    printResult(context, { user, role: grantedRole, config_file: written, expires_at: until }, () =>
      terminal.out(`${user} has the role ${grantedRole} until ${until}: ${programName} --config ${written}\n`),
    );
    noteInvitations(context, endedLogins);
    return exitCodes.done;
  });
}

/**
 * Returns the records that make agents accept the new certificate, and the user's earlier ones, with the current
 * role.
 */
async function certificateWrites(
  context: DirectContext,
  { role, user }: StoreOperator,
  issued: Issued,
): Promise<Write[]> {
  const fingerprint = fingerprintSha256(issued.cert);
  const validity = { issued_at: timestamp(context.clock.now()), expires_at: timestamp(issued.notAfter) };
  const record = { fingerprint_sha256: fingerprint, user, role, ...validity };
  const earlier = (await certificatesOf(context, user)).filter((entry) => entry.record.role !== role);
  return [
    ...earlier.map((entry) => ({
      key: entry.key,
      value: encodeRecord({ ...entry.record, role }),
      expect: entry.modRevision,
    })),
    { key: keyOf(context.clusterId, 'client-certificate', fingerprint), value: encodeRecord(record), expect: 0 },
  ];
}

/** Throws `conflict` if this name is revoked. etcd knows a user only by the name. */
async function refuseRevokedName(context: DirectContext, user: string): Promise<void> {
  if (!(await readOne(context, 'revoked-certificate', [userFingerprint(user)]))) return;
  throw new PhotonError(
    'conflict',
    `etcd would accept the revoked certificates of ${user} again; nothing was written`,
    {
      next: 'Choose another --name',
    },
  );
}

/**
 * Returns the user's sessions, login links and invitations that need more than the role `kept`, which is undefined if
 * the user loses all access. The caller must delete them: a certificate without a record would not end them.
 */
async function loginsBeyond(
  context: DirectContext,
  user: string,
  kept: StoreOperator['role'] | undefined,
): Promise<Entry<Credential>[]> {
  const listed = (await certificatesOf(context, user)).map(({ record }) => record);
  return (await new Credentials(context).list()).filter(({ record }) =>
    endsWithDirectAccess(record, { user, kept, listed }),
  );
}

function noteInvitations({ terminal }: DirectContext, ended: readonly Entry<Credential>[]): void {
  const names = ended.flatMap(({ record }) => (record.type === 'invitation' ? record.user : []));
  if (names.length > 0)
    terminal.err(`Its open invitations are revoked. Invite these users again: ${visible(names.join(', '))}\n`);
}
