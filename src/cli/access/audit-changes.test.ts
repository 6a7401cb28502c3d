// Commands that change records, and the audit records that they leave.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { startChainfire } from '#chainfire/testing/subjects.ts';
import { runHere } from '#cli/testing/run.ts';
import type { AuditRecord } from '#model/core/generated.ts';

test('each change of a record has an audit record with the changed fields and the user from the certificate', async () => {
  const certificates = new StoreCertificates('demo');
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-audit-'));
  const { certFile: cert, keyFile: key, caFile: clientCa } = certificates.tls();
  const server = await startChainfire({ tls: { cert, key, clientCa } });
  const anna = certificates.write('anna', { kind: 'operator', name: 'anna' });
  const flags = [
    '--cluster',
    'demo',
    '--endpoints',
    server.url,
    '--ca-file',
    anna.caFile,
    '--cert-file',
    anna.certFile,
  ];
  const ctl = async (args: string, input = ''): Promise<string> => {
    const env = { HOME: dir, EDITOR: "sed -i 's/replicas: 3/replicas: 4/'" };
    const { printed, ended } = runHere([...flags, '--key-file', anna.keyFile, ...args.split(' ')], { env, input });
    assert.equal(await ended, 0, `${args}: ${printed.err}${printed.out}`);
    return printed.out;
  };
  const web = (replicas: number, word: string): string =>
    `kind: Service\nname: web\nprotocol: http\nports: {http: 80}\nreplicas: ${replicas}\nrun: {image: x, env: {WORD: ${word}}}\n`;
  const listed = async (subject: string): Promise<AuditRecord[]> =>
    JSON.parse(await ctl(`user audit list --subject ${subject} -o json`)) as AuditRecord[];
  try {
    await ctl(`cluster init --environment test --ca-dir ${dir}/ca`);
    await ctl('apply -f -', web(2, 'geheim'));
    await ctl('apply -f -', web(2, 'geheim'));
    await ctl('apply -f -', web(3, 'geheimer'));
    await ctl('edit service web');
    await ctl('rollout pause web');
    writeFileSync(join(dir, 'node.yaml'), 'kind: Node\nnode_id: node-1\nip: 10.0.0.1\n');
    await ctl(`apply node -f ${dir}/node.yaml`);
    await ctl('delete service web');
    const records = await listed('service/web');
    assert.deepEqual(new Set(records.map(({ actor }) => actor)), new Set(['operator-anna@demo']));
    assert.deepEqual(
      records.map(({ action }) => action),
      ['record_created', 'record_updated', 'record_updated', 'record_updated', 'record_deleted'],
    );
    assert.deepEqual(records[1]?.changes, [
      { path: '$.replicas', before: '2', after: '3' },
      { path: '$.run.env.WORD', before: '"(hidden)"', after: '"(hidden)"' },
    ]);
    assert.deepEqual(records[2]?.changes, [{ path: '$.replicas', before: '3', after: '4' }]);
    assert.ok(
      records[4]?.changes?.some(
        ({ path, before, after }) => path === '$.replicas' && before === '4' && after === undefined,
      ),
    );
    assert.doesNotMatch(await ctl('get audit-record -o json'), /geheim/);
    assert.equal((await listed('node/node-1'))[0]?.action, 'record_created');
    assert.equal((await listed('cluster'))[0]?.action, 'record_created');
    assert.match(await ctl('user audit list --subject service/web -o wide'), /\$\.replicas: 2 → 3; \$\.run\.env\.WORD/);
    const brief = await ctl('user audit list --subject service/web');
    assert.match(brief, / replicas, run\.env\.WORD\n.* \$\.replicas: 3 → 4\n/);
    assert.doesNotMatch(brief, /.{160}/);
    assert.match(await ctl('user audit verify'), /complete and unchanged/);
  } finally {
    await server.stop();
    certificates.close();
    rmSync(dir, { recursive: true });
  }
});
