// Reasons that are about the CA, and the certificates of nodes and services.
import { type Advice, advise, commandFor, commandLine } from '#model/core/advice.ts';
import { lostMachineAdvice } from '#model/core/commands.ts';
import { failure } from '#model/core/failures.ts';
import { because, listed, signerAdvice } from '#model/core/phrases.ts';
import { type About, fact, row } from '#model/core/reason-row.ts';

/** Returns the advice to join again, for a node that can't request a new certificate with its current one. */
function joinAgain({ node }: Pick<About, 'node'>): Advice {
  return advise`let it join again, which keeps its instances and data: ${commandFor('addNodes', { hosts: ['HOST'], node, replace: true })}. Without SSH, run ${commandFor('createToken', { node, replace: true })}, then the printed command on the machine`;
}

/** Returns the advice on a certificate that the agent replaces by itself. */
function awaitRenewal(about: About): string {
  return `the agent requests a new one by itself; if that lasts, ${signerAdvice(about)}`;
}

function replaceCertificate(about: About, { holder }: { holder: string }): string | Advice {
  return holder === `node/${about.node}` ? joinAgain(about) : awaitRenewal(about);
}

const correctClocks =
  'correct the clocks of the node and of the controllers, with timedatectl set-ntp true; the certificates are then replaced by themselves';

function awaitBundle(): string {
  return 'nothing during a rotation of the CA: the agent fetches the bundle within seconds; else check that it reaches a controller';
}

/** `changes`: one for each authority. */
const authorities = fact({ changes: 'texts' }, ({ changes }) => changes.join('; '));

const expiry = { name: 'text', expires_at: 'text' } as const;

export const certificateReasons = {
  // Getting a certificate.
  certificate_pending: row(
    { service: 'text', problem: 'text?', advice: 'text?' },
    ({ service, problem }) => `${service} has no certificate on this node yet${because(problem)}`,
    (about) =>
      advise`${signerAdvice(about)}. For details: ${commandFor('explainSubject', { subject: `node/${about.node}` })}`,
  ),
  certificate_failed: row({ problem: 'text' }, ({ problem }) => problem, signerAdvice),
  certificate_expired: row(
    { service: 'text', expired_at: 'text' },
    ({ service, expired_at }) => `the certificate of ${service} expired ${expired_at}`,
    signerAdvice,
    'critical',
  ),
  certificate_revoked: row(
    { service: 'text?', problem: 'text?' },
    ({ service, problem }) =>
      service === undefined
        ? 'its certificates are revoked'
        : `the certificate of ${service} on this node is revoked, and it gets no other: ${problem}`,
    advise`to allow it new certificates: ${commandFor('renewCertificates', { holder: 'service/NAME' })}`,
    'critical',
  ),
  identity_lost: row({ problem: 'text', advice: 'text?' }, ({ problem }) => problem, joinAgain, 'critical'),
  api_unreachable: failure(signerAdvice),
  api_denied: failure("check that the node is neither deleted nor revoked; the controller's log has each refusal"),
  clock_skew: failure(correctClocks),
  // What doctor finds among files with keys.
  file_owner: row(
    { path: 'text', owner: 'number', uid: 'number' },
    ({ path, owner, uid }) => `${path}: its owner is user ${owner}, not ${uid}`,
    (_, { path, uid }) => `chown ${uid} ${path}`,
    'critical',
  ),
  directory_writable: row(
    { path: 'text', mode: 'text' },
    ({ path, mode }) => `${path}: other users can add files there (mode ${mode})`,
    (_, { path }) => `chmod go-w ${path}`,
    'critical',
  ),
  key_readable: row(
    { path: 'text', mode: 'text' },
    ({ path, mode }) => `${path}: other users can use this key (mode ${mode})`,
    ({ renew = commandFor('renewCertificates', { holder: 'HOLDER' }) }, { path }) =>
      advise`chmod 600 ${path}; if another user may have read the key, replace it: ${renew}`,
    'critical',
  ),
  // Certificates of this machine. `holder`: `node/ID` or `service/NAME`.
  certificate_missing: row(
    { holder: 'text' },
    ({ holder }) => `${holder} has no complete certificate`,
    replaceCertificate,
    'critical',
  ),
  certificate_mismatch: row(
    { holder: 'text', path: 'text' },
    ({ holder, path }) => `${holder}: ${path} is not the key of its certificate`,
    replaceCertificate,
    'critical',
  ),
  certificate_refused: row(
    { holder: 'text', path: 'text', problem: 'text' },
    ({ holder, path, problem }) => `${holder}: peers refuse ${path}: ${problem}`,
    replaceCertificate,
    'critical',
  ),
  certificate_unassigned: row(
    { holder: 'text' },
    ({ holder }) => `${holder} has a certificate and no assignment here`,
    ({ node }) =>
      advise`nothing if its last instance has just ended; otherwise check that the agent runs: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  certificate_replaced: row(
    { holder: 'text' },
    ({ holder }) => `${holder}: a newer certificate was issued than the one in use`,
    ({ node }) =>
      advise`check that the agent of the node runs, and that no copy of this machine does: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  certificate_unrecorded: row(
    { holder: 'text', fingerprint: 'text' },
    ({ holder, fingerprint }) =>
      `${holder}: the store does not know its certificate ${fingerprint}: revoking ${holder} would miss it`,
    (_, { fingerprint }) => commandFor('revokeCertificates', { fingerprint, reason: 'not on record' }),
    'critical',
  ),
  root_missing: row(
    { ca: 'text' },
    ({ ca }) => `the trust bundle lacks the root ${ca}: this node refuses peers with a certificate below it`,
    awaitBundle,
    'critical',
  ),
  root_untrusted: row(
    { ca: 'text' },
    ({ ca }) => `the trust bundle still has the root ${ca}, which the cluster no longer trusts`,
    awaitBundle,
  ),
  // Certificates of all live nodes.
  node_certificate_expired: row(
    { holder: 'text' },
    ({ holder }) => `${holder}: its certificate expired, so it cannot request another`,
    (about) => advise`a machine with the CA renews it by itself when it starts. For any other, ${joinAgain(about)}`,
    'critical',
  ),
  node_certificate_expires: row(
    { expires_at: 'text' },
    ({ expires_at }) => `its certificate expires ${expires_at}, and only a running agent renews it`,
    'start the machine and its agent before then; afterwards it must join again, unless it has the CA',
  ),
  certificates_not_yet_valid: row(
    { holders: 'texts' },
    ({ holders }) =>
      `a clock is wrong, or was: the cluster's internal certificates are not valid yet for ${listed(holders)}`,
    correctClocks,
    'critical',
  ),
  certificates_expired: row(
    { holders: 'texts' },
    ({ holders }) => `the cluster's internal certificates have expired for ${listed(holders)}`,
    signerAdvice,
    'critical',
  ),
  renewal_late: row(
    { holders: 'texts' },
    ({ holders }) => `the cluster's internal certificates were not renewed in time for ${listed(holders)}`,
    signerAdvice,
  ),
  revoked_in_use: row(
    { holders: 'texts' },
    ({ holders }) => `revoked certificates are still in use: ${listed(holders)}`,
    awaitRenewal,
    'critical',
  ),
  revoked_soon: row(
    { holders: 'texts' },
    ({ holders }) => `revoked soon: ${listed(holders)}`,
    'check that a controller runs: it replaces them in time',
  ),
  issuer_replaced: row(
    { ca: 'text', holders: 'texts' },
    ({ ca, holders }) => `issued by the CA ${ca}, which no longer signs: ${listed(holders)}`,
    advise`nothing during a rotation of the CA: the agents renew them; ${commandFor('caRotationStatus')} shows the progress`,
  ),
  // What a controller finds to expire within 30 days.
  store_certificate_expires: row(
    expiry,
    ({ name, expires_at }) => `the certificate of the store at ${name} expires ${expires_at}`,
    advise`a machine with the CA renews it while its agent runs. For your own etcd, install a new one: ${commandFor('secureStore')}`,
  ),
  operator_certificate_expires: row(
    expiry,
    ({ name, expires_at }) => `the certificate of ${name} for the store expires ${expires_at}`,
    (_about, { name: user }) => {
      const name = /^operator-([a-z0-9-]+)@/.exec(user)?.[1];
      if (name === undefined) return advise`issue another on a machine with the CA: ${commandFor('storeCredentials')}`;
      return advise`issue another on a machine with the CA: ${commandFor('storeCredentials', { name, out: 'DIR' })}. If that user needs none: ${commandFor('storeCredentials', { name, revoke: true })}`;
    },
  ),
  api_token_expires: row(
    expiry,
    ({ name, expires_at }) => `the API token ${name} expires ${expires_at}`,
    advise`create another with the same name, or revoke it: ${commandFor('listApiTokens')} shows its roles and its id`,
  ),
  route_root_expires: row(
    expiry,
    ({ expires_at }) => `the previous root certificate for routes with tls: internal expires ${expires_at}`,
    advise`install the current one on your clients before then: ${commandFor('readInternalRoot')}`,
  ),
  // The CA. `what`: `the root ID`, `the issuing CA ID`.
  ca_expired: row({ what: 'text' }, ({ what }) => `${what} has expired`, commandFor('rotateCa'), 'critical'),
  ca_expires: row(
    { what: 'text', after: 'text' },
    ({ what, after }) => `${what} expires in ${after}`,
    commandFor('rotateCa'),
  ),
  ca_broken: row(
    { path: 'text', problem: 'text' },
    ({ path, problem }) => `${path}: ${problem}`,
    'repair it, or copy this directory from another controller',
    'critical',
  ),
  ca_unnamed: row({}, () => 'the store names no CA that signs for the cluster', commandFor('createCa'), 'critical'),
  ca_missing: row(
    { path: 'text', ca: 'text' },
    ({ path, ca }) => `${path} lacks the CA ${ca}, which signs for the cluster: a controller here cannot sign`,
    (_, { ca }) => `copy the directory ${ca} from another controller`,
    'critical',
  ),
  // What a rotation of the CA waits for. `holder`: `node/NODE`, or `service/SERVICE on NODE`.
  /** `to`: id of the next CA. */
  ca_rotation: row(
    { to: 'text', problems: 'texts' },
    ({ to, problems: [first, ...others] }) => {
      const more = others.length > 0 ? `, and ${others.length} more` : '';
      return `the rotation to the CA ${to} waits: ${first}${more}`;
    },
    advise`${commandFor('caRotationStatus')} shows all that it waits for`,
  ),
  ca_signer_missing: row(
    {},
    () => 'no running controller has a CA directory',
    'start a controller with the CA directory (--ca-dir)',
  ),
  ca_key_missing: row(
    { controller: 'text', ca: 'text' },
    ({ controller, ca }) => `the controller ${controller} lacks the directory ${ca} in its CA directory`,
    (_, { ca, controller }) =>
      advise`copy the directory ${ca} to the CA directory of controller ${controller}: ${commandFor('syncControlPlane')}`,
  ),
  ca_store_distrusts: row(
    { ca: 'text' },
    ({ ca }) =>
      `etcd takes no certificates of the CA ${ca} yet: run ${commandLine('syncControlPlane')}, or ${commandLine('secureStore')}`,
    advise`${commandFor('syncControlPlane')}; for the embedded store or your own etcd: ${commandFor('secureStore')}`,
  ),
  ca_store_outdated: row(
    { root: 'text' },
    ({ root }) =>
      `etcd shows a certificate below the previous root ${root}: run ${commandLine('syncControlPlane')}, or ${commandLine('secureStore')}`,
    advise`${commandFor('syncControlPlane')}; for the embedded store or your own etcd: ${commandFor('secureStore')}`,
  ),
  ca_node_distrusts: row(
    { node: 'text', root: 'text' },
    ({ node, root }) => `node ${node} does not trust the root ${root} yet`,
    (_, { node }) =>
      advise`wait a few seconds; if it stays, check that its agent runs and reaches the store: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  ca_node_absent: row(
    { node: 'text' },
    ({ node }) => `node ${node} is lost, and does not count as failed yet`,
    (_, { node }) => advise`repair node ${node}. ${lostMachineAdvice(node)}`,
  ),
  ca_certificate_pending: row(
    { holder: 'text', until: 'text' },
    ({ holder, until }) => `${holder} has not replaced its certificate yet, which is valid until ${until}`,
    'nothing: its agent replaces the certificate',
  ),
  ca_certificate_valid: row(
    { holder: 'text', until: 'text' },
    ({ holder, until }) => `${holder} has replaced its certificate, and the previous one is valid until ${until}`,
    'nothing: the certificate expires',
  ),
  // Events.
  roots_changed: fact({}, () => 'the node trusts another set of root certificates'),
  identity_renewed: fact({}, () => 'the node has a new certificate'),
  certificate_issued: fact({ service: 'text' }, ({ service }) => `the node has a certificate for ${service}`),
  certificate_renewed: fact({ service: 'text' }, ({ service }) => `the node has a new certificate for ${service}`),
  ca_created: authorities,
  ca_published: authorities,
  ca_signing: authorities,
  ca_retired: authorities,
} as const;
