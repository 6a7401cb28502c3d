// Finds code that depends on a driver's name, or on its folder, instead of its row in the table of drivers (ADR 11).
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { driverNames } from '#model/core/drivers.ts';

const table = 'src/model/core/drivers.ts';
const list = 'agent/loops/drivers.ts';
const name = `(?:${driverNames.join('|')})`;

const rules = [
  // `driver: 'docker'` writes a record, and decides nothing.
  { pattern: new RegExp(`(?<!\\bdriver: )(['"\`])${name}\\1`), advice: `ask ${table} what the driver can do` },
  {
    pattern: new RegExp(`\\bengines\\??\\.${name}\\b|\\{[^{}]*\\b${name}\\b[^{}]*\\} = [\\w.#]*\\bengines\\b`),
    advice: "use the engine of the app's driver, or all engines",
  },
  {
    pattern: new RegExp(`from '[^']*(?:drivers|\\.)/${name}/`),
    advice: `only ${list} imports from the folder of a driver`,
  },
];

/** Texts in which the word is not the name of a driver. */
const otherMeanings = [
  "killMode !== 'process'",
  "contain('process'",
  "{ host: 'docker' }",
  "dockerProgram = 'docker'",
  "chain('docker'",
  // A kind of host access, and the owner of a port.
  "access.join() === 'process'",
  "['process', 'unit', 'wasi']",
  "program: 'process' |",
  "'host_container' : 'process'",
  // A tag of templates.
  "'open-source', 'docker'",
  // Sections of the agent's configuration.
  "section('docker'",
  "(agentConfig))['docker']",
  "AgentConfig, 'node' | 'process'",
];

/**
 * Tests, and the simulated machines, may name the driver that they test. Two kinds of host access have the names of
 * drivers.
 */
const mayName = new RegExp(
  `\\.test\\.ts$|/testing/|^agent/drivers/${name}/|^(?:${table}|${list}|src/model/core/generated.ts|src/plan/grants/describe-access.ts)$`,
);

const folders = ['src', 'agent', 'controller', 'mesh-agent'];
const files = execFileSync('git', ['ls-files', '-co', '--exclude-standard', ...folders], { encoding: 'utf8' }).split(
  '\n',
);
for (const file of files.filter((file) => file.endsWith('.ts') && !mayName.test(file) && existsSync(file))) {
  for (const [at, line] of readFileSync(file, 'utf8').split('\n').entries()) {
    if (/^\s*(\/\/|\/?\*)/.test(line)) continue;
    const code = otherMeanings.reduce((rest, text) => rest.replace(text, ''), line);
    for (const { advice, pattern } of rules) {
      const [found] = pattern.exec(code) ?? [];
      if (found === undefined) continue;
      process.stdout.write(`${file}:${at + 1}: ${found}: ${advice}\n`);
      process.exitCode = 1;
    }
  }
}
