// Unsealing by an admin's login, with clevis, tang and Apache as docs/guides/master-key.md sets them up, and the package
// oidc-provider. The tests build on each other.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { setDefaultCACertificates } from 'node:tls';
import { loginPaths, type OidcLogin } from '#api/user-protocol.ts';
import type { Output } from '#testing/cluster.ts';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type OidcProvider, startOidcProvider } from '#testing/servers/oidc-provider.ts';
import type { MasterKeys } from '#model/core/generated.ts';
import { masterKeyOf } from '#pki/ca/master-keys.ts';
import { addUser, type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { trust } from '#e2e/machines/internet.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { addPackages } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let server: Machine;
let tang: Machine;
let provider: OidcProvider;
let origin: string;
let shares: string;

const openssl = new OpensslWorkshop();
const guide = readFileSync(join(import.meta.dirname, '../../../docs/guides/master-key.md'), 'utf8');
const site = '/etc/apache2/sites-available/tang.conf';
const unsealClient = 'photoncloud-unseal';
const accounts = {
  anna: { groups: ['staff', 'admins'] },
  late: { groups: ['admins'] },
  bert: { groups: ['staff', 'not-admins', 'admins-of-the-shop'] },
  // An admin of the cluster, in a group that the proxy does not list.
  cleo: { groups: ['owners'] },
};

/** Returns the guide's block of code that contains this text, with the test's provider. */
function blockWith(text: string): string {
  const blocks = guide.split('```').filter((_, at) => at % 2 === 1);
  const block = blocks.find((code) => code.includes(text)) ?? assert.fail(`the guide has no block with ${text}`);
  return block.replace(/^.*\n/, '').replaceAll(/^ {3}/gm, '').replaceAll('https://login.example.com', provider.issuer);
}

const masterKeys = async (): Promise<MasterKeys> =>
  (await readRecord<MasterKeys>(cluster, 'master-keys')) as MasterKeys;
const showSecret = (): Promise<Output> => cluster.admin.ctl(['secret', 'show', 'token']);

async function assertSealed(): Promise<void> {
  await waitFor('the refusal', async () => (await showSecret()).stderr.includes('the cluster is sealed'));
}

async function assertUnsealed(): Promise<void> {
  const { stderr, stdout } = await showSecret();
  assert.equal(stdout, 'swordfish', stderr);
}

async function restartController(): Promise<void> {
  await server.must('systemctl restart photoncloud-controller');
  await assertSealed();
}

/** Logs the CLI in, as a user of the machine that has no other access. */
async function logIn(account: string): Promise<Output> {
  const login = server.start(`photoncloud-ctl login ${origin} --ca-file /srv/ca.pem`, { user: 'guest' });
  const ending = { hasEnded: false };
  void login.ended.then(() => (ending.hasEnded = true));
  const link = (): string | undefined => /^Open (\S+)/m.exec(login.output())?.[1];
  await waitFor('the link to the provider', () => ending.hasEnded || link());

  await provider.logIn(link() ?? assert.fail(login.output()), account);
  return login.ended;
}

function assertEnd({ code, stderr, stdout }: Output, expected: number, text: RegExp): void {
  assert.equal(code, expected, stdout + stderr);
  assert.match(stdout + stderr, text);
}

/** Gets an ID token from the provider, without the cluster. */
async function idTokenOf(account: string, client = unsealClient): Promise<string> {
  const post = async (path: string, fields: object): Promise<Record<string, string>> => {
    const body = new URLSearchParams({ client_id: client, ...fields });
    return (await (await fetch(provider.issuer + path, { method: 'POST', body })).json()) as Record<string, string>;
  };
  const begun = await post('/device/auth', { scope: 'openid groups' });
  await provider.logIn(begun['verification_uri_complete'] ?? '', account);

  const grant = { grant_type: 'urn:ietf:params:oauth:grant-type:device_code', device_code: begun['device_code'] };
  const tokens = await post('/token', grant);
  return tokens['id_token'] ?? assert.fail(JSON.stringify(tokens));
}

/** Runs clevis as a thief of the disk would, with no code of PhotonCloud. */
async function decrypt(jwe: string, token?: string): Promise<Output> {
  const header = token === undefined ? '' : `header = "Authorization: Bearer ${token}"`;
  await server.write('/srv/thief/.curlrc', `show-error\n${header}\n`);
  return server.run('CURL_HOME=/srv/thief clevis decrypt', { input: jwe });
}

before(async () => {
  cluster = await installCluster({ name: 'sso-unseal', machines: [{}, { name: 'tang', joins: false }] });
  server = cluster.first;
  tang = cluster.machine(2);
  origin = `https://${server.ip}:8443`;

  const { gateway } = cluster.net;
  const ca = openssl.certificate(undefined, {
    subject: '/CN=company',
    extensions: ['basicConstraints = critical, CA:true'],
  });
  const leaf = openssl.certificate(ca, { extensions: [`subjectAltName = DNS:tang.example.com, IP:${gateway}`] });
  setDefaultCACertificates([ca.certPem]);
  provider = await startOidcProvider(accounts, origin + loginPaths.oidcCallback, {
    tls: { host: gateway, cert: leaf.certPem, key: leaf.keyPem },
    publicClients: [unsealClient, 'wiki'],
    expiringAccount: 'late',
  });
  for (const machine of [server, tang]) await trust(machine, ca.certPem);

  await tang.write('/etc/ssl/tang.crt', leaf.certPem);
  await tang.write('/etc/ssl/private/tang.key', leaf.keyPem, 0o600);
  await tang.write('/etc/systemd/system/tangd.socket.d/proxy.conf', blockWith('[Socket]'));
  await tang.write(site, blockWith('<VirtualHost'));
  await addPackages(tang, ['tang', 'apache2', 'libapache2-mod-auth-openidc']);
  await tang.must(
    blockWith('a2ensite')
      .replace(/^.*apt-get.*\n/, '')
      .replaceAll('sudo ', ''),
  );

  await server.must(`echo ${tang.ip} tang.example.com >>/etc/hosts; useradd --create-home guest
    photoncloud-ctl cluster cert root >/srv/ca.pem
    printf swordfish | photoncloud-ctl secret create token --from-file -`);
  const { user } = await addUser(server, 'admin');
  await server.must('photoncloud-ctl secret set _cluster/oidc --from-file -', { user, input: provider.clientSecret });
  const settings = blockWith('kind: OidcSettings')
    .replace('client_id: photoncloud\n', 'client_id: cluster\n')
    .replace('roles:\n', 'roles:\n  - { group: staff, role: operator }\n  - { group: owners, role: admin }\n');
  await server.must('photoncloud-ctl apply -f -', { user, input: settings });
});
afterEach(async (t) => {
  await cluster?.explainFailure(t);
  if ('passed' in t && !t.passed) process.stderr.write((await tang.run('tail /var/log/apache2/*.log')).stdout);
});
after(async () => {
  await provider?.close();
  await cluster?.stop();
  openssl.close();
});

test('seal changes nothing without clevis, without tang, or if tang serves clients without a login', async () => {
  const assertRefused = async (why: RegExp): Promise<void> => {
    const output = await cluster.admin.ctl(['cluster', 'seal']);
    assertEnd(output, 2, why);
    assert.equal(output.stdout, '', 'it prints no shares');
    assert.equal((await masterKeys()).sealed, undefined);
  };
  await assertRefused(/clevis is not installed/);
  await addPackages(server, ['clevis']);

  await tang.must('systemctl stop apache2');
  await assertRefused(/Failed to connect/);

  await tang.must(`sed -i '/<Location .>/,/<.Location>/d' ${site}; systemctl start apache2`);
  await assertRefused(/a stolen disk might unseal the cluster/);
  await tang.write(site, blockWith('<VirtualHost'));
  await tang.must('systemctl restart apache2');
});

test("after a reboot, an operator's login is refused, and an admin's login unseals the cluster", async () => {
  const sealing = await cluster.admin.ctl(['cluster', 'seal']);
  assertEnd(sealing, 0, /log in with single sign-on as an admin/);
  assert.match(await server.must('photoncloud-ctl get master-keys'), /in shares +yes/);
  await server.reboot();
  await server.must(`echo ${tang.ip} tang.example.com >>/etc/hosts`);
  await assertSealed();
  assert.match((await showSecret()).stderr, /log in with single sign-on as an admin, or give three shares/i);

  assertEnd(await logIn('bert'), 1, /the cluster is sealed\. Ask an admin/);
  assertEnd(await logIn('cleo'), 1, /could not unseal the cluster: .*40[13]/);
  await assertSealed();

  assertEnd(await logIn('anna'), 0, /logged in/);
  await assertUnsealed();
  assert.match(await server.must('photoncloud-ctl user audit list --action master_key_unsealed -o wide'), /oidc\/anna/);
  assertEnd(await logIn('bert'), 0, /logged in/);
});

test('with the disk, clevis gets the key only with a valid token of an admin for the second client', async () => {
  const { bound: [{ id, jwe } = assert.fail('no key is bound')] = [] } = await masterKeys();
  const valid = await idTokenOf('anna');
  const { stdout: key, stderr } = await decrypt(jwe, valid);
  assert.equal(masterKeyOf(Buffer.from(key, 'hex')).id, id, stderr);

  const expired = await idTokenOf('late');
  await waitFor('the token to expire', async () => (await decrypt(jwe, expired)).code !== 0);
  assert.match(await tang.read('/var/log/apache2/error.log'), /JWT expired/);

  const ofOperator = await idTokenOf('bert');
  const [header, , signature] = ofOperator.split('.');
  const claims = valid.split('.')[1];
  const refused = {
    none: undefined,
    expired,
    ofOperator,
    otherAudience: await idTokenOf('anna', 'wiki'),
    otherClaims: `${header}.${claims}.${signature}`,
    unsigned: `${Buffer.from('{"alg":"none"}').toString('base64url')}.${claims}.`,
  };
  for (const [name, token] of Object.entries(refused))
    assert.match((await decrypt(jwe, token)).stderr, /returned error: 40[13]/, name);

  const detour = 'curl -sS --path-as-is -d {} -o /dev/null -w %{http_code} https://tang.example.com/adv/../rec/x';
  assert.equal(await server.must(detour), '401');
  assert.doesNotMatch(await tang.must('systemctl show --property=Listen tangd.socket'), /:80\b/);

  const search = `grep -rlasF -e ${key} -e ${Buffer.from(key, 'hex').toString('base64')} -e eyJhbGciOiJSUzI1`;
  assert.equal((await server.run(`${search} /etc /var/lib/photoncloud* /var/log /tmp /var/tmp`)).stdout, '');
  assert.doesNotMatch(await server.must('ls /etc/photoncloud/ca'), /master/);
});

test("after a rotation, the dashboard's login unseals the new key, and the previous copy is gone", async () => {
  const previous = (await masterKeys()).current;
  shares = await server.must('photoncloud-ctl cluster seal');
  const { bound = [], current } = await masterKeys();
  assert.notEqual(current, previous);
  assert.deepEqual(
    bound.map(({ id }) => id),
    [current],
  );
  await restartController();

  const post = (path: string, body: object): Promise<string> =>
    server.must(`curl -sS --fail-with-body --cacert /srv/ca.pem -H 'Origin: ${origin}' --json @- ${origin}${path}`, {
      input: JSON.stringify(body),
    });
  const { flow, url } = JSON.parse(await post(loginPaths.oidc, {})) as OidcLogin;
  await post(loginPaths.oidcSession, { flow, query: new URL(await provider.logIn(url, 'anna')).search });
  await assertUnsealed();
});

test('a cluster that is restored from a backup is unsealed by a login', async () => {
  await server.must(`photoncloud-ctl cluster recovery-key >/root/key; photoncloud-ctl cluster backup /root/sealed.age
    systemctl stop photoncloud-chainfire photoncloud-controller; rm -r /var/lib/photoncloud-store
    photoncloud-ctl install --restore /root/sealed.age --recovery-key-file /root/key; photoncloud-ctl cluster reconnect`);
  await assertSealed();

  assertEnd(await logIn('anna'), 0, /logged in/);
  await assertUnsealed();
});

test('if tang is unreachable or has other keys, the login says so, and the shares unseal the cluster', async () => {
  await restartController();
  await tang.disconnect();
  assertEnd(await logIn('anna'), 1, /could not unseal the cluster: .*tang\.example\.com.*give three shares/);
  await tang.reconnect();

  await tang.must('rm /var/lib/tang/*');
  await server.waitFor('the proxy', () => server.must('curl -fsS https://tang.example.com/adv/'));
  assertEnd(await logIn('anna'), 1, /could not unseal the cluster: .*404/);

  assertEnd(await cluster.admin.ctl(['cluster', 'unseal'], shares), 0, /is unsealed/);
  await assertUnsealed();
});

test('a rotation to a key on disk removes the copy for tang', async () => {
  await server.must('photoncloud-ctl secret rotate-key --to-disk');
  assert.equal((await masterKeys()).bound, undefined);
});
