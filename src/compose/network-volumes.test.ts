import assert from 'node:assert/strict';
import { test } from 'node:test';
import { accessBeyond, hostAccessOf } from '#plan/grants/host-access.ts';
import { policyRefusal } from '#plan/grants/node-policy.ts';
import { composeInputOf } from './bundle.ts';
import { convertCompose } from './convert.ts';
import { describeFinding } from './file/findings.ts';

function convert(options: string, services = 'web: { image: web, volumes: ["nas:/a"] }') {
  const text = `name: shop\nservices: { ${services} }\nvolumes: { nas: { driver_opts: { ${options} } } }`;
  const request = { names: ['compose.yaml'], directory: '/app', env_files: [], profiles: [], variables: {} };
  const result = convertCompose(composeInputOf({ ...request, files: { '/app/compose.yaml': { kind: 'file', text } } }));
  const lines = result.findings.map(describeFinding).filter((line) => /volume|driver_opts/.test(line));
  return { ...result, lines, run: result.services[0]?.run ?? {} };
}

const nfs = 'type: nfs, device: ":/films", o: "addr=10.0.0.5,nfsvers=4"';

test('a share of NFS is mounted on any node, with a grant for exactly its options', () => {
  const { lines, run } = convert(nfs);
  const share = { type: 'nfs', device: ':/films', o: 'addr=10.0.0.5,nfsvers=4' };
  assert.deepEqual(
    [run.volumes, lines],
    [[{ source: 'shop_nas', local: false, driver_opts: share, target: '/a' }], []],
  );

  const granted = hostAccessOf(run);
  assert.deepEqual(granted, ['mount:nfs,rw,:/films,addr=10.0.0.5,nfsvers=4']);
  for (const other of [nfs.replace('films', 'backups'), nfs.replace('0.5', '0.6')])
    assert.equal(accessBeyond(granted, hostAccessOf(convert(other).run)).length, 1);
  assert.equal(policyRefusal({ host_access: ['volume'] }, { run })?.rule, 'host_access');
  assert.equal(policyRefusal({ host_access: ['mount'] }, { run }), undefined);
});

test('the password of CIFS becomes one secret of each service that has the share, and is in no record', () => {
  const { findings, secrets, services } = convert(
    'type: cifs, device: //nas/films, o: "username=tv,password=hunter2,vers=3.0"',
    'web: { image: web, volumes: ["nas:/a", "nas:/b"] }, tool: { image: web, volumes_from: [web] }',
  );
  assert.equal(services.length, 2);
  assert.doesNotMatch(JSON.stringify([services, findings]), /hunter2/);
  const [secret] = secrets;
  assert.equal(secret?.value.toString(), 'hunter2');
  for (const { run } of services) {
    const { o, password_env: env } = run?.volumes?.[0]?.driver_opts ?? {};
    assert.deepEqual([o, run?.secrets], ['username=tv,vers=3.0', [{ name: secret.name, env }]]);
  }
});

test('options that reach the machine, or hide a password, are refused without their values', () => {
  for (const option of [
    'rw,addr=x,bind',
    'ro,rbind',
    'credentials=/root/hunter2',
    'user=tv%hunter2',
    'password2=hunter2',
  ]) {
    const { lines, services } = convert(`type: cifs, device: /etc, o: "${option}"`);
    assert.deepEqual(services, [], option);
    assert.match(lines.join(), /must not contain/);
    assert.doesNotMatch(lines.join(), /hunter2/);
  }
});

test('a volume of another type is still created by hand', () => {
  const { run } = convert('type: ext4, device: /dev/sda1');
  assert.deepEqual(run.volumes, [{ source: 'shop_nas', external: true, target: '/a' }]);
});

test('no part of a password with an escaped comma enters a record: its volume is created by hand', () => {
  const { findings, run } = convert('type: cifs, device: //nas/films, o: "username=tv,password=hun,,ter2"');
  assert.deepEqual(run.volumes, [{ source: 'shop_nas', external: true, local: false, target: '/a' }]);
  assert.doesNotMatch(JSON.stringify(findings), /ter2/);
});
