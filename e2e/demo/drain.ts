// A drain takes a database along. Its nodes need disks of their own, so they are booted machines.
// Guarantees: a failed check ends the demo, and the machines end with it.
import { quote } from '#install/ssh/shell.ts';
import { databaseImages } from '#testing/database-images.ts';
import { patienceMs } from '#testing/scratch.ts';
import { installCluster } from '#e2e/machines/cluster.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';
import { readyInstances } from '#e2e/scenarios/support.ts';
import { check, heading, say } from './steps.ts';

export async function drainDatabase(): Promise<void> {
  heading('Boot two machines with disks of their own, and install a cluster on them');
  const cluster = await installCluster({ name: 'demo', machines: [{}, {}] });
  const show = async (args: string[], input?: string): Promise<string> => {
    say(`   $ photoncloud-ctl ${args.map(quote).join(' ')}`);
    const { code, stderr, stdout } = await cluster.admin.ctl(args, input);
    if (code !== 0) throw new Error(`exit ${code}: ${stdout}${stderr}\n${await cluster.journals()}`);
    say(stdout);
    return stdout;
  };
  const sql = (text: string) => show(['db', 'shell', 'main'], text);
  const nodeOfDatabase = async () => (await readyInstances(cluster, 'main', 1))[0]?.node_id ?? '';
  const wait = `--wait=${patienceMs / 1000}s`;
  try {
    await addDatabaseImages(cluster.machines, ['postgres']);
    heading('Create a database, and write rows');
    await show(['db', 'create', databaseImages.postgres, 'main', wait]);
    const rows = 'SELECT * FROM orders ORDER BY id;';
    const before = await sql(`\\set QUIET on
      CREATE TABLE orders (id serial, item text); INSERT INTO orders (item) VALUES ('tea'), ('cups'), ('a kettle'); ${rows}`);
    const from = await nodeOfDatabase();
    heading('Drain its machine: the data moves with the service');
    await show(['node', 'drain', from, wait]);
    await show(['volume', 'list']);
    const to = await nodeOfDatabase();
    check(to !== from, `the database runs on ${to}`);
    check((await sql(rows)) === before && before.includes('a kettle'), 'it has all its rows');
  } finally {
    await cluster.stop();
  }
}
