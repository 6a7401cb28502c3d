// Reads docs/getting-started/tutorial.md, runs its commands as they are written on an empty server, and compares their
// output with the page. The tests build on each other. The reader is the user anna, with sudo and a terminal.
// internet.ts has the surroundings. The server has 1 GB of memory and no swap.
//
// The output may differ from the page only in these ways:
// - `…` on a line of its own is any number of lines, and any text within a line.
// - The address of the server, white space, and what `varying` matches.
// - A command that only reads, as `isRepeated` names them, is repeated until it prints what the page shows.
// Commands get the real address of the server, and the real id of the backup. These are not run as written:
// install-from-source.sh, which has a test of its own, so apt installs `ownDeb` here; `ssh`; and what the reader does in
// a browser, which curl does here.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { PassThrough } from 'node:stream';
import { after, afterEach, before, test } from 'node:test';
import { stripVTControlCharacters } from 'node:util';
import { pushImages } from '#e2e/apps/images.ts';
import { createScratch, type Scratch, waitFor } from '#testing/scratch.ts';
import { s3Keys } from '#testing/servers/s3.ts';
import { quote } from '#install/ssh/shell.ts';
import { createPublicCertificate, emptyServer, startInternet, trust } from '#e2e/machines/internet.ts';
import { bootMachines, type Machine, type Site } from '#e2e/machines/machine.ts';
import { copyTo, ownDeb } from '#e2e/machines/packages.ts';
import { follow as followOutput, type Running } from '#e2e/machines/shell.ts';
import { hasControllers } from '#e2e/machines/systems.ts';

const page = readFileSync(join(import.meta.dirname, '../../../docs/getting-started/tutorial.md'), 'utf8');
const user = 'anna';
const domain = 'blog.example.org';
const address = '203.0.113.7';

/** Times, durations, sizes, and random or derived ids. */
const varying = [
  /\d{4}-\d\d-\d\dT[\d:.]+Z/,
  /\b\d+(?:\.\d+)? ?(?:[smhd]|[KMG]?i?B)\b/,
  /(?<=cluster-)[0-9a-f]{4}\b/,
  /\b[0-9a-f]{8,}\b/,
];
const literally = (text: string): string => RegExp.escape(text);
const isRepeated = (command: string): boolean => /^(?:photoncloud-ctl \S+ list|curl)\b/.test(command);
const backupIn = (text: string): string => /^blog-db +saved (\w+)$/m.exec(text)?.[1] ?? '';
const responses = {
  'Access key id: ': s3Keys.access_key_id,
  'Secret key: ': s3Keys.secret_access_key,
  'Continue? [y/N] ': 'y',
};

let site: Site<['server', 'laptop']>;
let scratch: Scratch | undefined;
let server: Machine;
let laptop: Machine;
/** The machine of the reader's shell. */
let current: Machine;
/** All that the commands have printed. */
let screen = '';
let kernelLog: Running;

before(async () => {
  site = await bootMachines('tutorial', ['server', 'laptop']);
  [server, laptop] = site.machines;
  current = laptop;
  for (const machine of site.machines) await machine.must(`useradd --create-home --shell /bin/bash ${user}`);
  await server.write(`/etc/sudoers.d/${user}`, `${user} ALL=(ALL) NOPASSWD: ALL\n`, 0o440);
  scratch = await createScratch('tutorial');
  // In cgroups v1, the count of kills disappears with the cgroup of a container or a backup.
  const dmesg = spawn('dmesg', ['--follow-new']);
  scratch.onClose(() => void dmesg.kill());
  kernelLog = followOutput(dmesg);
  if (hasControllers) server.limitMemory(1e9);
  const certificate = createPublicCertificate(scratch);
  await trust(server, certificate.root);
  const internet = await startInternet({
    net: site.net,
    scratch,
    certificate,
    server,
    clients: [laptop],
    domain,
    hasS3: true,
    hasBackports: true,
  });
  await Promise.all([emptyServer(server), pushImages(internet.registry, ['wordpress:6', 'mariadb:11'])]);
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed) process.stderr.write(`${await server.journal(60)}\n`);
});
after(async () => {
  await site?.stop();
  await scratch?.close();
});

/**
 * Runs a command in a terminal, in the directory of the previous one, and responds to its prompts. Rejects unless it
 * exits with 0.
 */
async function type(command: string): Promise<string> {
  const keyboard = new PassThrough();
  const line = `stty cols 200; cd "$(cat /tmp/directory 2>/dev/null || echo ~)"; set -o pipefail; ${command} && pwd >/tmp/directory`;
  const running = current.start(`TERM=xterm script --quiet --return --command ${quote(line)} /dev/null`, {
    user,
    input: keyboard,
  });
  const pending = new Map(Object.entries(responses));
  const typing = setInterval(() => {
    for (const [prompt, text] of pending)
      if (running.output().includes(prompt) && pending.delete(prompt)) keyboard.write(`${text}\r`);
  }, 100);
  const { code } = await running.ended.finally(() => clearInterval(typing));
  const printed = stripVTControlCharacters(running.output()).replaceAll('\r', '').replaceAll(server.ip, address);
  screen += printed;
  assert.equal(code, 0, printed);
  return printed;
}

/** Returns a text without what may differ between the page and a run. Each line ends with a line break. */
function normalize(text: string): string {
  const lines = text
    .split('\n')
    .map((line) => varying.reduce((rest, pattern) => rest.replaceAll(new RegExp(pattern, 'g'), '*'), line));
  return lines.flatMap((line) => (line.trim() === '' ? [] : `${line.trim().replaceAll(/\s+/g, ' ')}\n`)).join('');
}

function assertShows(printed: string, shown: string): void {
  const lines = normalize(shown).split('\n').slice(0, -1);
  const pattern = lines.map((line) => (line === '…' ? '(?:.*\n)*?' : `${line.split('…').map(literally).join('.*')}\n`));
  assert.ok(
    new RegExp(`^${pattern.join('')}$`).test(normalize(printed)),
    `the page shows:\n${shown}\nthe command printed:\n${printed}`,
  );
}

/** Runs a command of the page. `shown`: its output there, if the page has that. */
async function follow(command: string, shown: string | undefined): Promise<void> {
  if (command === 'sudo ~/photoncloud/install-from-source.sh') {
    await copyTo(server, await ownDeb(), '/var/tmp/photoncloud.deb');
    return void (await type('sudo apt install -y /var/tmp/photoncloud.deb'));
  }
  if (command === `ssh ${user}@${address}`) return void (current = server);
  const attempt = async (): Promise<true> => {
    const printed = await type(command.replaceAll(address, server.ip).replace(backupIn(page), backupIn(screen)));
    if (shown !== undefined) assertShows(printed, shown);
    return true;
  };
  await (isRepeated(command) ? waitFor('the output of the page', attempt) : attempt());
}

const open = (...args: string[]): Promise<string> => laptop.must(`curl -fsSL ${args.map(quote).join(' ')}`);

/** What the reader does in a browser, by the words with which the page asks for it. */
const inBrowser: Record<string, () => Promise<void>> = {
  'Open `https://blog.example.org` in your browser': async () => {
    assert.equal(
      await open('-o/dev/null', '-w%{url_effective}', `http://${domain}`),
      `https://${domain}/wp-admin/install.php`,
    );
    const form = ['weblog_title=My blog', `user_name=${user}`, 'admin_email=anna@example.org'];
    await open(
      `https://${domain}/wp-admin/install.php?step=2`,
      ...form.flatMap((field) => ['--data-urlencode', field]),
    );
  },
  'Open the link that `install` printed': async () => {
    const link = /^Dashboard: (\S+)/m.exec(screen)?.[1] ?? assert.fail('install printed no link');
    assert.match(await open('--insecure', link.replace(address, server.ip)), /<title>PhotonCloud/);
  },
};

const steps = new RegExp(
  `^\`\`\`(?<language>\\w*)\n(?<block>.*?)^\`\`\`|${Object.keys(inBrowser).map(literally).join('|')}`,
  'gms',
);

/**
 * Returns the programs that the kernel, or the agent's guard against thrashing, has killed because the server or a
 * cgroup in it had no more memory.
 */
async function killedPrograms(): Promise<string[]> {
  const byKernel = new RegExp(`oom-kill:.*task_memcg=/${basename(server.dir)}\\b.*,task=(.*),pid=`, 'g');
  const byGuard = /"process":"([^"]*)","msg":"killed a process of an app/g;
  const agentLog = await server.must('journalctl --unit photoncloud-agent --output cat');
  const kills = [...kernelLog.output().matchAll(byKernel), ...agentLog.matchAll(byGuard)];
  return kills.map(([, program = '']) => program);
}

test('the page asks for each step in the browser', () => {
  for (const words of Object.keys(inBrowser)) assert.ok(page.includes(words), words);
});

for (const { 0: words, groups: { language, block = '' } = {} } of page.matchAll(steps)) {
  if (language === undefined) test(words, inBrowser[words]);
  else if (language === 'sh')
    for (const command of block.trim().split('\n')) test(command, () => follow(command, undefined));
  else if (language === 'console')
    for (const [command = '', ...shown] of block
      .split(/^\$ /m)
      .slice(1)
      .map((part) => part.split('\n')))
      test(command, () => follow(command, shown.join('\n')));
  else {
    const file =
      /^# (\S+)\n/.exec(block)?.[1] ??
      assert.fail(`this block is no command, and its first line names no file:\n${block}`);
    test(`save ${file}`, async () =>
      void (await current.must(`cat >"$(cat /tmp/directory)/${file}"`, { user, input: block })));
  }
}

test('doctor does not ask the reader to replace Caddy', async () => {
  const findings = await type('photoncloud-ctl doctor ingress');
  assert.match(findings, /^PASS +routes /m);
  assert.doesNotMatch(findings, /^WARN/m);
});

if (hasControllers)
  test('no process was killed for lack of memory', async () => {
    // This kill shows that the limit holds, and that the logs have all earlier ones.
    await server.run('choom --adjust 1000 -- dd if=/dev/zero of=/dev/null bs=1G count=1');
    await waitFor('the kill of dd', async () => (await killedPrograms()).includes('dd'));
    assert.deepEqual(new Set(await killedPrograms()), new Set(['dd']));
  });
