// Tests how the agent recognizes its own table, with the real nft in a network namespace.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import type { FirewallView } from '#plan/core/node/network-view.ts';
import { findProgram } from '#platform/system/exec.ts';
import type { Request } from '#agent/network/firewall/testing/peer.ts';
import type { FirewallRules, PortRule } from '#plan/core/node/firewall-rules.ts';
import { tableScript } from '#plan/network/nftables/table.ts';

const table = 'photoncloud_test_node-1';
const range = '10.211.0.0/16';
/** The kernel lists the elements of large sets in another order after each write. */
const many = Array.from({ length: 40 }, (_, at) => at + 1);

const rules: FirewallRules = {
  agentUid: 0,
  processUids: { from: 66_000, to: 79_999 },
  range,
  bridges: many.map((at) => ({
    bridge: `br-${at}`,
    subnet: `10.210.${at}.0/24`,
    gateway: `10.210.${at}.1`,
    ipv6: { subnet: `fd00:${at}::/64`, gateway: `fd00:${at}::1` },
    namesPort: 15_001,
  })),
  ports: [
    ...many.map(
      (at): PortRule => ({
        address: at % 2 ? '127.0.0.1' : '::1',
        port: 20_000 + at,
        listener: 'app',
        isPrivate: true,
        callerUid: 4000 + at,
      }),
    ),
    ...many.map(
      (at): PortRule => ({ address: `10.210.${at}.1`, port: 21_000 + at, listener: 'sidecar', isPrivate: false }),
    ),
    { address: '127.0.0.1', port: 8000, listener: 'app', isPrivate: false, listenerUid: 4001 },
  ],
  callers: many.map((at) => ({ uid: 4000 + at, address: `10.211.0.${at}`, namesPort: 15_001 })),
  extraPorts: many.map((at) => ({ address: `10.211.0.${at}`, port: 9443, to: `10.211.1.${at}` })),
  namesPort: 15_001,
};

/** Writes the rules, and returns what the agent then sees. `tools`: shell scripts that replace programs, by name. */
async function afterWrite(t: TestContext, tools: Record<string, string> = {}): Promise<FirewallView['table']> {
  const scratch = await createScratch('nft');
  t.after(() => scratch.close());
  for (const [name, script] of Object.entries(tools))
    writeFileSync(join(scratch.dir, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const requests: Request[] = [
    { do: 'write', rules },
    { do: 'view', range },
  ];
  const peer = [process.execPath, join(import.meta.dirname, 'testing/peer.ts'), table];
  const answers = execFileSync('unshare', ['--net', 'env', `PATH=${scratch.dir}:${process.env['PATH']}`, ...peer], {
    input: requests.map((request) => `${JSON.stringify(request)}\n`).join(''),
    encoding: 'utf8',
  });
  const [written, viewed = ''] = answers.split('\n');
  assert.equal(written, '{}');
  return (JSON.parse(viewed) as { value: FirewallView }).value.table;
}

test('a table that no other program has changed is current', async (t) => {
  assert.equal(await afterWrite(t), 'current');
});

test('without the permission to create a namespace, an unchanged table is current too', async (t) => {
  assert.equal(
    await afterWrite(t, { unshare: 'echo "unshare failed: Operation not permitted" >&2; exit 1' }),
    'current',
  );
});

for (const change of [
  `flush chain inet ${table} forward`,
  `insert rule inet ${table} input accept`,
  `add element inet ${table} trusted_users { 4001 }`,
]) {
  test(`"${change}" by another program just after the agent's write is noticed`, async (t) => {
    const real = await findProgram('nft', ['/usr/sbin', '/sbin', '/usr/bin']);
    // The first call is the agent's write.
    const nft = `${real} "$@" || exit; [ -e "$0.done" ] || { touch "$0.done"; ${real} '${change}'; }`;
    assert.equal(await afterWrite(t, { nft }), 'changed');
  });
}

test("the kernel lists the bridges and the virtual addresses in a previous agent's table", () => {
  const program = `const { applyRules, listTable } = await import('#platform/system/nftables.ts');
    await applyRules(fs.readFileSync(0, 'utf8'));
    const { bridges, range } = await listTable('${table}');
    console.log(bridges.length, bridges.includes('br-1'), range);`;
  const listed = (change: Partial<FirewallRules>): string =>
    execFileSync('unshare', ['--net', process.execPath, '--eval', program], {
      input: tableScript(table, { ...rules, ...change }),
      encoding: 'utf8',
    });
  assert.equal(listed({}), `40 true ${range}\n`);
  assert.equal(listed({ range: undefined, bridges: rules.bridges.slice(0, 1) }), '1 true undefined\n');
  assert.equal(listed({ bridges: [] }), `0 false ${range}\n`);
});

test('with Podman, a flush is noticed even if the agent writes its table before it reads it', () => {
  const program = `const filter = (await import('#agent/network/firewall/nft.ts')).createFirewall('${table}', true);
    const rules = JSON.parse(fs.readFileSync(0, 'utf8'));
    for (const command of ['list', 'list', 'flush']) {
      child_process.execFileSync('nft', [command, 'ruleset']);
      await filter.write(rules);
      const view = await filter.view('${range}');
      console.log(view.table, view.isDockerFlushed === true);
    }`;
  const seen = execFileSync('unshare', ['--net', process.execPath, '--eval', program], {
    input: JSON.stringify(rules),
    encoding: 'utf8',
  });
  assert.equal(seen, 'current false\ncurrent false\ncurrent true\n');
});

test("the agent's own writes are not reported as removals, but a replacement by another program is", () => {
  const program = `const filter = (await import('#agent/network/firewall/nft.ts')).createFirewall('${table}');
    const { waitFor } = await import('#testing/scratch.ts');
    const rules = JSON.parse(fs.readFileSync(0, 'utf8'));
    const views = [];
    const watch = filter.subscribe(() => views.push(filter.view('${range}')));
    await waitFor('the watch', () => /^\\S+ +12 +\\d+ +0*[1-9a-f]/m.test(fs.readFileSync('/proc/net/netlink', 'utf8')));
    await filter.write(rules);
    await waitFor('the report of the first write', () => views.length > 0);
    await views[0];
    for (const namesPort of [15_002, 15_003]) await filter.write({ ...rules, namesPort });
    child_process.execFileSync('nft', ['delete table inet ${table}; add table inet ${table}']);
    await waitFor('the next report', () => views.length > 1);
    await views[1];
    await filter.write(rules);
    // It begins before the report of that write.
    await filter.view('${range}');
    // Longer than the pause between two reports.
    await new Promise((resolve) => setTimeout(resolve, 1500));
    watch.cancel();
    console.log((await Promise.all(views.slice(1))).map((view) => view.table).join(), (await filter.view('${range}')).table);`;
  const seen = execFileSync('unshare', ['--net', process.execPath, '--eval', program], {
    input: JSON.stringify(rules),
    encoding: 'utf8',
  });
  assert.equal(seen, 'changed current\n');
});
