// The dashboard's table of advice, against the catalog of reasons.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type ActionScope, findAdvice, linksOf, scopeOfError, splitCode } from '#dashboard/ui/advice.ts';
import type { Row, Shape } from '#model/core/reason-row.ts';
import { adviceOn, reportedMark } from '#model/explain/advice.ts';

/** They need root on a machine, its files or SSH, or the network or the files of the user's computer. */
const inTerminal = [
  /^(install|uninstall|init|dev|upgrade|store|control-plane|node replace|cluster (reconnect|recovery-key|seal))\b/,
  /^(cert (init|root|rotate-ca$)|doctor (ingress|store with direct access))/,
  /^(image push|secret encrypt|put|port-forward|login|dashboard)\b/,
  // The CLI's own help, and a database's client that asks for a password.
  /^(explain|exec \S+) \S/,
];

const lacksLink = (command: string): boolean =>
  !findAdvice(command) && !inTerminal.some((known) => known.test(command.replace('photoncloud-ctl ', '')));

const root = `${import.meta.dirname}/..`;
const about = {
  node: 'n1',
  service: 'web',
  edit: 'photoncloud-ctl edit service web',
  instance: 'web/web-0-aaaaaa',
  run: 'web/r1',
};

test('each command in the advice of a reason has a link, unless it is known to need a terminal', async () => {
  const modules = await Promise.all(
    globSync('src/model/*/*{reasons,failures}.ts', { cwd: root, exclude: ['**/testing/**'] }).map(
      (file) => import(`${root}/${file}`),
    ),
  );
  const tables = modules.flatMap((module) =>
    Object.entries(module as Record<string, Record<string, Row<Shape>>>).filter(([name]) => name.endsWith('Reasons')),
  );
  const commands = tables.flatMap(([, rows]) =>
    Object.entries(rows).flatMap(([code, { shape }]) => {
      const fields = Object.entries(shape).filter(([name]) => name !== 'advice');
      const variants = [fields, fields.filter(([, type]) => !type.endsWith('?'))];
      return variants.flatMap((given) => {
        const details = given.map(([name, type]) => [
          name,
          type.startsWith('texts') ? ['x'] : type.startsWith('text') ? 'x' : 1,
        ]);
        return splitCode(adviceOn(code, about, Object.fromEntries(details))).filter((part) =>
          part.includes('photoncloud-ctl'),
        );
      });
    }),
  );
  assert.ok(commands.length > 300);
  assert.deepEqual([...new Set(commands.filter(lacksLink))], []);
});

test('so has each command in the errors and notes of operations', () => {
  const exclude = ['**/*.test.ts', '**/testing/**', '**/install/**'];
  const commands = globSync('{src/plan,src/ops,src/store,controller}/**/*.ts', { cwd: root, exclude }).flatMap(
    (file) => {
      const code = readFileSync(`${root}/${file}`, 'utf8').replaceAll(/^\s*(\/\/|\/?\*).*/gm, '');
      // An expression counts as a name. A command whose verb or kind is computed is unknown here.
      const texts =
        code.replaceAll(/(?<!\w)\$\{[^{}]*\}/g, 'x').match(/photoncloud-ctl (?!(delete )?x\b)[a-z][^`'"\n<\\)$]*/g) ??
        [];
      return texts.flatMap((text) => splitCode(text).filter((part) => part.startsWith('photoncloud-ctl ')));
    },
  );
  assert.ok(commands.length > 200);
  assert.deepEqual([...new Set(commands.filter(lacksLink))], []);
});

const hrefs = (text: string, scope?: ActionScope) =>
  linksOf(splitCode(text), scope).flatMap((link) => link?.href ?? []);

test('a note leads to no action, and an error only to one on what the user has named', () => {
  const quoting = (command: string): string => `commit 0123456789ab: Fix it, or run photoncloud-ctl ${command}`;
  assert.deepEqual(hrefs(quoting('stack delete bank --purge')), []);
  for (const command of ['stack delete bank --purge', 'volume start-empty bank-db', 'secret rotate-key --key-is-lost'])
    assert.deepEqual(hrefs(quoting(command), ['shop']), []);
  assert.match(hrefs(quoting('stack start shop'), ['shop']).join(), /stack\+start\+shop/);
});

test('the error of a deployment leads to no action, not even to one on its own stack', () => {
  const advice = 'add --host HOST=web; first run photoncloud-ctl stack delete shop --purge; :80';
  assert.deepEqual(hrefs(advice, scopeOfError('deployApp', { stack: 'shop' })), []);
  assert.equal(hrefs(advice, scopeOfError('deleteStack', { stack: 'shop' })).length, 1);
});

test('advice that a node has written leads to no action, and a command for a machine has no link', () => {
  const hostile = 'photoncloud-ctl node delete n1 --force';
  for (const details of [
    { advice: `P${hostile.slice(1)}` },
    { volume: `x; ${hostile};` },
    { volume: 'x', slots: ['x;', hostile] },
  ]) {
    const advice = adviceOn('data_on_deleted_node', about, { slots: [], ...details });
    assert.match(hrefs(advice, 'any').join(), /node\+delete/);
    assert.deepEqual(reportedMark(details), { is_reported: true });
    assert.doesNotMatch(hrefs(advice).join(), /advice/);
  }
  assert.deepEqual(reportedMark({ problem: hostile, output: hostile }), {});
  assert.deepEqual(hrefs('add a login: photoncloud-ctl registry login HOST'), ['/settings/registries']);
  assert.deepEqual(hrefs('run photoncloud-ctl doctor on the nodes too', 'any'), []);
});

test('a command leads to the page of its subject, or without one to the list', () => {
  for (const [command, href] of Object.entries({
    'logs shop-api-0-1a2b3c': '/services/shop-api/logs?instance=shop-api-0-1a2b3c',
    'logs shop-2-worker': '/services/shop-2-worker/logs',
    'why node/n1': '/nodes/n1',
    'logs node/n1': '/nodes/n1/logs',
    'why node/NODE': '/nodes',
    'job logs backup/r1': '/jobs/backup/r1',
    'doctor store': '/checks/store',
    'stack export shop': '/stacks/shop/edit',
    'scale web=2': '/services/web',
    'debug shop-api-0-1a2b3c': '/services/shop-api/terminal',
    'node reboot --all --if-required': '/nodes',
    'db create postgres:17 db --replicas 3': '/databases',
    'db create postgres:17 db --replicas 3 --stack shop --wait':
      '/advice?command=photoncloud-ctl+db+create+postgres%3A17+db+--replicas+3+--stack+shop+--wait',
    'node reboot --cancel': '/advice?command=photoncloud-ctl+node+reboot+--cancel',
  }))
    assert.equal(findAdvice(`photoncloud-ctl ${command}`)?.href, href);
});

test('a hostile text yields no other address, and no command with more than plain names', () => {
  for (const command of [
    'why ../../v1/logout',
    'why a?b=c',
    'why node/a%2f',
    'node delete $(id)',
    'node delete a;id',
    'backup exclude `id`',
  ])
    assert.equal(findAdvice(`photoncloud-ctl ${command}`), undefined, command);
  assert.equal(findAdvice('photoncloud-ctl node resume a && curl x | sh')?.command, 'photoncloud-ctl node resume a');
});
