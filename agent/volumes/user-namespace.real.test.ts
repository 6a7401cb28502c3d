// Needs root, rsync, and the programs of acl and attr.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { duplexPair } from 'node:stream';
import { after, before, test } from 'node:test';
import { confined } from '#agent/backups/sandbox.ts';
import { Rsync } from '#agent/moves/rsync.ts';
import { ownDirectory } from '#testing/owned.ts';
import { openUserNamespace } from './user-namespace.ts';

let dir: string;
const sh = (script: string): string => execFileSync('sh', ['-ec', script], { cwd: dir, encoding: 'utf8' });
const copyAt = (name: string) => ({ real: `${dir}/${name}`, held: `${dir}/${name}` });
const describe = (name: string): string =>
  sh(`cd ${name}; stat -c '%u:%g %a' . own; getfacl --numeric own | grep 'user:[0-9]'`);

before(async () => {
  dir = await ownDirectory('run', 'user-namespace');
  sh(`mkdir remapped; cd remapped; echo text >own; chown 200000:300000 .; chown 200070:300071 own
    chmod 755 .; chmod 4640 own; setfacl -m u:200033:r own`);
});
after(() => rmSync(dir, { recursive: true }));

const remapped = () => openUserNamespace({ uid: 200_000, gid: 300_000 });

test('a program in the sandbox sees and sets owners as containers do', async () => {
  const volume = { ...copyAt('remapped'), path: '/data', isReadOnly: false };
  const script = 'cd /data; stat -c %u:%g own; cat own; touch new; chown 5:6 new';
  const [program = '', ...args] = confined([volume], '/bin/sh', ['sh', '-ec', script], {
    userNamespace: await remapped(),
  });
  assert.equal(execFileSync(program, args, { encoding: 'utf8' }), '70:71\ntext\n');
  assert.equal(sh('stat -c %u:%g remapped/new'), '200005:300006\n');
});

test('rsync translates owners and ACLs to a plain machine, and to another remapping', async (t) => {
  const rsync = new Rsync(`${dir}/rsync`);
  const copy = async (from: string, to: string, namespaces: (string | undefined)[]): Promise<void> => {
    mkdirSync(`${dir}/${to}`);
    const [out, into] = duplexPair();
    const receiving = rsync.receive(into, { copy: copyAt(to), signal: t.signal, userNamespace: namespaces[1] });
    const sent = await rsync.send(out, [], { copy: copyAt(from), signal: t.signal, userNamespace: namespaces[0] });
    assert.deepEqual(
      [sent, await receiving],
      [
        { code: 0, errors: '' },
        { code: 0, errors: '' },
      ],
    );
  };

  await copy('remapped', 'plain', [await remapped(), undefined]);
  assert.equal(describe('plain'), '0:0 755\n70:71 4640\nuser:33:r--\n');

  await copy('plain', 'other', [undefined, await openUserNamespace({ uid: 100_000, gid: 100_000 })]);
  assert.equal(describe('other'), '100000:100000 755\n100070:100071 4640\nuser:100033:r--\n');
});

test("the file of a machine's own user arrives on a plain machine with the id that the guide names", async (t) => {
  sh('mkdir mixed mixed-copy; touch mixed/file; chown 1000:1000 mixed/file');
  const rsync = new Rsync(`${dir}/rsync`);
  const [out, into] = duplexPair();
  const userNamespace = await remapped();
  await Promise.all([
    rsync.receive(into, { copy: copyAt('mixed-copy'), signal: t.signal }),
    rsync.send(out, [], { copy: copyAt('mixed'), signal: t.signal, userNamespace }),
  ]);
  assert.equal(sh('stat -c %u:%g mixed-copy/file'), '201000:301000\n');

  sh('chown -R --from=201000 1000 mixed-copy; chown -R --from=:301000 :1000 mixed-copy');
  assert.equal(sh('stat -c %u:%g mixed-copy/file'), '1000:1000\n');
});
