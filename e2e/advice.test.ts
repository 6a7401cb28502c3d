// The dashboard's table of advice, against the catalogue of reasons.
import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { test } from 'node:test';
import { findAdvice, splitCode } from '#dashboard/ui/advice.ts';
import type { Row, Shape } from '#model/core/reason-row.ts';
import { adviceOn } from '#model/explain/advice.ts';

/** They need a machine's files, keys or SSH, or a decision that only their command prepares. */
const inTerminal = [
  /^(install|init|dev|store|control-plane|cluster|doctor)\b/,
  /^(cert (init|rotate-ca|revoke)|secret rotate-key|image push|get takeovers)/,
  /^(backup restore|volume move) .*--(machine-is-off|to-revision)/,
];

const about = { node: 'n1', service: 'web', edit: 'photoncloud-ctl edit service web', instance: 'web/web-0-aaaaaa', run: 'web/r1' };

test('each command in the advice of a reason has a link, unless it is known to need a terminal', async () => {
  const root = `${import.meta.dirname}/..`;
  const modules = await Promise.all(
    globSync('src/model/*/*{reasons,failures}.ts', { cwd: root, exclude: ['**/testing/**'] }).map((file) => import(`${root}/${file}`)),
  );
  const tables = modules.flatMap((one) =>
    Object.entries(one as Record<string, Record<string, Row<Shape>>>).filter(([name]) => name.endsWith('Reasons')),
  );
  const commands = tables.flatMap(([, rows]) =>
    Object.entries(rows).flatMap(([code, { shape }]) => {
      const fields = Object.entries(shape).filter(([name]) => name !== 'advice');
      const variants = [fields, fields.filter(([, type]) => !type.endsWith('?'))];
      return variants.flatMap((given) => {
        const details = given.map(([name, type]) => [name, type.startsWith('texts') ? ['x'] : type.startsWith('text') ? 'x' : 1]);
        return splitCode(adviceOn(code, about, Object.fromEntries(details))).filter((part) => part.includes('photoncloud-ctl'));
      });
    }),
  );
  assert.ok(commands.length > 300);
  const missing = commands.filter(
    (one) => !findAdvice(one) && !inTerminal.some((known) => known.test(one.replace('photoncloud-ctl ', ''))),
  );
  assert.deepEqual([...new Set(missing)], []);
});

test('a command leads to the page of its subject, or without one to the list', () => {
  for (const [command, href] of Object.entries({
    'logs shop-api-0-1a2b3c': '/services/shop-api/logs?instance=shop-api-0-1a2b3c',
    'logs shop-2-worker': '/services/shop-2-worker/logs',
    'why node/n1': '/nodes/n1',
    'logs node/n1': '/nodes/n1/logs',
    'why node/NODE': '/nodes',
    'job logs backup/r1': '/jobs/backup/r1',
    'node reboot --all --if-required': '/nodes',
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
